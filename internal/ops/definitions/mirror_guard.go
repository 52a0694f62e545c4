package definitions

import (
	"cmp"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/polylog"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/accesscontrol"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// CopyGuard returns the guard that refuses the changes that a node's mirrors would undo.
func CopyGuard(k *mirror.Kind) metadata.CopyGuard {
	return func(cmd metadata.Command) error {
		g := copyGuard{k.Broker, k.Owners(), k.Broker.Metadata.AccessSnapshot()}
		if g.owners == nil {
			return nil
		}
		switch c := cmd.(type) {
		case access.Command:
			return g.accessCommand(c)
		case route.Command:
			return g.routeCommand(c)
		case *parameter.Put:
			return g.parameter(c.Key)
		case *parameter.Delete:
			return g.parameter(c.Key)
		case metadata.OffsetsDeletion:
			return g.checkKey(mirror.GroupKey(c.Group), "the group '"+c.Group+"'")
		case metadata.ShareChange:
			return shareRefusal(k, c)
		case *dynamic.Alter:
			if c.Level == dynamic.Group {
				return g.check(&sharedGroupConfig{Group: c.Name})
			}
		}
		return nil
	}
}

// shareRefusal refuses the change if the topic's source is a Polylog, which sends the state of all its share groups.
func shareRefusal(k *mirror.Kind, c metadata.ShareChange) error {
	for _, j := range k.Broker.Metadata.Jobs().Jobs.All() {
		if uint64(j.ID) != c.Topic.Mirror.Job {
			continue
		}
		if spec, err := mirror.SpecOf(j); err == nil && polylog.Names(&spec.Source) {
			return &metadata.CopyError{What: "the state of the share group '" + c.Group + "' in '" + c.Topic.Name + "'", Mirror: j.Name}
		}
	}
	return nil
}

// copyGuard checks one command.
type copyGuard struct {
	broker *broker.Broker
	owners *mirror.Owners
	rights *access.Snapshot
}

// check returns a *metadata.CopyError if a mirror copies a definition. The entry needs only the fields of its key.
func (g copyGuard) check(entry any) error {
	return g.checkKey(keyOf(entry), sharedKindOf(entry).name(entry))
}

func (g copyGuard) checkKey(key mirror.Key, what string) error {
	if name := g.owners.Of(key); name != "" {
		return &metadata.CopyError{What: what, Mirror: name}
	}
	return nil
}

func (g copyGuard) accessCommand(cmd access.Command) error {
	switch c := cmd.(type) {
	case *access.PutUser:
		return g.user(c.Name)
	case *access.DeleteUser:
		return cmp.Or(g.user(c.Name), g.rulesOf(c.Name))
	case *access.ReplaceVerifier: // a cluster with mirrors uses no older command for verifiers
		return g.user(c.User)
	case *access.RevokeVerifier:
		return g.user(c.User)
	case *access.SetPermission:
		return g.permission(c.User, c.Tenant)
	case *access.ClearPermission:
		return g.permission(c.User, c.Tenant)
	case *access.SetTopicPermission:
		return g.topicPermissions(c.User, c.Tenant, c.Exchange)
	case *access.ClearTopicPermission:
		return g.topicPermissions(c.User, c.Tenant, c.Exchange)
	case *access.DeleteRules:
		return g.rules(c.Rules)
	case *access.DeleteExtendedRules:
		return g.rules(c.Rules)
	case *access.PutAccessKey:
		return g.check(&sharedAccessKey{ID: c.ID})
	case *access.DeleteAccessKey:
		return g.check(&sharedAccessKey{ID: c.ID})
	case *access.DeleteToken:
		return g.check(&sharedToken{ID: c.ID})
	case *access.ChangeQuota:
		return g.check(&sharedQuota{For: sharedSubjects(c.For)})
	}
	return nil
}

func (g copyGuard) user(name string) error { return g.check(&User{Name: name}) }

func (g copyGuard) permission(user, tenant string) error {
	return g.check(&Permission{User: user, Vhost: route.TenantName(tenant)})
}

// topicPermissions checks a user's topic permission for an exchange, or all in the tenant if exchange is "".
func (g copyGuard) topicPermissions(user, tenant, exchange string) error {
	u, vhost := g.rights.User(user), route.TenantName(tenant)
	if u == nil {
		return nil
	}
	for _, p := range u.Topics {
		if p.Tenant != tenant || exchange != "" && p.Exchange != exchange {
			continue
		}
		if err := g.check(&TopicPermission{User: user, Vhost: vhost, Exchange: p.Exchange}); err != nil {
			return err
		}
	}
	return nil
}

// rules checks the deletion of rules. Deleting one that is derived from a permission changes that permission.
func (g copyGuard) rules(list []access.Rule) error {
	stored := map[access.Rule]bool{}
	for _, r := range g.rights.OwnRules() {
		stored[r] = true
	}
	for _, r := range list {
		err := g.rule(r, fmt.Sprintf("the rule %q", r))
		if err == nil && !stored[r] {
			err = g.permission(r.Principal, "")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (g copyGuard) rule(r access.Rule, what string) error {
	return cmp.Or(g.checkKey(mirror.RuleKey(r), what), g.checkKey(keyOf(&ruleInfo{accesscontrol.DescribeRule(r)}), what))
}

// rulesOf checks the rules that are deleted with a user. A user of this cluster's own can have copied ones.
func (g copyGuard) rulesOf(user string) error {
	for _, r := range g.rights.RulesOf(user) {
		if err := g.rule(r, fmt.Sprintf("deleting the user '%s' would delete its rules, and the rule %q", user, r)); err != nil {
			return err
		}
	}
	return nil
}

// rightsIn checks the permissions and access keys that are deleted with a vhost, which may be this cluster's own.
func (g copyGuard) rightsIn(tenant string) error {
	for _, u := range g.rights.Users() {
		if err := cmp.Or(g.permission(u.Name, tenant), g.topicPermissions(u.Name, tenant, "")); err != nil {
			return err
		}
	}
	for _, k := range g.rights.AccessKeys() {
		if err := g.accessCommand(&access.DeleteAccessKey{ID: k.ID}); err != nil && k.Tenant == tenant {
			return err
		}
	}
	return nil
}

func (g copyGuard) routeCommand(cmd route.Command) error {
	switch c := cmd.(type) {
	case *route.PutTenant:
		return g.vhost(c.Name)
	case *route.DeleteTenant:
		return cmp.Or(g.vhost(c.Name), g.rightsIn(c.Name))
	case *route.PutPolicy:
		return g.policy(c.Tenant, c.Name, c.Operator)
	case *route.DeletePolicy:
		return g.policy(c.Tenant, c.Name, c.Operator)
	case *route.DeleteExchange:
		return g.check(&Exchange{Vhost: route.TenantName(c.Tenant), Name: c.Name})
	case *route.Unbind:
		x := describeBinding(route.TenantName(c.Tenant), &metadata.Binding{
			Source: c.Source, Destination: c.Destination, ToExchange: c.ToExchange, Key: c.Key, Arguments: c.Arguments,
		})
		x.Properties = ""
		return g.check(&x)
	}
	return nil
}

func (g copyGuard) vhost(tenant string) error {
	return g.check(&Vhost{Name: route.TenantName(tenant)})
}

func (g copyGuard) policy(tenant, name string, operator bool) error {
	if operator {
		return g.parameter(metadata.ParameterKey{Component: componentOperatorPolicy, Tenant: tenant, Name: name})
	}
	return g.check(&Policy{Vhost: route.TenantName(tenant), Name: name})
}

func (g copyGuard) parameter(k metadata.ParameterKey) error {
	switch k.Component {
	case parameter.UserLimits:
		return g.user(k.Tenant)
	case parameter.TenantMetadata:
		return g.vhost(k.Tenant)
	case ops.HealthRuleComponent:
		return g.healthRule(k)
	case parameter.TenantLimits:
		k.Name = ops.LimitsName
	}
	return g.check(&parameterInfo{Vhost: route.TenantName(k.Tenant), Component: k.Component, Name: k.Name})
}

// healthRule checks the rule that a parameter holds. The parameter's name is a hash, so the stored rules are searched.
func (g copyGuard) healthRule(k metadata.ParameterKey) error {
	for _, r := range ops.HealthRules(g.broker) {
		if r.Object.Vhost == route.TenantName(k.Tenant) && ops.HealthRuleKey(&r).Name == k.Name {
			return g.check(new(describeHealthRule(r.Object.Vhost, &r)))
		}
	}
	return nil
}
