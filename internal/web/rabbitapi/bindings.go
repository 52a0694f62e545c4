package rabbitapi

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// bindingInfo is a binding, in answers and in definitions.
type bindingInfo struct {
	Source      string    `json:"source"`
	Vhost       string    `json:"vhost,omitempty"`
	Destination string    `json:"destination"`
	Kind        string    `json:"destination_type"` // queue or exchange
	Key         string    `json:"routing_key"`
	Arguments   arguments `json:"arguments"`
	// Properties identifies the binding in URL paths; see propertiesKey.
	Properties string `json:"properties_key,omitempty"`

	table wire.Table
}

func describeBinding(vhost string, x *metadata.Binding) bindingInfo {
	t := wire.Table(x.Arguments)
	info := bindingInfo{
		Source: x.Source, Vhost: vhost, Destination: x.Destination, Kind: "queue", Key: x.Key, Arguments: object(t),
		Properties: propertiesKey(x.Key, t), table: t,
	}
	if x.ToExchange {
		info.Kind = "exchange"
	}
	return info
}

// propertiesKey names a binding among those of the same source and destination.
func propertiesKey(key string, args wire.Table) string {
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
func implicit(queue *queues.Queue) bindingInfo {
	return bindingInfo{
		Vhost: queue.Tenant(), Destination: queue.Name(), Kind: "queue", Key: queue.Name(), Arguments: arguments{},
		Properties: propertiesKey(queue.Name(), nil),
	}
}

// found runs a binding lookup, waits for it, and describes the results.
func found(vhost string, find func(done func(iter.Seq[metadata.Binding]))) (all []bindingInfo) {
	answered := make(chan iter.Seq[metadata.Binding], 1)
	find(func(list iter.Seq[metadata.Binding]) { answered <- list })
	for x := range <-answered {
		all = append(all, describeBinding(vhost, &x))
	}
	return all
}

// allBindings returns the bindings of the vhosts, including the default exchange's implicit
// bindings.
func allBindings(b *broker.Broker, vhosts []string) []bindingInfo {
	all := []bindingInfo{}
	for _, vhost := range vhosts {
		all = append(all, bindingsFrom(b, vhost, "")...)
		all = append(all, found(vhost, func(done func(iter.Seq[metadata.Binding])) { b.Metadata.Bindings(vhost, done) })...)
	}
	return ordered(all)
}

// bindingsFrom returns the bindings of an exchange.
func bindingsFrom(b *broker.Broker, vhost, source string) (all []bindingInfo) {
	if source != "" {
		return found(vhost, func(done func(iter.Seq[metadata.Binding])) { b.Metadata.BindingsFrom(vhost, source, done) })
	}
	for queue := range b.ListQueues(vhost) {
		all = append(all, implicit(queue))
	}
	return all
}

// bindingsTo returns the bindings to a queue, or to an exchange.
func bindingsTo(b *broker.Broker, vhost, destination string, toExchange bool) (all []bindingInfo) {
	if queue := b.Queue(vhost, destination); !toExchange && queue != nil && queue.Definition() != nil {
		all = append(all, implicit(queue))
	}
	return append(all, found(vhost, func(done func(iter.Seq[metadata.Binding])) {
		b.Metadata.BindingsTo(vhost, destination, toExchange, done)
	})...)
}

func ordered(all []bindingInfo) []bindingInfo {
	slices.SortStableFunc(all, func(x, y bindingInfo) int {
		return cmp.Or(strings.Compare(x.Vhost, y.Vhost), strings.Compare(x.Source, y.Source), strings.Compare(x.Destination, y.Destination),
			strings.Compare(x.Key, y.Key), strings.Compare(x.Properties, y.Properties))
	})
	return all
}

// showBindings responds with the bindings that the callback returns for the vhost in the path.
func (q *request) showBindings(find func(vhost string) []bindingInfo) {
	if vhosts, ok := q.tenants(); ok {
		rows(q, ordered(find(vhosts[0])))
	}
}

func (a *api) bindings(q *request) {
	if vhosts, ok := q.tenants(); ok {
		rows(q, allBindings(q.broker, vhosts))
	}
}

func (a *api) queueBindings(q *request) {
	if q.named() != nil {
		q.showBindings(func(vhost string) []bindingInfo { return bindingsTo(q.broker, vhost, q.r.PathValue("name"), false) })
	}
}

func (a *api) exchangeSources(q *request) {
	q.showBindings(func(vhost string) []bindingInfo {
		return bindingsFrom(q.broker, vhost, exchangeName(q.r.PathValue("name")))
	})
}

func (a *api) exchangeDestinations(q *request) {
	q.showBindings(func(vhost string) []bindingInfo { return bindingsTo(q.broker, vhost, q.r.PathValue("name"), true) })
}

// between returns the bindings between the source and destination in the path.
func (q *request) between(vhost string) []bindingInfo {
	kind := q.r.PathValue("kind")
	if kind != "q" && kind != "e" {
		return nil
	}
	all := bindingsTo(q.broker, vhost, q.r.PathValue("destination"), kind == "e")
	source := exchangeName(q.r.PathValue("source"))
	return slices.DeleteFunc(all, func(x bindingInfo) bool { return x.Source != source })
}

func (a *api) bindingsBetween(q *request) { q.showBindings(q.between) }

// theBinding returns the binding that the path names, or writes an error response and returns
// nil.
func (q *request) theBinding() *bindingInfo {
	vhosts, ok := q.tenants()
	if !ok {
		return nil
	}
	for _, x := range q.between(vhosts[0]) {
		// The path value is already unescaped, but properties keys are escaped, so try both
		// forms.
		if x.Properties == q.r.PathValue("key") || x.Properties == url.QueryEscape(q.r.PathValue("key")) {
			return &x
		}
	}
	q.notFound()
	return nil
}

func (a *api) binding(q *request) {
	if x := q.theBinding(); x != nil {
		q.answer(x)
	}
}

func (a *api) bind(q *request) {
	var x bindingInfo
	if !q.read(&x) {
		return
	}
	args, err := wire.FromJSON(x.Arguments)
	if err = errors.Join(err, short("routing_key", x.Key)); err != nil {
		fail(q.w, http.StatusBadRequest, "bad_request", err.Error())
		return
	}
	b := &apitypes.Binding{
		Source: withoutLineBreaks(exchangeName(q.r.PathValue("source"))), Destination: withoutLineBreaks(q.r.PathValue("destination")),
		DestinationType: map[string]string{"q": "queue", "e": "exchange"}[q.r.PathValue("kind")], Key: x.Key, Table: args,
	}
	if b.DestinationType == "" {
		q.notFound()
		return
	}
	if a.operate(q, b.Destination, func(ctx context.Context, o *ops.Operator) error { return o.Bind(ctx, b) }) {
		q.w.Header().Set("Location", url.PathEscape(q.r.PathValue("destination"))+"/"+url.QueryEscape(propertiesKey(x.Key, args)))
		q.done(true)
	}
}

func (a *api) unbind(q *request) {
	x := q.theBinding()
	if x == nil {
		return
	}
	b := &apitypes.Binding{Source: x.Source, Destination: x.Destination, DestinationType: x.Kind, Key: x.Key, Table: x.table}
	if a.operate(q, b.Destination, func(ctx context.Context, o *ops.Operator) error { return unlessMissing(o.Unbind(ctx, b)) }) {
		q.done(false)
	}
}
