package api

import (
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func tokenRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/tokens", "List tokens, without their secrets", listTokens),
		withBodyAndResult("POST /v1/tokens", "Create a token", createToken),
		plain("DELETE /v1/tokens/{name}", "Delete a token", deleteToken),
	}
}

func listTokens(c *call) ([]apitypes.Token, error) { return accesscontrol.For(c.ops).Tokens() }

func createToken(c *call, n apitypes.NewToken) (apitypes.Token, error) {
	return accesscontrol.For(c.ops).CreateToken(c.Context(), n)
}

func deleteToken(c *call) error { return accesscontrol.For(c.ops).DeleteToken(c.Context(), c.name()) }
