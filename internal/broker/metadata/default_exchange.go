package metadata

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// A publish to the default exchange names its queue. The right to write to amq.default reaches every queue that is not
// denied, and an allow rule reaches the queues that it names. RabbitMQ's write permission on a queue allows only
// binding it, so that permission does not count here.

func throughDefaultExchange(r access.Resource) bool {
	return r.Naming == access.RoutingKey || r.Naming == access.AnyRoutingKey
}

// authorizeDefaultExchange is AuthorizeUser for a result of access.PublishTo. The refusal names the queue if the queue
// is denied, and otherwise the exchange, as RabbitMQ's does.
func (x *Metadata) authorizeDefaultExchange(who access.Principal, r access.Resource) error {
	if err := x.defaultExchangeDenial(who, r); err != nil {
		return err
	}
	users := atomicptr.Load(&x.users)
	var buffer [3]string
	if r.Naming == access.RoutingKey && users.RuleAllows(who, access.Produce, r, x.appendAliases(buffer[:0], x.resolve(r), r.Name)...) {
		return nil
	}
	return users.Authorize(who, access.Produce, access.Resource{Tenant: r.Tenant, Type: access.Exchange})
}

// defaultExchangeDenial returns the refusal that a deny rule causes, or nil.
func (x *Metadata) defaultExchangeDenial(who access.Principal, r access.Resource) error {
	users, exchange := atomicptr.Load(&x.users), access.Resource{Tenant: r.Tenant, Type: access.Exchange}
	if users.Denies(who, access.Produce, exchange) {
		return access.Refusal(who, access.Produce, exchange)
	}
	if r.Naming == access.RoutingKey {
		r.Naming = access.OwnName
		if x.Denies(who, access.Produce, r) {
			return access.Refusal(who, access.Produce, r)
		}
		return nil
	}
	for _, rule := range users.Denials(who, r.Tenant, access.Topic) {
		if rule.Forbids(access.Produce) {
			reason := fmt.Sprintf("without a fixed routing key, a message could name a queue of the rule %q", rule)
			return &access.Explained{Refusal: access.Refusal(who, access.Produce, exchange), Reason: reason}
		}
	}
	return nil
}
