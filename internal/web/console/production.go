package console

import (
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/productioncheck"
)

// productionPage shows the result of 'polylog check production'.
type productionPage struct {
	apitypes.Review
	NotReviewed string
}

// productionView is not refreshed, because each review asks all nodes.
func productionView(q *request) (*view, error) {
	review, err := productioncheck.For(q.ops).CheckProduction(q.Context(), nil)
	if err != nil {
		return nil, err
	}
	return &view{page: "production", Title: "Production check", Data: productionPage{review, apitypes.NotReviewed}}, nil
}
