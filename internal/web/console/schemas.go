package console

import (
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

func schemaKey(vhost, name string) metadata.ParameterKey {
	return metadata.ParameterKey{Component: schema.Component, Tenant: vhost, Name: name}
}

// schemaOf returns the schema of a topic or queue, nil if it has none.
func (c *console) schemaOf(vhost, name string) *schema.Schema {
	return c.node.Searches().Schemas.Attached(c.node.Broker(), vhost, name)
}

// decoder applies schemas to the records of one topic or queue.
type decoder struct {
	*inspect.Decoder
	name string
}

func (c *console) decoder(q *queues.Queue) decoder {
	return decoder{c.node.Searches().Schemas.Decoder(c.node.Broker(), q), q.Name()}
}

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
	if m.Schema = v.Registered; m.Schema != nil {
		own := slices.IndexFunc(m.Schema.Uses, func(use subject.VersionName) bool { return use.Name.Subject == d.name+"-value" })
		m.SchemaVersion = m.Schema.Uses[max(own, 0)]
	}
	if v.Format == "" {
		return m
	}
	if v.Err != nil {
		m.Misfit = "The value does not match the " + strings.TrimSuffix(v.Format, " Schema") + " schema: " + shown([]byte(v.Err.Error()), maxPreview)
		return m
	}
	if m.Preview = preview(v.JSON); m.As != "" { // the whole value is shown
		m.decode(v.JSON)
		m.As, m.hex = v.Format, hex.EncodeToString(rec.Value)
	}
	return m
}

// putSchema sets the schema of a topic or queue. An empty schema text removes the schema.
func putSchema(q *request) (*view, error) {
	name := q.FormValue("name")
	if q.b.Metadata.TopicOf(q.vhost, name) == nil {
		return nil, missing("topic or queue", name)
	}
	key, back := schemaKey(q.vhost, name), []string{"name", name}
	d := schema.Definition{Type: q.FormValue("type"), Text: q.FormValue("schema"), Message: strings.TrimSpace(q.FormValue("message"))}
	if strings.TrimSpace(d.Text) == "" {
		if q.b.Metadata.Parameter(key) != nil {
			if err := q.ops.DeleteParameter(q.Context(), key.Component, name); err != nil {
				return nil, err
			}
		}
		return q.done("messages", back, "%s has no schema now.", name)
	}
	value, _ := json.Marshal(d) // marshaling strings cannot fail
	s, err := schema.Parse(value, parameter.MaxValueLen)
	if err != nil {
		return nil, wrong("%w", err)
	}
	if _, err := q.ops.PutParameter(q.Context(), ops.Parameter{Component: key.Component, Name: name, Value: value}); err != nil {
		return nil, err
	}
	return q.done("messages", back, "The values of %s are read as %s.", name, s.Format)
}
