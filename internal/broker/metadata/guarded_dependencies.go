package metadata

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/regex"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Applying a guarded command runs the functions of this file. They read only replicated state, and the names that they
// return are part of the data format (docs/format/entry.md). Denials exist only in the default tenant.

// dependencies are the definitions that decide whether a denial forbids a command.
type dependencies struct {
	// topics are the SNS topics that the command uses or creates.
	topics []exchangeUse
	// referrers already route messages through the name of the SNS topic that the command creates.
	referrers []Referrer
}

// exchangeUse names an exchange, and the permissions that a command needs on it.
type exchangeUse struct {
	exchange string
	actions  []access.Action
}

func use(exchange string, actions ...access.Action) exchangeUse {
	return exchangeUse{exchange, actions}
}

// PolicyActions returns the actions that a policy stands for on the objects that it matches.
func PolicyActions() []access.Action {
	return []access.Action{access.Consume, access.Produce, access.Delete, access.Alter, access.AlterConfigs}
}

// Referrer is a policy, exchange or queue whose settings route messages to or from an exchange.
type Referrer struct {
	Kind, Name string
	// Route tells the referrer from a replacement of the same name. It is the exchange that a queue or an exchange
	// names; for a policy, see PolicyReferrer.
	Route string
}

// PolicyReferrer returns a policy as a referrer. setting returns the text of one of its settings, or "".
func PolicyReferrer(name, pattern, applyTo string, setting func(key string) string) Referrer {
	b := codec.AppendBytes(codec.AppendBytes(nil, pattern), applyTo)
	for _, key := range [...]string{
		"alternate-exchange", "dead-letter-exchange", "federation-upstream", "federation-upstream-pattern", "federation-upstream-set",
	} {
		b = codec.AppendBytes(b, setting(key))
	}
	return Referrer{ByPolicy, name, string(b)}
}

// The kinds of referrers.
const (
	ByPolicy   = "policy"
	ByExchange = "exchange"
	ByQueue    = "queue"
)

func (m *machine) dependenciesOf(cmd Command) (d dependencies) {
	routes := m.routes.Snapshot()
	declared, declares := declaredSNSTopic(cmd)
	d.topics = slices.DeleteFunc(m.exchangesUsedBy(cmd), func(u exchangeUse) bool {
		return !coveredByDenials(routes.Exchange("", u.exchange)) && (!declares || u.exchange != declared)
	})
	if declares && routes.Exchange("", declared) == nil {
		d.referrers = m.referrers(declared)
	}
	return d
}

// coveredByDenials reports whether an exchange, which may be nil, is an SNS topic with SNS attributes.
func coveredByDenials(x *Exchange) bool {
	return IsSNSTopic(x) && x.Arguments.SNSAttributes() != nil
}

// declaredSNSTopic returns the name of the exchange that a command declares with SNS attributes.
func declaredSNSTopic(cmd Command) (name string, ok bool) {
	if c, ok := cmd.(*route.DeclareExchange); ok && c.Tenant == "" && c.Arguments.SNSAttributes() != nil {
		return c.Name, true
	}
	return "", false
}

// exchangesUsedBy returns the exchanges that a command changes or routes messages through. They need not exist.
func (m *machine) exchangesUsedBy(cmd Command) (all []exchangeUse) {
	var tenant string
	switch c := cmd.(type) {
	case *route.DeclareExchange:
		tenant, all = c.Tenant, []exchangeUse{use(c.Name, access.Create)}
		if _, ok := c.Arguments.Lookup("alternate-exchange"); ok {
			all = []exchangeUse{use(c.Name, access.Create, access.Consume), use(c.Arguments.Text("alternate-exchange"), access.Produce)}
		}
	case *route.DeleteExchange:
		tenant, all = c.Tenant, []exchangeUse{use(c.Name, access.Delete)}
	case *route.Bind:
		tenant, all = c.Tenant, boundExchanges(&c.Ends)
	case *route.Unbind:
		tenant, all = c.Tenant, boundExchanges(&c.Ends)
	case *route.Subscribe:
		tenant, all = c.Tenant, boundExchanges(&c.Ends)
	case *route.PutSubscription:
		tenant, all = c.Tenant, boundExchanges(&c.Ends)
	case *route.DeleteBinding:
		if b := m.routes.Binding(c.Number); b != nil {
			source := m.routes.ExchangeByID(b.Source)
			tenant, all = source.Tenant, []exchangeUse{use(source.Name, access.Consume)}
		}
	case *route.PutPolicy:
		tenant, all = c.Tenant, m.exchangesOfPolicy(&c.Policy)
	case *topic.CreateTopic:
		if q, err := route.DecodeQueue(c.Attributes); err == nil {
			tenant, all = c.Tenant, []exchangeUse{use(deadLetterExchange(q.Settings), access.Produce)}
			all = appendLinkQueue(all, c.Name)
		}
	}
	if tenant != "" {
		return nil
	}
	for i, u := range all {
		if linked := route.LinkedExchange(u.exchange); linked != "" {
			all[i] = use(linked, access.Consume, access.Produce)
		}
	}
	return all
}

