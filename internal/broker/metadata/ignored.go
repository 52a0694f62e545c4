package metadata

import (
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/ignored"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// This file applies package ignored to the definitions. A warning is logged by the node at which a
// definition is changed, and by the metadata's leader when it applies policies.

// facts returns the facts about an object of a type.
func (x *Metadata) facts(objectType string) ignored.Facts {
	if s := atomicptr.Load(&x.members); s != nil && len(s.DataNodes()) >= member.Replicas {
		return ignored.Facts{Replicas: member.Replicas, Type: objectType}
	}
	return ignored.Facts{Replicas: 1, Type: objectType}
}

// LogIgnored logs those settings of a request that have no effect. It is for settings that no
// definition stores. objectType is as in ignored.Facts.
func (x *Metadata) LogIgnored(scope ignored.Scope, tenant, object, objectType string, settings ignored.Settings) {
	x.ignored.Report(x.node.Log, shard.TenantKey(tenant), object, ignored.Check(scope, settings, x.facts(objectType)))
}

// SettingWarnings explains those settings of a topic, queue or stream that have no effect, apart from
// its policies.
func (x *Metadata) SettingWarnings(t *shard.Topic) []string {
	return x.ownWarnings(t.Config, t.Definition, t.ProtocolAttributes)
}

// ownWarnings is SettingWarnings. q is nil for a plain topic.
func (x *Metadata) ownWarnings(config []Config, q *route.Queue, attributes []byte) (warnings []string) {
	var defaults []Config
	if q != nil {
		ofQueue := x.facts(q.Type(""))
		retry, _ := shard.DelayedRetry(q.Arguments, shard.DelayedRetryArguments)
		ofQueue.DelaysRetries = retry.First > 0 && !q.IsStream()
		warnings = ignored.Check(ignored.QueueArgument, ignored.InTable(q.Arguments), ofQueue)
	} else if s := x.DynamicSettings(); s != nil {
		defaults = s.Defaults(topic.ConfigDefs())
	}
	f := x.facts("")
	return slices.Concat(
		warnings,
		topic.TieringWarnings(config, defaults, x.HasObjectStorage()),
		ignored.Check(ignored.TopicSetting, ignored.InConfig(config, defaults), f),
		ignored.Check(ignored.AWSAttribute, ignored.InProtocolAttributes(attributes), f),
	)
}

// PolicyWarnings explains the keys of a policy that have no effect on any object.
func (x *Metadata) PolicyWarnings(p *Policy) []string {
	return ignored.Check(ignored.PolicyKey, ignored.InTable(p.Definition), x.facts(""))
}

// QueueWarnings passes done a queue's SettingWarnings, and those about the policies that apply to it.
// done runs on the metadata group's loop.
func (x *Metadata) QueueWarnings(t *shard.Topic, done func([]string)) {
	warnings := x.SettingWarnings(t)
	x.machine.Post(func() {
		x.machine.policyWarnings(shard.TenantKey(t.Tenant), t.Name, t.Definition, func(p *Policy, some []string) {
			for _, w := range some {
				warnings = append(warnings, "in the policy '"+p.Name+"', "+w)
			}
		})
		done(warnings)
	})
}

// policyWarnings yields the policies of a queue, each with its warnings. q may be nil.
func (m *machine) policyWarnings(tenant, name string, q *route.Queue, yield func(*Policy, []string)) {
	if q == nil {
		return
	}
	user, operator := m.queuePolicies(tenant, name, q)
	if user == nil && operator == nil {
		return
	}
	queueType := q.Type("")
	if m.routes.IsQuorum(tenant, q) {
		queueType = "quorum"
	}
	var conflict error
	if declared, err := shard.DeclaredSettings(q); err == nil && !q.IsStream() {
		conflict = m.mergePolicies(tenant, name, q, declared).Check()
	}
	for _, p := range [...]*Policy{user, operator} {
		switch {
		case p == nil:
		case conflict != nil:
			yield(p, []string{"the definition has no effect, because the merged settings are invalid: " + conflict.Error()})
		default:
			yield(p, append(m.meta.PolicyWarnings(p),
				ignored.Check(ignored.QueuePolicyKey, ignored.InTable(p.Definition), m.meta.facts(queueType))...))
		}
	}
}

// ExchangeWarnings explains those arguments of an exchange, or attributes of an SNS topic, that have no effect.
func (x *Metadata) ExchangeWarnings(e *Exchange) []string {
	return append(ignored.Check(ignored.ExchangeArgument, ignored.InTable(e.Arguments), x.facts(e.Type)), x.snsWarnings(e.Arguments)...)
}

// BindingWarnings explains those arguments of a binding from an exchange, or attributes of an SNS
// subscription, that have no effect.
func (x *Metadata) BindingWarnings(source *Exchange, arguments route.Table) []string {
	if len(arguments) == 0 {
		return nil
	}
	routesBy := source.Type
	if source.Kind == route.Headers { // also a delayed exchange
		routesBy = "headers"
	}
	return append(ignored.Check(ignored.BindingArgument, ignored.InTable(arguments), x.facts(routesBy)), x.snsWarnings(arguments)...)
}

func (x *Metadata) snsWarnings(arguments route.Table) []string {
	return ignored.Check(ignored.AWSAttribute, maps.All(arguments.SNSAttributes()), x.facts("sns"))
}

// logIgnoredOfTopic logs the warnings of a topic, queue or stream, and of its policies.
func (m *machine) logIgnoredOfTopic(t *topic.Topic) {
	x, kind := m.meta, "topic "
	var q *route.Queue
	if t.Lease != nil || t.Attributes != nil {
		q, kind = DefinitionOf(t), "queue "
	}
	x.ignored.Report(x.node.Log, t.Tenant, kind+t.Name, x.ownWarnings(t.Config, q, t.ProtocolAttributes))
	m.policyWarnings(t.Tenant, t.Name, q, func(p *Policy, warnings []string) {
		x.ignored.Report(x.node.Log, t.Tenant, "policy "+p.Name, warnings)
	})
}

// logIgnoredOfRoute logs the warnings of the definition that a command has stored.
func (m *machine) logIgnoredOfRoute(cmd route.Command) {
	x, routes := m.meta, m.routes.Snapshot()
	ofExchange := func(e *Exchange) {
		if e != nil {
			x.ignored.Report(x.node.Log, e.Tenant, "exchange "+e.Name, x.ExchangeWarnings(e))
		}
	}
	ofBinding := func(ends *route.Ends) {
		if e := routes.Exchange(ends.Tenant, ends.Source); e != nil {
			x.ignored.Report(x.node.Log, e.Tenant, "a binding of the exchange "+e.Name, x.BindingWarnings(e, ends.Arguments))
		}
	}
	switch cmd := cmd.(type) {
	case *route.DeclareExchange:
		ofExchange(routes.Exchange(cmd.Tenant, cmd.Name))
	case *route.AlterExchange:
		ofExchange(routes.ExchangeByID(cmd.ID))
	case *route.Bind:
		ofBinding(&cmd.Ends)
	case *route.Subscribe:
		ofBinding(&cmd.Ends)
	case *route.PutSubscription:
		ofBinding(&cmd.Ends)
	case *route.AlterBinding: // the command does not name its exchange
		x.ignored.Report(x.node.Log, "", "an SNS subscription", x.snsWarnings(cmd.Arguments))
	case *route.PutPolicy:
		x.ignored.Report(x.node.Log, cmd.Tenant, "policy "+cmd.Name, x.PolicyWarnings(&cmd.Policy))
	}
}
