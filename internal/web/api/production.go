package api

import (
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/productioncheck"
)

func productionRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/production-check", "Review all nodes and vhosts against the production checklist", checkProduction,
			textParam("skip", "The checks to leave out, separated by commas.")).needsOnly(monitorPermission),
	}
}

func checkProduction(c *call) (apitypes.Review, error) {
	skip := strings.FieldsFunc(strings.Join(c.URL.Query()["skip"], ","), func(r rune) bool { return r == ',' })
	return productioncheck.For(c.ops).CheckProduction(c.Context(), skip)
}
