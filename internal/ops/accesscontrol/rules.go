package accesscontrol

import (
	"cmp"
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Rules returns the stored ACLs, sorted. If derived is set, it also returns the ACLs that are
// derived from permissions in the default vhost.
func (o *Operator) Rules(derived bool) ([]apitypes.Rule, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	rules := o.broker.Metadata.OwnRules
	if derived {
		rules = o.broker.Metadata.Rules
	}
	list := []apitypes.Rule{}
	for _, r := range rules() {
		list = append(list, DescribeRule(r))
	}
	return list, nil
}

// AddRules adds ACLs, all or none. It refuses an ACL that would have no effect.
func (o *Operator) AddRules(ctx context.Context, list []apitypes.Rule) error {
	rules, err := readRules(list)
	if err != nil {
		return err
	}
	ops.SetAuditTarget(ctx, "%q", rules)
	for _, r := range rules {
		if err := r.CheckEffective(); err != nil {
			return err
		}
	}
	return o.Administer(ctx, func(done func(error)) { o.broker.Metadata.PutRules(shard.ClientOf(ctx), rules, done) })
}

// RemoveRules deletes ACLs, and ignores those that do not exist.
func (o *Operator) RemoveRules(ctx context.Context, list []apitypes.Rule) error {
	rules, err := readRules(list)
	if err != nil {
		return err
	}
	ops.SetAuditTarget(ctx, "%q", rules)
	return o.Administer(ctx, func(done func(error)) { o.broker.Metadata.DeleteRules(shard.ClientOf(ctx), rules, done) })
}

// ReplaceRule adds the new ACL before it deletes the old one, so that replacing a deny rule
// never allows access in between. If the deletion fails, both ACLs are in effect and the call
// can be repeated.
func (o *Operator) ReplaceRule(ctx context.Context, old, next apitypes.Rule) error {
	rules, err := readRules([]apitypes.Rule{old, next})
	if err != nil {
		return err
	}
	defer ops.SetAuditTarget(ctx, "%q replaced by %q", rules[0], rules[1])
	if err := o.AddRules(ctx, []apitypes.Rule{next}); err != nil {
		return err
	}
	for i := range rules {
		rules[i].Host = access.CanonicalHost(rules[i].Host)
	}
	if rules[0] == rules[1] {
		return nil
	}
	return o.RemoveRules(ctx, []apitypes.Rule{old})
}

func readRules(list []apitypes.Rule) (rules []access.Rule, err error) {
	for _, x := range list {
		r, err := ReadRule(x)
		if err != nil {
			return nil, err
		}
		rules = append(rules, r)
	}
	return rules, nil
}

// ruleResources maps the API's resource names to types.
var ruleResources = map[string]access.Type{
	"topic":            access.Topic,
	"exchange":         access.Exchange,
	"group":            access.Group,
	"transactional-id": access.TransactionalID,
	"cluster":          access.Cluster,
	"delegation-token": access.DelegationToken,
	"user":             access.KafkaUser,
}

// rulePatterns are the ways to compare names.
var rulePatterns = map[string]access.Matching{"literal": access.Literal, "prefixed": access.Prefixed, "regex": access.ByRegex}

// The two permissions of a rule.
const (
	ruleAllow = "allow"
	ruleDeny  = "deny"
)

// DescribeRule converts a rule to its API form.
func DescribeRule(r access.Rule) apitypes.Rule {
	out := apitypes.Rule{
		Principal:  r.Principal,
		Permission: ruleAllow,
		Operation:  r.Operation.String(),
		Resource:   r.Type.String(),
		Name:       r.Name,
		Host:       r.Host,
	}
	out.PrincipalType = r.PrincipalType
	if r.Deny {
		out.Permission = ruleDeny
	}
	for name, m := range rulePatterns {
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
	r = access.Rule{
		Principal: x.Principal,
		Type:      ruleResources[x.Resource],
		Matching:  rulePatterns[cmp.Or(x.Pattern, "literal")],
		Name:      x.Name,
		Host:      cmp.Or(x.Host, access.Any),
	}
	if r.Type == access.Cluster && r.Name == "" {
		r.Name = access.ClusterName
	}
	switch {
	case r.Type == 0:
		return wrong("a resource is a topic, exchange, group, transactional-id or cluster, not '%s'", x.Resource)
	case r.Matching == 0:
		return wrong("a pattern is literal, prefixed or regex, not '%s'", x.Pattern)
	}
	switch cmp.Or(x.Permission, ruleAllow) {
	case ruleAllow:
	case ruleDeny:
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

// RulesOf returns the ACLs that name a user. It needs an administrator.
func (o *Operator) RulesOf(user string) ([]access.Rule, error) {
	if err := o.RequireAdministrator(); err != nil {
		return nil, err
	}
	return o.broker.Metadata.RulesOf(user), nil
}
