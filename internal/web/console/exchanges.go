package console

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/routing"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// exchangeRow is a row of the exchange list.
type exchangeRow struct {
	apitypes.Exchange
	routing.ExchangeUse
}

type exchangesPage struct {
	table[*exchangeRow]
	Drawing *drawing
}

// drawing shows exchanges on the left and their bindings on the right.
type drawing struct {
	Width, Height int
	Left          []box
	Lines         []boundLine
	Left0         int // how many bindings are not drawn
}

type box struct {
	Y          int
	Name, Href string
}

// boundLine is a binding in a drawing.
type boundLine struct {
	Path     string
	Y        int
	Key      string
	To, Href string
	Kind     string
	Source   string
	// Arguments is a JSON object, or "" if there are none.
	Arguments string
	// boundLine.Subscription is set if the arguments are SNS's, and Filtered if they have a filter policy.
	Subscription, Filtered bool
}

func exchanges(q *request) (*view, error) {
	p := &exchangesPage{}
	var all []*exchangeRow
	for x := range slices.Values(routing.For(q.ops).Exchanges()) {
		all = append(all, &exchangeRow{x, routing.For(q.ops).ExchangeUse(x.Name)})
	}
	p.table = arrange(q, all, columns[*exchangeRow]{
		"exchange":   func(a, b *exchangeRow) int { return cmp.Or(ownLast(a.Name, b.Name), compareNames(a.Name, b.Name)) },
		"type":       func(a, b *exchangeRow) int { return cmp.Or(cmp.Compare(a.Type, b.Type), compareNames(a.Name, b.Name)) },
		"bindings":   func(a, b *exchangeRow) int { return cmp.Compare(a.Bindings, b.Bindings) },
		"in":         func(a, b *exchangeRow) int { return cmp.Compare(a.In, b.In) },
		"out":        func(a, b *exchangeRow) int { return cmp.Compare(a.Out, b.Out) },
		"unroutable": func(a, b *exchangeRow) int { return cmp.Compare(a.Unroutable.Total(), b.Unroutable.Total()) },
	}, "exchange", func(r *exchangeRow) string { return r.Name + " " + r.Type })
	var err error
	p.Drawing, err = q.drawBindings("")
	return &view{page: "exchanges", Title: "Exchanges", Data: p}, err
}

// ownLast sorts the built-in exchanges last.
func ownLast(a, b string) int {
	own := func(name string) int {
		if name == "" || strings.HasPrefix(name, "amq.") {
			return 1
		}
		return 0
	}
	return cmp.Compare(own(a), own(b))
}

// The limit and dimensions of a drawing.
const (
	maxDrawn  = 60 // bindings
	drawnRow  = 30
	drawnFrom = 260 // x coordinate where lines start
	drawnTo   = 400 // x coordinate where lines end
)

// drawBindings draws the bindings of the named exchange, or all bindings that the user may see
// if the name is "". It returns nil if there are no bindings.
func (q *request) drawBindings(of string) (*drawing, error) {
	all, err := routing.For(q.ops).Bindings(q.Context(), of)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	bySource := map[string][]apitypes.Binding{}
	var sources []string
	for _, b := range all {
		if bySource[b.Source] == nil {
			sources = append(sources, b.Source)
		}
		bySource[b.Source] = append(bySource[b.Source], b)
	}
	d := &drawing{Width: 1000}
	y := drawnRow / 2
	for _, source := range sources {
		list := bySource[source]
		if room := maxDrawn - len(d.Lines); len(list) > room {
			d.Left0 += len(list) - room
			list = list[:room]
		}
		if len(list) == 0 {
			continue
		}
		middle := y + (len(list)-1)*drawnRow/2
		d.Left = append(d.Left, box{middle, source, q.link("exchange", "name", source)})
		for _, b := range list {
			d.Lines = append(d.Lines, q.drawBinding(&b, middle, y))
			y += drawnRow
		}
		y += drawnRow / 3
	}
	d.Height = y
	return d, nil
}

func (q *request) drawBinding(b *apitypes.Binding, from, to int) boundLine {
	half := (drawnFrom + drawnTo) / 2
	l := boundLine{
		Path:      "M" + count2(drawnFrom, from) + "C" + count2(half, from) + " " + count2(half, to) + " " + count2(drawnTo, to),
		Y:         to,
		Key:       b.Key,
		To:        b.Destination,
		Href:      q.link("queue", "name", b.Destination),
		Kind:      "queue",
		Source:    b.Source,
		Arguments: argumentsText(b.Arguments),
	}
	for name := range b.Arguments {
		attribute, ok := strings.CutPrefix(name, "x-sns-")
		l.Subscription, l.Filtered = l.Subscription || ok, l.Filtered || ok && attribute == apitypes.FilterPolicy
	}
	if b.DestinationType == "exchange" {
		l.Kind, l.Href = "exchange", q.link("exchange", "name", b.Destination)
	}
	return l
}

func count2(x, y int) string {
	return strings.ReplaceAll(count(x), ",", "") + " " + strings.ReplaceAll(count(y), ",", "")
}

