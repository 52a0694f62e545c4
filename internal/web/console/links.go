package console

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/federation"
	amqplink "github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
)

// linkKind describes the page of shovels or of upstreams. The inputs of its form have the names of
// the parameter's fields, and the input "more" holds all other fields as JSON.
type linkKind struct {
	component, page, title, noun string
	// uris are the fields that may hold passwords. They never reach the browser.
	uris  []string
	texts []string
}

var (
	shovels = &linkKind{
		shovel.Component, "shovels", "Shovels", "shovel",
		[]string{"src-uri", "dest-uri"},
		[]string{"src-queue", "src-exchange", "src-exchange-key", "dest-queue", "dest-exchange", "dest-exchange-key", "ack-mode"},
	}
	upstreams = &linkKind{
		federation.Upstream,
		"upstreams",
		"Upstreams",
		"upstream",
		[]string{"uri"},
		[]string{"exchange", "queue", "ack-mode"},
	}
)

// linkRow is a shovel or an upstream.
type linkRow struct {
	Name string
	// Form has the values of the form that changes it. For a field with URIs, the key "FIELD-now" has them without logins.
	Form map[string]string
	// Links has the shovel itself, or each link of the upstream.
	Links []linkState
}

// linkState is the argument of the template "mark".
type linkState struct {
	ops.LinkStatus
	Mark, Word, Why string
}

type linksPage struct {
	table[*linkRow]
	Blank map[string]string
	// Unknown says why the states are not known, or is "".
	Unknown string
}

func (k *linkKind) view(q *request) (*view, error) {
	parameters, err := q.ops.Parameters(k.component)
	if err != nil {
		return nil, err
	}
	p := &linksPage{Blank: k.form(q.vhost, "", amqplink.Fields{})}
	running, err := q.ops.Links(q.Context())
	if err != nil {
		p.Unknown = err.Error()
	}
	states := map[string][]linkState{}
	for _, s := range running {
		if s.Component == k.component {
			mark := map[amqplink.State]string{amqplink.Starting: "off", amqplink.Blocked: "warn", amqplink.Terminated: "bad"}[s.State]
			states[s.Name] = append(states[s.Name], linkState{s, mark, string(s.State), s.Reason})
		}
	}
	var all []*linkRow
	for _, x := range parameters {
		fields, _ := amqplink.ReadFields(x.Value) // it was validated when it was stored
		all = append(all, &linkRow{x.Name, k.form(q.vhost, x.Name, fields), states[x.Name]})
	}
	p.table = arrange(q, all, columns[*linkRow]{"name": func(a, b *linkRow) int { return compareNames(a.Name, b.Name) }},
		"name", func(r *linkRow) string { return r.Name })
	return &view{page: k.page, Title: k.title, Data: p}, nil
}

// form returns the values of the form for a parameter's fields.
func (k *linkKind) form(vhost, name string, fields amqplink.Fields) map[string]string {
	form, more := map[string]string{"name": name, "shown": name}, maps.Clone(fields)
	for _, field := range k.uris {
		var uris []*client.URI
		_ = amqplink.URIs(&uris, fields[field], vhost) // a new link has none
		var shown []string
		for _, u := range uris {
			shown = append(shown, u.String())
		}
		form[field], form[field+"-now"] = "", strings.Join(shown, " ")
		delete(more, field)
	}
	for _, field := range k.texts {
		form[field], _ = fields[field].(string)
		if form[field] != "" { // an empty input means no field, so "" stays in more
			delete(more, field)
		}
	}
	form["more"] = argumentsText(map[string]any(more))
	return form
}

// put creates or changes a shovel or an upstream. An empty input for URIs keeps the stored ones.
func (k *linkKind) put(q *request) (*view, error) {
	name := q.FormValue("name")
	parameters, err := q.ops.Parameters(k.component)
	if err != nil {
		return nil, err
	}
	var stored amqplink.Fields
	if i := slices.IndexFunc(parameters, func(p ops.Parameter) bool { return p.Name == name }); i >= 0 {
		if q.replacesUnseen(name) {
			return nil, ops.Errorf(ops.Conflict, "the %s %s exists already: choose another name, or press Change in its row", k.noun, name)
		}
		stored, _ = amqplink.ReadFields(parameters[i].Value) // it was validated when it was stored
	}
	fields := amqplink.Fields{}
	more, err := q.arguments("more")
	if err != nil {
		return nil, wrong(`the other settings must be a JSON object, such as {"reconnect-delay": 1}`)
	}
	maps.Copy(fields, more)
	for _, field := range k.uris {
		switch uris := strings.Fields(q.FormValue(field)); {
		case len(uris) == 1:
			fields[field] = uris[0]
		case len(uris) > 1:
			fields[field] = uris
		case stored.Has(field):
			fields[field] = stored[field]
		}
	}
	for _, field := range k.texts {
		if text := q.FormValue(field); text != "" {
			fields[field] = text
		}
	}
	value, _ := json.Marshal(fields) // all of it came from JSON or is text
	if _, err := q.ops.PutParameter(q.Context(), ops.Parameter{Component: k.component, Name: name, Value: value}); err != nil {
		return nil, err
	}
	return q.done(k.page, nil, "The %s %s was set.", k.noun, name)
}

func (k *linkKind) remove(q *request) (*view, error) {
	name := q.FormValue("name")
	if err := q.ops.DeleteParameter(q.Context(), k.component, name); err != nil {
		return nil, err
	}
	return q.done(k.page, nil, "The %s %s was deleted.", k.noun, name)
}
