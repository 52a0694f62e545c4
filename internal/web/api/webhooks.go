package api

import (
	"errors"
	"io"
	"net/http"
	"reflect"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/connectors"
)

func webhookRoutes() []endpoint {
	return []endpoint{{
		pattern:      "POST /v1/webhooks/{name}",
		summary:      "Write a signed request's body to the topic or queue of a webhook source",
		permission:   noPermission,
		query:        []parameter{textParam("tenant", `The connector's vhost. The default is "/".`)},
		requestMedia: []string{"*/*"},
		response:     reflect.TypeFor[apitypes.Produced](),
		unguarded: func(n ops.Node) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if written, err := receiveWebhook(&call{Request: r, node: n, w: w}); err != nil {
					fail(w, err)
				} else {
					writeJSON(w, http.StatusOK, written)
				}
			})
		},
	}}
}

// receiveWebhook reads the body before it looks for the connector, so that a refusal of the body says
// nothing about the connector.
func receiveWebhook(c *call) (apitypes.Produced, error) {
	if err := c.node.Await(c.Context()); err != nil {
		return apitypes.Produced{}, ops.Errorf(ops.Unavailable, "%w", err)
	}
	body, err := io.ReadAll(http.MaxBytesReader(c.w, c.Body, maxBody))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return apitypes.Produced{}, wrong("the body is larger than %d bytes", maxBody)
	} else if err != nil {
		return apitypes.Produced{}, wrong("reading the body: %w", err)
	}
	return connectors.ReceiveWebhook(c.Context(), c.node, c.URL.Query().Get("tenant"), c.name(), c.Header, body)
}
