package mqtt

import (
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// subscription is a filter with its options.
type subscription struct {
	group, filter string // group is empty unless it is shared
	options
	arguments route.Table // of its binding
}

// options decide how messages are delivered.
type options struct {
	qos                        byte
	noLocal, retainAsPublished bool
	id                         uint32 // 0: none
}

// plain reports whether the QoS is the only option.
func (o options) plain() bool { return o == options{qos: o.qos} }

// RabbitMQ's argument of a subscription's binding, and its fields. A plain subscription needs none.
const (
	argOptions = "x-mqtt-subscription-opts"
	argNoLocal = "no-local"
	argRetain  = "retain-as-published"
	argID      = "id"
)

func (o options) encode() route.Table {
	if o.plain() {
		return nil
	}
	t := field.Table(nil).AppendBool(argNoLocal, o.noLocal).AppendBool(argRetain, o.retainAsPublished)
	if o.id != 0 {
		t = t.AppendInt(argID, int64(o.id))
	}
	return route.Table(field.Table(nil).AppendTable(argOptions, t))
}

// subscriptionOf reads a binding, which an operator or an import may have created.
func (c *connection) subscriptionOf(b *metadata.Binding, qos byte) *subscription {
	s := &subscription{filter: string(c.server.topics.appendTopic(nil, []byte(b.Key))), options: options{qos: qos}, arguments: b.Arguments}
	all, _ := field.Table(b.Arguments).Get(argOptions)
	if all.Tag != field.TagTable {
		return s
	}
	for name, v := range field.Table(all.Raw).All() {
		switch string(name) {
		case argNoLocal:
			s.noLocal, _ = v.Bool()
		case argRetain:
			s.retainAsPublished, _ = v.Bool()
		case argID:
			if n, _ := v.Int(); n > 0 && n <= wire.MaxSubscriptionID {
				s.id = uint32(n)
			}
		}
	}
	return s
}

// source is a queue that the connection consumes, with the subscriptions that fill it.
type source struct {
	queue    string
	qos      byte          // the highest of its deliveries
	member   *subscription // the only subscription of a shared queue; else nil
	byFilter map[string]*subscription
	// wildcards is nil until a delivery needs it.
	wildcards wildcardIndex
	special   int // how many subscriptions are not plain
}

// put adds a subscription, or replaces the one with its filter.
func (from *source) put(s *subscription) {
	from.remove(s.filter)
	from.byFilter[s.filter] = s
	from.wildcards.count(s.filter, 1)
	if !s.plain() {
		from.special++
	}
	if s.group != "" {
		from.member, from.qos = s, s.qos
	}
}

func (from *source) remove(filter string) {
	s := from.byFilter[filter]
	if s == nil {
		return
	}
	delete(from.byFilter, filter)
	from.wildcards.count(filter, -1)
	if !s.plain() {
		from.special--
	}
}

// apply sets what the matching subscriptions add to a message, and reports whether the client gets it.
// own is set if the client has published it.
//
// A message that matches none was queued before an UNSUBSCRIBE, or by another route, and is delivered.
// The exception is a topic that starts with $: the exchange lets a leading wildcard match it, and MQTT does not.
func (from *source) apply(m *wire.Publish, retained, own bool) (wanted bool) {
	reserved, matched := m.Topic[0] == '$', false
	if from.special == 0 && !reserved {
		return true
	}
	use := func(s *subscription) {
		matched = true
		if s.noLocal && own {
			return
		}
		wanted, m.Retain = true, m.Retain || retained && s.retainAsPublished
		if s.id != 0 {
			m.Properties = m.Properties.AppendNumber(wire.SubscriptionID, s.id)
		}
	}
	topic := string(m.Topic)
	if s := from.byFilter[topic]; s != nil {
		use(s)
	}
	from.index().candidates(topic, func(filter []byte) {
		if s := from.byFilter[string(filter)]; s != nil && s.filter != topic {
			use(s)
		}
	})
	return wanted || !matched && !reserved
}

func (from *source) index() wildcardIndex {
	if from.wildcards == nil {
		from.wildcards = wildcardIndex{}
		for filter := range from.byFilter {
			from.wildcards.count(filter, 1)
		}
	}
	return from.wildcards
}
