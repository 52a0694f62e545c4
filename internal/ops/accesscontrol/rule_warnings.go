package accesscontrol

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/metadata/frozen"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// RuleWarnings explains what stored rules for topics do, or fail to do, to the exchanges and SNS topics of the same
// names, and reports denials for unknown users. Each warning is a sentence that ends with a command. It changes nothing.
func (o *Operator) RuleWarnings(list []apitypes.Rule) ([]string, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	rules, err := readRules(list)
	if err != nil {
		return nil, err
	}
	warnings := o.unknownDeniedUsers(rules)
	rules = slices.DeleteFunc(rules, func(r access.Rule) bool { return r.Type != access.Topic || r.PrincipalType != "" })
	for _, x := range o.broker.Metadata.Frozen().Obstructions() {
		if i := slices.IndexFunc(rules, func(r access.Rule) bool { return r.Deny && r.Covers(x.Topic) }); i >= 0 {
			warnings = append(warnings, DescribeObstruction(&x, rules[i]))
		}
	}
	for _, r := range rules {
		if !r.Deny && (r.Operation == access.OpWrite || r.Operation == access.OpAll) && r.Name != access.Any {
			warnings = append(warnings, o.missingPublishes(r)...)
		}
	}
	return warnings[:min(len(warnings), ops.MaxFindings)], nil // one prefix can cover any number of exchanges
}

// unknownDeniedUsers describes the denials whose name may be mistyped. They are valid, because certificates and tokens
// need no user.
func (o *Operator) unknownDeniedUsers(rules []access.Rule) []string {
	warnings, seen := []string{}, map[string]bool{}
	for _, r := range rules {
		if r.Deny && r.PrincipalType == "" && r.Principal != access.Any && !seen[r.Principal] && o.broker.Metadata.User(r.Principal) == nil {
			seen[r.Principal] = true
			warnings = append(warnings, fmt.Sprintf("No user is named %q, so the denial applies only to a certificate, a token or a future user of that name. "+
				"To see the users: polylog user list", r.Principal))
		}
	}
	return warnings
}

// missingPublishes describes the exchanges whose names an allow rule for topics covers, and to which its user cannot publish.
func (o *Operator) missingPublishes(r access.Rule) (warnings []string) {
	meta, who := o.broker.Metadata, access.Principal{Name: r.Principal, Host: access.CanonicalHost(r.Host)}
	for x := range meta.Exchanges(metadata.DefaultTenant) {
		exchange := access.Resource{Type: access.Exchange, Name: x.Name}
		if route.Reserved(x.Name) || !r.Covers(x.Name) || meta.Denies(who, access.Produce, exchange) ||
			meta.AuthorizeUser(who, access.Produce, exchange) == nil {
			continue
		}
		what := "exchange"
		if metadata.IsSNSTopic(x) {
			what = "SNS topic"
		}
		warnings = append(warnings, fmt.Sprintf("A rule for topics grants no publish to the %s %q. To allow that: polylog permission allow %q write --exchange %[2]q",
			what, x.Name, r.Principal))
	}
	return warnings
}

// DescribeObstruction says what one of an obstruction's denials does to other users, and how to end that.
func DescribeObstruction(x *frozen.Obstruction, r access.Rule) string {
	return fmt.Sprintf("The rule %q makes SNS refuse every user's publishes to %q, which is a plain exchange. If the exchange is meant, "+
		"replace the rule: polylog permission deny %q %s --exchange %[2]q. If the topic is meant, review the exchange's bindings, then: "+
		"polylog sns alter %[2]q --tag reviewed=yes", r, x.Topic, r.Principal, exchangeOperation(r.Operation))
}

// exchangeOperation returns the operation of an exchange that is closest to one of a topic.
func exchangeOperation(o access.Operation) access.Operation {
	switch o {
	case access.OpAlterConfigs:
		return access.OpAlter
	case access.OpDescribeConfigs:
		return access.OpDescribe
	default:
		return o
	}
}
