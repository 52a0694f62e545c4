package rabbitapi

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/ops/routing"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// showBindings responds with the bindings that the callback returns for the vhost in the path.
func (q *request) showBindings(find func(vhost string) []definitions.Binding) {
	if vhosts, ok := q.tenants(); ok {
		rows(q, definitions.SortBindings(find(vhosts[0])))
	}
}

func (a *api) bindings(q *request) {
	if vhosts, ok := q.tenants(); ok {
		rows(q, definitions.Bindings(q.broker, vhosts))
	}
}

func (a *api) queueBindings(q *request) {
	if q.named() != nil {
		q.showBindings(func(vhost string) []definitions.Binding {
			return definitions.BindingsTo(q.broker, vhost, q.r.PathValue("name"), false)
		})
	}
}

func (a *api) exchangeSources(q *request) {
	q.showBindings(func(vhost string) []definitions.Binding {
		return definitions.BindingsFrom(q.broker, vhost, exchangeName(q.r.PathValue("name")))
	})
}

func (a *api) exchangeDestinations(q *request) {
	q.showBindings(func(vhost string) []definitions.Binding {
		return definitions.BindingsTo(q.broker, vhost, q.r.PathValue("name"), true)
	})
}

// between returns the bindings between the source and destination in the path.
func (q *request) between(vhost string) []definitions.Binding {
	kind := q.r.PathValue("kind")
	if kind != "q" && kind != "e" {
		return nil
	}
	all := definitions.BindingsTo(q.broker, vhost, q.r.PathValue("destination"), kind == "e")
	source := exchangeName(q.r.PathValue("source"))
	return slices.DeleteFunc(all, func(x definitions.Binding) bool { return x.Source != source })
}

func (a *api) bindingsBetween(q *request) { q.showBindings(q.between) }

// theBinding returns the binding that the path names, or writes an error response and returns
// nil.
func (q *request) theBinding() *definitions.Binding {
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
	var x definitions.Binding
	if !q.read(&x) {
		return
	}
	args, err := field.FromJSON(x.Arguments)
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
	if a.operate(q, b.Destination, func(ctx context.Context, o *ops.Operator) error { return routing.For(o).Bind(ctx, b) }) {
		q.w.Header().Set("Location", url.PathEscape(q.r.PathValue("destination"))+"/"+url.QueryEscape(definitions.PropertiesKey(x.Key, args)))
		q.done(true)
	}
}

func (a *api) unbind(q *request) {
	x := q.theBinding()
	if x == nil {
		return
	}
	b := &apitypes.Binding{Source: x.Source, Destination: x.Destination, DestinationType: x.Kind, Key: x.Key, Table: x.Table}
	if a.operate(q, b.Destination, func(ctx context.Context, o *ops.Operator) error { return unlessMissing(routing.For(o).Unbind(ctx, b)) }) {
		q.done(false)
	}
}
