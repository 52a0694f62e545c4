package api

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/web/rabbitapi"
)

func ruleRoutes() []endpoint {
	return []endpoint{
		withResult("GET /v1/rules", "List ACLs", listRules, flagParam("all", "Include the ACLs that are derived from permissions.")),
		withBody("POST /v1/rules", "Add ACLs", putRules),
		withBody("POST /v1/rules/remove", "Delete ACLs", removeRules),
	}
}

// loginOf returns the user's apitypes.User.Login: which mechanisms can check the user's
// password.
func loginOf(u *metadata.User) string {
	switch {
	case len(u.Verifiers) > 0:
		return apitypes.LoginAny
	case len(u.Hash) > 0:
		return apitypes.LoginNoScram
	}
	return apitypes.LoginNone
}

// listRules lists the rules that are not derived from a permission, or all rules with
// ?all=true.
func listRules(c *call) ([]apitypes.Rule, error) {
	all, err := c.flag("all")
	if err != nil {
		return nil, err
	}
	rules := c.b.Metadata.OwnRules()
	if all {
		rules = c.b.Metadata.Rules()
	}
	list := []apitypes.Rule{}
	for _, r := range rules {
		list = append(list, rabbitapi.DescribeRule(r))
	}
	return list, nil
}

// putRules adds access rules. It refuses a rule that would have no effect; only an import of
// definitions stores such rules.
func putRules(c *call, list []apitypes.Rule) error {
	return c.changeRules(list, func(rules []access.Rule, done func(error)) {
		for _, r := range rules {
			if err := r.CheckEffective(); err != nil {
				done(err)
				return
			}
		}
		c.b.Metadata.PutRules(rules, done)
	})
}

func removeRules(c *call, list []apitypes.Rule) error {
	return c.changeRules(list, c.b.Metadata.DeleteRules)
}

// changeRules converts the rules in the body and passes them to change, which adds or deletes
// them.
func (c *call) changeRules(list []apitypes.Rule, change func([]access.Rule, func(error))) error {
	var rules []access.Rule
	for _, x := range list {
		r, err := rabbitapi.ReadRule(x)
		if err != nil {
			return err
		}
		rules = append(rules, r)
	}
	c.concerns("%q", rules)
	return broker.AwaitContext(c.Context(), func(done func(error)) { change(rules, done) })
}
