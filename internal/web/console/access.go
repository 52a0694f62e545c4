package console

import (
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// accessView shows how a user reaches an object, once the form names both.
func accessView(q *request) (*view, error) {
	var found *apitypes.Access
	if who, topic, exchange := q.FormValue("user"), q.FormValue("name"), ""; who != "" && topic != "" {
		if q.FormValue("kind") == "exchange" {
			topic, exchange = "", topic
		}
		checked, err := accesscontrol.For(q.ops).CheckAccess(q.Context(), who, topic, exchange)
		if err != nil {
			return nil, err
		}
		found = &checked
	}
	return &view{page: "access", Title: "Check access", Data: found}, nil
}