// appendLinkQueue appends a queue if it belongs to a federation link, since it then stands for the linked exchange.
func appendLinkQueue(all []exchangeUse, queue string) []exchangeUse {
	if route.LinkedExchange(queue) == "" {
		return all
	}
	return append(all, use(queue))
}

func boundExchanges(e *route.Ends) []exchangeUse {
	if e.ToExchange {
		return []exchangeUse{use(e.Source, access.Consume), use(e.Destination, access.Produce)}
	}
	return appendLinkQueue([]exchangeUse{use(e.Source, access.Consume)}, e.Destination)
}

// exchangesOfPolicy returns a policy's targets, and the existing exchanges that it matches.
func (m *machine) exchangesOfPolicy(p *Policy) []exchangeUse {
	all := []exchangeUse{
		use(p.Definition.Text("alternate-exchange"), access.Produce),
		use(p.Definition.Text("dead-letter-exchange"), access.Produce),
	}
	if len(p.Pattern) > route.MaxPatternLen || p.ApplyTo != route.ToAll && p.ApplyTo != route.ToExchanges {
		return all
	}
	pattern, err := regex.Compile(p.Pattern)
	if err != nil {
		return all // applying the policy reports the error
	}
	actions := PolicyActions()
	for _, x := range m.routes.Snapshot().Exchanges(p.Tenant) {
		if pattern.Match(x.Name) && route.LinkedExchange(x.Name) == "" {
			all = append(all, exchangeUse{x.Name, actions})
		}
	}
	return all
}

// deadLetterExchange returns the exchange in encoded lease settings, "" for none or the default one.
func deadLetterExchange(settings []byte) string {
	if s, err := lease.DecodeSettings(settings); err == nil {
		return s.DeadLetterExchange
	}
	return ""
}

// referrers returns the referrers of an exchange that does not exist yet. A route that a policy sets counts only for the
// policy. Queues follow their policies with a delay, so a queue counts too while it has the route of a deleted policy.
// Objects that are named like a federation link's count because a later link would use them.
func (m *machine) referrers(name string) (all []Referrer) {
	byPolicy := false
	for _, p := range m.routes.Policies("", false) {
		if p.RoutesThrough(name) || route.LinkedExchange(p.Target(true)) == name || route.LinkedExchange(p.Target(false)) == name {
			all, byPolicy = append(all, PolicyReferrer(p.Name, p.Pattern, p.ApplyTo, p.Definition.Text)), true
		}
	}
	for _, x := range m.routes.Snapshot().Exchanges("") {
		if alternate := x.Arguments.Text("alternate-exchange"); route.ExchangeBehind(alternate) == name || route.LinkedExchange(x.Name) == name {
			all = append(all, Referrer{ByExchange, x.Name, alternate})
		}
	}
	targets := func(settings []byte) bool { return route.ExchangeBehind(deadLetterExchange(settings)) == name }
	for t := m.catalog.Next(0); t != nil; t = m.catalog.Next(t.ID) {
		if t.Tenant != "" {
			continue
		}
		deadLetters := t.Lease != nil && (targets(DefinitionOf(t).Settings) || !byPolicy && targets(t.Lease))
		if deadLetters || route.LinkedExchange(t.Name) == name {
			all = append(all, Referrer{ByQueue, t.Name, name})
		}
	}
	return all
}
