package api

import (
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func accessRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/users/{name}/access", "List the ways in which a user can read or write an object's messages", checkAccess,
			textParam("topic", "A topic, queue or stream."), textParam("exchange", "An exchange or SNS topic, instead of a topic.")),
		withBodyAndResult("POST /v1/rules/check", "List the routes that lead around stored deny rules, and change nothing", checkDenials),
	}
}

func checkAccess(c *call) (apitypes.Access, error) {
	query := c.URL.Query()
	return accesscontrol.For(c.ops).CheckAccess(c.Context(), c.name(), query.Get("topic"), query.Get("exchange"))
}

func checkDenials(c *call, list []apitypes.Rule) (apitypes.Findings, error) {
	return accesscontrol.For(c.ops).CheckDenials(c.Context(), list)
}
