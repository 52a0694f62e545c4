package metadata

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// This file says which rights each kind of definition needs. Every entry point passes the list to access.Require
// before it proposes the definition, and after it has cleaned the names.

func exchangeResource(tenant, name string) access.Resource {
	return access.Resource{Tenant: tenant, Type: access.Exchange, Name: name}
}

func queueResource(tenant, name string) access.Resource {
	return access.Resource{Tenant: tenant, Type: access.Topic, Name: name}
}

// QueueNeeds returns the rights that declaring a queue with these settings needs.
func QueueNeeds(tenant, queue string, s *lease.Settings) []access.Right {
	return slices.Concat([]access.Right{{Action: access.Create, Resource: queueResource(tenant, queue)}}, DeadLetterNeeds(tenant, queue, s))
}

// DeadLetterNeeds returns the rights that a queue's dead-letter route needs, or nil if the settings have none.
func DeadLetterNeeds(tenant, queue string, s *lease.Settings) []access.Right {
	if !s.DeadLetter {
		return nil
	}
	return access.Route(queueResource(tenant, queue), deadLetterTarget(tenant, s))
}

func deadLetterTarget(tenant string, s *lease.Settings) access.Right {
	if s.KeepKeys {
		return access.PublishTo(tenant, s.DeadLetterExchange, nil)
	}
	return access.PublishTo(tenant, s.DeadLetterExchange, &s.DeadLetterKey)
}

// deadLettersIn returns the dead-letter settings in a table whose keys have the given prefix.
func deadLettersIn(t route.Table, prefix string) *lease.Settings {
	exchange, key := prefix+"dead-letter-exchange", prefix+"dead-letter-routing-key"
	_, hasExchange := t.Lookup(exchange)
	_, hasKey := t.Lookup(key)
	return &lease.Settings{DeadLetter: hasExchange, KeepKeys: !hasKey, DeadLetterExchange: t.Text(exchange), DeadLetterKey: t.Text(key)}
}

// ArgumentNeeds returns the rights for the route in the arguments with which a queue or an exchange is declared: its
// dead-letter target, or its alternate exchange.
func ArgumentNeeds(object access.Resource, arguments route.Table) []access.Right {
	if object.Type == access.Topic {
		return DeadLetterNeeds(object.Tenant, object.Name, deadLettersIn(arguments, "x-"))
	}
	value, _ := arguments.Lookup("alternate-exchange")
	alternate, ok := value.Text()
	if !ok { // validation refuses any other type
		return nil
	}
	return access.Route(object, access.Right{Action: access.Produce, Resource: exchangeResource(object.Tenant, alternate)})
}

// Needs returns the rights that declaring the exchange needs.
func (s *ExchangeSpec) Needs() []access.Right {
	exchange := exchangeResource(s.Tenant, s.Name)
	return slices.Concat([]access.Right{{Action: access.Create, Resource: exchange}}, ArgumentNeeds(exchange, s.Arguments))
}

// Needs returns the rights that adding or removing the binding needs. A topic permission can also limit its key.
func (x *Binding) Needs() []access.Right {
	target := access.Right{Action: access.Produce, Resource: queueResource(x.Tenant, x.Destination)}
	if x.ToExchange {
		target.Resource.Type = access.Exchange
	}
	needs := access.Route(exchangeResource(x.Tenant, x.Source), target)
	slices.Reverse(needs) // RabbitMQ's refusal names the destination first
	return needs
}

// PolicyNeeds returns the rights on the targets of a policy's routes. The tag policymaker grants them unless they are denied.
func PolicyNeeds(p *Policy) (needs []access.Right) {
	if alternate := p.Definition.Text("alternate-exchange"); alternate != "" {
		needs = append(needs, access.PublishTo(p.Tenant, alternate, nil))
	}
	// A key without an exchange applies to the queues that declare one, which may be the default exchange.
	if s := deadLettersIn(p.Definition, ""); s.DeadLetter || !s.KeepKeys {
		needs = append(needs, deadLetterTarget(p.Tenant, s))
	}
	return needs
}
