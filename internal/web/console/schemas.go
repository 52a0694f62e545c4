package console

import (
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/browse"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// decoder applies schemas to the records of one topic or queue.
type decoder struct {
	*inspect.Decoder
	name string
}

func newDecoder(o *browse.Operator, x *browse.Log) decoder { return decoder{o.Decoder(x), x.Name()} }

// parseFilter returns a filter that sees decoded keys and values.
func (d decoder) parseFilter(text string) (inspect.Filter, error) {
	return d.Filter(inspect.Query{Text: text})
}

// apply replaces m's displayed key and value with their decoded forms, or sets m.Misfit if the
// value cannot be decoded. It returns m.
func (d decoder) apply(m *message, rec *record.Record) *message {
	if key, decoded := d.Key(rec); decoded {
		m.Key, m.key, m.keyDecoded = shown(key, maxPreview), string(key), true
	}
	v := d.Value(rec)
	m.Schema = v.Registered
	if m.Schema != nil {
		own := slices.IndexFunc(m.Schema.Uses, func(use subject.VersionName) bool { return use.Name.Subject == d.name+"-value" })
		m.SchemaVersion = m.Schema.Uses[max(own, 0)]
	}
	if v.Format == "" {
		return m
	}
	if v.Err != nil {
		m.Misfit = "The value does not match the " + strings.TrimSuffix(v.Format, " Schema") +
			" schema: " + shown([]byte(v.Err.Error()), maxPreview)
		return m
	}
	m.Preview = preview(v.JSON)
	if m.As != "" { // the whole value is shown
		m.decode(v.JSON)
		m.As, m.hex = v.Format, hex.EncodeToString(rec.Value)
	}
	return m
}

// putSchema sets the schema of a topic or queue. An empty schema text removes the schema.
func putSchema(q *request) (*view, error) {
	name := q.FormValue("name")
	if _, found := q.logs().Lookup(name); !found {
		return nil, missing("topic or queue", name)
	}
	back := []string{"name", name}
	d := schema.Definition{Type: q.FormValue("type"), Text: q.FormValue("schema"), Message: strings.TrimSpace(q.FormValue("message"))}
	if strings.TrimSpace(d.Text) == "" {
		attached, err := q.ops.Parameters(schema.Component)
		if slices.ContainsFunc(attached, func(p ops.Parameter) bool { return p.Name == name }) {
			err = q.ops.DeleteParameter(q.Context(), schema.Component, name)
		}
		if err != nil {
			return nil, err
		}
		return q.done("messages", back, "%s has no schema now.", name)
	}
	value, _ := json.Marshal(d) // marshaling strings cannot fail
	s, err := schema.Parse(value, parameter.MaxValueLen)
	if err != nil {
		return nil, wrong("%w", err)
	}
	if _, err := q.ops.PutParameter(q.Context(), ops.Parameter{Component: schema.Component, Name: name, Value: value}); err != nil {
		return nil, err
	}
	return q.done("messages", back, "The values of %s are read as %s.", name, s.Format)
}
