package rabbitapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/ops/routing"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// exchangeState is an exchange with its policy and statistics.
type exchangeState struct {
	definitions.Exchange
	Policy any `json:"policy,omitempty"`
	// Stats is set once a message has been published to the exchange.
	Stats map[string]any `json:"message_stats,omitempty"`
	*exchangeDetails
}

// exchangeDetails are included only when a single exchange is requested. Messages are not
// counted per channel or destination.
type exchangeDetails struct {
	Incoming []any `json:"incoming"`
	Outgoing []any `json:"outgoing"`
}

// showExchange describes an exchange with its policy and message statistics.
func (a *api) showExchange(q *request, vhost string, x *metadata.Exchange) exchangeState {
	info := exchangeState{Exchange: definitions.DescribeExchange(vhost, x)}
	if x.Policy != nil {
		info.Policy = x.Policy.Name
	}
	if now := exchangeNumbers(a.rates.exchange(vhost, x.Name)); now[0] > 0 {
		info.Stats = a.rates.of(exchangeSeries(vhost, x.Name), now).stats(0, exchangeNames, now, ageOf(q.r, messageRates))
	}
	return info
}

func (a *api) exchanges(q *request) {
	vhosts, ok := q.tenants()
	if !ok {
		return
	}
	type named struct {
		vhost string
		*metadata.Exchange
	}
	l := listing[named, exchangeState]{
		name: func(x named) string { return x.Name },
		column: func(path string, all []named) (values []any, ok bool) {
			return column(all, func(x named) (any, bool) {
				v, ok := map[string]any{"name": x.Name, "vhost": x.vhost, "type": x.Type}[path]
				return v, ok
			})
		},
		make: func(some []named) []exchangeState {
			shown := make([]exchangeState, len(some))
			for i, x := range some {
				shown[i] = a.showExchange(q, x.vhost, x.Exchange)
			}
			return shown
		},
	}
	for _, vhost := range vhosts {
		for x := range q.broker.Metadata.Exchanges(vhost) {
			l.all = append(l.all, named{vhost, x})
		}
	}
	l.answer(q)
}

// exchangeName converts a name in a path, where the default exchange is "amq.default".
func exchangeName(name string) string {
	if name == "amq.default" {
		return ""
	}
	return name
}

func (a *api) exchange(q *request) {
	vhost := q.r.PathValue("vhost")
	x := q.broker.Metadata.Exchange(vhost, exchangeName(q.r.PathValue("name")))
	if x == nil {
		q.notFound()
		return
	}
	info := a.showExchange(q, vhost, x)
	info.exchangeDetails = &exchangeDetails{[]any{}, []any{}}
	q.answer(info)
}

func (a *api) putExchange(q *request) {
	vhost, name := q.r.PathValue("vhost"), q.r.PathValue("name")
	old := q.broker.Metadata.Exchange(vhost, name)
	x := definitions.Exchange{Type: "direct", Durable: definitions.Flag(old != nil && old.Durable)}
	if !q.read(&x) {
		return
	}
	args, err := field.FromJSON(x.Arguments)
	if err != nil {
		fail(q.w, http.StatusBadRequest, "bad_request", err.Error())
		return
	}
	n := &apitypes.NewExchange{Type: x.Type, Durable: bool(x.Durable), AutoDelete: bool(x.AutoDelete), Internal: bool(x.Internal), Table: args}
	if a.operate(q, "", func(ctx context.Context, o *ops.Operator) error {
		_, _, err := routing.For(o).DeclareExchange(ctx, withoutLineBreaks(name), n)
		if errors.Is(err, broker.ErrUnknownExchangeType) {
			return fmt.Errorf("unknown exchange type '%s'", x.Type)
		}
		return err
	}) {
		q.done(old == nil)
	}
}

func (a *api) deleteExchange(q *request) {
	vhost, name := q.r.PathValue("vhost"), q.r.PathValue("name")
	if q.broker.Metadata.Exchange(vhost, name) == nil {
		q.notFound()
		return
	}
	if a.operate(q, "", func(ctx context.Context, o *ops.Operator) error {
		err := routing.For(o).DeleteExchange(ctx, name, q.r.FormValue("if-unused") == "true")
		if errors.Is(err, broker.ErrInUse) {
			return fmt.Errorf("%s in use", called("exchange", name, vhost))
		}
		return unlessMissing(err)
	}) {
		q.done(false)
	}
}
