package rabbitapi

import (
	"cmp"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Access rules are Kafka ACLs, which RabbitMQ does not have. Definitions store them in a
// separate field that RabbitMQ ignores, and permissions list them in an extra field.

// resources maps the API's resource names to types.
var resources = map[string]access.Type{
	"topic": access.Topic, "group": access.Group, "transactional-id": access.TransactionalID, "cluster": access.Cluster,
	"delegation-token": access.DelegationToken, "user": access.KafkaUser,
}

// patterns are the ways to compare names.
var patterns = map[string]access.Matching{"literal": access.Literal, "prefixed": access.Prefixed, "regex": access.ByRegex}

// The two permissions of a rule.
const (
	allow = "allow"
	deny  = "deny"
)

// DescribeRule converts a rule to its API form.
func DescribeRule(r access.Rule) apitypes.Rule {
	out := apitypes.Rule{Principal: r.Principal, Permission: allow, Operation: r.Operation.String(), Resource: r.Type.String(), Name: r.Name, Host: r.Host}
	out.PrincipalType = r.PrincipalType
	if r.Deny {
		out.Permission = deny
	}
	for name, m := range patterns {
		if m == r.Matching {
			out.Pattern = name
		}
	}
	return out
}

// ReadRule converts a rule from its API form. The error wraps ErrInvalidRule or
// ErrInvalidPattern.
func ReadRule(x apitypes.Rule) (r access.Rule, err error) {
	wrong := func(format string, args ...any) (access.Rule, error) {
		return r, fmt.Errorf("%w: %s", broker.ErrInvalidRule, fmt.Sprintf(format, args...))
	}
	r = access.Rule{Principal: x.Principal, Type: resources[x.Resource], Matching: patterns[cmp.Or(x.Pattern, "literal")], Name: x.Name, Host: cmp.Or(x.Host, access.Any)}
	if r.Type == access.Cluster && r.Name == "" {
		r.Name = access.ClusterName
	}
	switch {
	case r.Type == 0:
		return wrong("a resource is a topic, group, transactional-id or cluster, not '%s'", x.Resource)
	case r.Matching == 0:
		return wrong("a pattern is literal, prefixed or regex, not '%s'", x.Pattern)
	}
	switch cmp.Or(x.Permission, allow) {
	case allow:
	case deny:
		r.Deny = true
	default:
		return wrong("a permission is allow or deny, not '%s'", x.Permission)
	}
	if r.Operation, err = access.ParseOperation(x.Operation); err != nil {
		return r, err
	}
	if x.PrincipalType != access.UserPrincipal {
		r.PrincipalType = x.PrincipalType
	}
	return r, r.Check()
}

// ruleInfo is a rule in definitions.
type ruleInfo struct{ apitypes.Rule }

func (x *ruleInfo) definition(im *importing) definition {
	what := fmt.Sprintf("access rule for '%s'", x.Principal)
	return definition{what, func() error {
		r, err := ReadRule(x.Rule)
		if err != nil {
			return err
		}
		return broker.Await(func(done func(error)) { im.broker.Metadata.PutRules([]access.Rule{r}, done) })
	}}
}

// allRules returns the rules that are not derived from a permission.
func allRules(b *broker.Broker) []ruleInfo {
	var list []ruleInfo
	for _, r := range b.Metadata.OwnRules() {
		list = append(list, ruleInfo{DescribeRule(r)})
	}
	return list
}
