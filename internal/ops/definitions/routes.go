package definitions

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"iter"
	"net/url"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Exchange is an exchange, in answers and in definitions.
type Exchange struct {
	Name       string    `json:"name"`
	Vhost      string    `json:"vhost,omitempty"`
	Type       string    `json:"type"`
	Durable    Flag      `json:"durable"`
	AutoDelete Flag      `json:"auto_delete"`
	Internal   Flag      `json:"internal"`
	Arguments  Arguments `json:"arguments"`
}

// DescribeExchange returns the definition of an exchange.
func DescribeExchange(vhost string, x *metadata.Exchange) Exchange {
	return Exchange{
		Name: x.Name, Vhost: vhost, Type: x.Type, Durable: Flag(x.Durable), AutoDelete: Flag(x.AutoDelete), Internal: Flag(x.Internal),
		Arguments: ObjectOf(field.Table(x.Arguments)),
	}
}

// Queue is a queue's declaration, in responses and in definitions.
type Queue struct {
	Name       string    `json:"name"`
	Vhost      string    `json:"vhost,omitempty"`
	Durable    Flag      `json:"durable"`
	AutoDelete Flag      `json:"auto_delete"`
	Arguments  Arguments `json:"arguments"`
}

// DescribeQueue returns the declaration of a queue or stream. A plain topic has none.
func DescribeQueue(queue *queues.Queue) (info Queue, exclusive, declared bool) {
	d := queue.Definition()
	if d == nil {
		return info, false, false
	}
	return Queue{
		Name: queue.Name(), Vhost: queue.Tenant(), Durable: Flag(d.Durable), AutoDelete: Flag(d.AutoDelete),
		Arguments: ObjectOf(field.Table(d.Arguments)),
	}, d.Exclusive, true
}

// declare creates the queue.
func (x *Queue) declare(ctx context.Context, d *ops.Definer) error {
	args, err := field.FromJSON(x.Arguments)
	if err != nil {
		return err
	}
	spec, err := d.QueueSpec(x.Vhost, x.Name, route.Queue{
		Durable:    bool(x.Durable),
		AutoDelete: bool(x.AutoDelete),
		Arguments:  route.Table(args),
	})
	if err != nil {
		return err
	}
	_, _, err = d.DeclareQueue(ctx, spec)
	return err
}

// Binding is a binding, in answers and in definitions.
type Binding struct {
	Source      string    `json:"source"`
	Vhost       string    `json:"vhost,omitempty"`
	Destination string    `json:"destination"`
	Kind        string    `json:"destination_type"` // queue or exchange
	Key         string    `json:"routing_key"`
	Arguments   Arguments `json:"arguments"`
	// Properties identifies the binding in URL paths; see PropertiesKey.
	Properties string `json:"properties_key,omitempty"`
	// Author and ByName describe an SNS subscription; see metadata.Binding.
	Author string `json:"polylog_author,omitempty"`
	ByName bool   `json:"polylog_by_name,omitempty"`

	// Table holds the stored bytes of Arguments. It is nil in a binding that was read from JSON.
	Table field.Table `json:"-"`
}

func describeBinding(vhost string, x *metadata.Binding) Binding {
	t := field.Table(x.Arguments)
	info := Binding{
		Source: x.Source, Vhost: vhost, Destination: x.Destination, Kind: "queue", Key: x.Key, Arguments: ObjectOf(t),
		Properties: PropertiesKey(x.Key, t), Table: t, Author: x.Author, ByName: x.ByName,
	}
	if x.ToExchange {
		info.Kind = "exchange"
	}
	return info
}

// PropertiesKey names a binding among those of the same source and destination.
func PropertiesKey(key string, args field.Table) string {
	if len(args) == 0 {
		if key == "" {
			return "~"
		}
		return url.QueryEscape(key)
	}
	sum := md5.Sum(args)
	return url.QueryEscape(key) + "~" + base64.RawURLEncoding.EncodeToString(sum[:])
}

// implicit is the binding of a queue to the default exchange.
func implicit(queue *queues.Queue) Binding {
	return Binding{
		Vhost: queue.Tenant(), Destination: queue.Name(), Kind: "queue", Key: queue.Name(), Arguments: Arguments{},
		Properties: PropertiesKey(queue.Name(), nil),
	}
}

// found runs a binding lookup, waits for it, and describes the results.
func found(vhost string, find func(done func(iter.Seq[metadata.Binding]))) (all []Binding) {
	answered := make(chan iter.Seq[metadata.Binding], 1)
	find(func(list iter.Seq[metadata.Binding]) { answered <- list })
	for x := range <-answered {
		all = append(all, describeBinding(vhost, &x))
	}
	return all
}

// Bindings returns the bindings of the vhosts, including the default exchange's implicit
// bindings.
func Bindings(b *broker.Broker, vhosts []string) []Binding {
	all := []Binding{}
	for _, vhost := range vhosts {
		all = append(all, BindingsFrom(b, vhost, "")...)
		all = append(all, found(vhost, func(done func(iter.Seq[metadata.Binding])) { b.Metadata.Bindings(vhost, done) })...)
	}
	return SortBindings(all)
}

// BindingsFrom returns the bindings of an exchange.
func BindingsFrom(b *broker.Broker, vhost, source string) (all []Binding) {
	if source != "" {
		return found(vhost, func(done func(iter.Seq[metadata.Binding])) { b.Metadata.BindingsFrom(vhost, source, done) })
	}
	for queue := range b.ListQueues(vhost) {
		all = append(all, implicit(queue))
	}
	return all
}

// BindingsTo returns the bindings to a queue, or to an exchange.
func BindingsTo(b *broker.Broker, vhost, destination string, toExchange bool) (all []Binding) {
	if queue := b.Queue(vhost, destination); !toExchange && queue != nil && queue.Definition() != nil {
		all = append(all, implicit(queue))
	}
	return append(all, found(vhost, func(done func(iter.Seq[metadata.Binding])) {
		b.Metadata.BindingsTo(vhost, destination, toExchange, done)
	})...)
}

// SortBindings sorts bindings by vhost, source, destination and key, and returns the list.
func SortBindings(all []Binding) []Binding {
	slices.SortStableFunc(all, func(x, y Binding) int {
		return cmp.Or(strings.Compare(x.Vhost, y.Vhost), strings.Compare(x.Source, y.Source), strings.Compare(x.Destination, y.Destination),
			strings.Compare(x.Key, y.Key), strings.Compare(x.Properties, y.Properties))
	})
	return all
}

// remove deletes a binding that was read from the server, for a mirror.
func (x *Binding) remove(b *broker.Broker, done func(error)) {
	b.Unbind(shard.NoClient, &metadata.Binding{
		Tenant:      x.Vhost,
		Source:      x.Source,
		Destination: x.Destination,
		ToExchange:  x.Kind == "exchange",
		Key:         x.Key,
		Arguments:   route.Table(x.Table),
	}, nil, done)
}
