package api

import (
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func ruleRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/rules", "List ACLs", listRules, flagParam("all", "Include the ACLs that are derived from permissions.")),
		withBody("POST /v1/rules", "Add ACLs", putRules),
		withBody("POST /v1/rules/remove", "Delete ACLs", removeRules),
		withBodyAndResult("POST /v1/rules/warnings", "Explain how stored ACLs for topics affect exchanges and SNS topics of the same names", ruleWarnings),
	}
}

func listRules(c *call) ([]apitypes.Rule, error) {
	all, err := c.flag("all")
	if err != nil {
		return nil, err
	}
	return accesscontrol.For(c.ops).Rules(all)
}

func putRules(c *call, list []apitypes.Rule) error {
	return accesscontrol.For(c.ops).AddRules(c.Context(), list)
}

func removeRules(c *call, list []apitypes.Rule) error {
	return accesscontrol.For(c.ops).RemoveRules(c.Context(), list)
}

func ruleWarnings(c *call, list []apitypes.Rule) ([]string, error) {
	return accesscontrol.For(c.ops).RuleWarnings(list)
}