// exchangePage is one exchange.
type exchangePage struct {
	*exchangeRow
	Drawing    *drawing
	Own        bool // a built-in exchange, which cannot be deleted
	MayAlter   bool
	MayPublish bool
	SNS        *snsPart
}

func exchangeView(q *request) (*view, error) {
	name := q.FormValue("name")
	x, err := routing.For(q.ops).Exchange(q.Context(), name)
	if name == "" || ops.KindOf(err) == ops.NotFound {
		return nil, missing("exchange", name)
	} else if err != nil {
		return nil, err
	}
	p := &exchangePage{
		exchangeRow: &exchangeRow{x, routing.For(q.ops).ExchangeUse(name)},
		Own:         strings.HasPrefix(name, "amq."),
		MayAlter:    q.may(access.Alter, access.Exchange, name) == nil,
	}
	p.MayPublish = !x.Internal && q.may(access.Produce, access.Exchange, name) == nil
	p.SNS = q.snsPartOf(name)
	p.Drawing, err = q.drawBindings(name)
	return &view{page: "exchange", Title: name, Data: p}, err
}

func newExchange(q *request) (*view, error) {
	name := strings.TrimSpace(q.FormValue("name"))
	if q.FormValue("type") == snsType {
		if _, err := routing.For(q.ops).CreateSNSTopic(q.Context(), name, apitypes.NewSNSTopic{}); err != nil {
			return nil, err
		}
		return q.done("exchange", []string{"name", name}, "The SNS topic %s was created.", name)
	}
	_, _, err := routing.For(q.ops).DeclareExchange(q.Context(), name, &apitypes.NewExchange{Type: q.FormValue("type"), Durable: true})
	if err != nil {
		return nil, err
	}
	return q.done("exchange", []string{"name", name}, "The exchange %s was created.", name)
}

func deleteExchange(q *request) (*view, error) {
	name := q.FormValue("name")
	if err := routing.For(q.ops).DeleteExchange(q.Context(), name, false); err != nil {
		return nil, err
	}
	return q.done("exchanges", nil, "The exchange %s was deleted.", name)
}

// argumentsText returns arguments as a JSON object with sorted names, or "" if there are none.
func argumentsText(arguments apitypes.Arguments) string {
	if len(arguments) == 0 {
		return ""
	}
	return jsonText(arguments)
}

// jsonText formats a value that came from JSON or a field table, for people to read.
func jsonText(v any) string {
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false) // the templates escape
	_ = e.Encode(v)        // such values cannot fail
	return strings.TrimSpace(text.String())
}

// arguments parses a form field that is empty or a JSON object.
func (q *request) arguments(field string) (arguments apitypes.Arguments, _ error) {
	if text := strings.TrimSpace(q.FormValue(field)); text != "" {
		if err := json.Unmarshal([]byte(text), &arguments); err != nil {
			return nil, wrong(`the %s must be a JSON object, such as {"kind": "paid"}`, field)
		}
	}
	return arguments, nil
}

// bind adds or removes a binding.
func bind(q *request) (*view, error) {
	name, to := q.FormValue("name"), strings.TrimSpace(q.FormValue("queue"))
	arguments, err := q.arguments("arguments")
	if err != nil {
		return nil, err
	}
	b := &apitypes.Binding{Source: name, Destination: to, DestinationType: q.FormValue("kind"), Key: q.FormValue("key"), Arguments: arguments}
	change, did := routing.For(q.ops).Bind, "is now bound"
	if q.FormValue("do") == "unbind" {
		change, did = routing.For(q.ops).Unbind, "was not bound"
		existing, err := routing.For(q.ops).Bindings(q.Context(), name)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(existing, func(x apitypes.Binding) bool {
			return x.Destination == to && x.Key == b.Key && (x.DestinationType == "exchange") == (b.DestinationType == "exchange") &&
				argumentsText(x.Arguments) == strings.TrimSpace(q.FormValue("arguments"))
		}); i >= 0 {
			b, did = &existing[i], "is no longer bound"
		}
	}
	if err := change(q.Context(), b); err != nil {
		return nil, err
	}
	return q.done("exchange", []string{"name", name}, "The routing key %q %s to %s.", b.Key, did, to)
}

// publish sends a message through an exchange.
func publish(q *request) (*view, error) {
	name := q.FormValue("name")
	m := &routing.Publishing{RoutingKey: q.FormValue("key"), ContentType: strings.TrimSpace(q.FormValue("content-type"))}
	var err error
	if m.Headers, err = q.arguments("headers"); err != nil {
		return nil, err
	}
	if m.Body, err = q.typedValue(); err != nil {
		return nil, err
	}
	routed, err := routing.For(q.ops).Publish(q.Context(), name, m)
	switch {
	case err != nil:
		return nil, err
	case !routed:
		return nil, ops.Errorf(ops.Conflict, "no binding of %s matches the message, so no queue got it", name)
	}
	return q.done("exchange", []string{"name", name}, "1 message was published to %s, and routed.", name)
}
