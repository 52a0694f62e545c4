package console

import (
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// schemas caches compiled schemas by their stored text, so a change needs no invalidation.
type schemas struct {
	mu       sync.Mutex
	compiled map[string]*schema.Schema
}

func schemaKey(vhost, name string) metadata.ParameterKey {
	return metadata.ParameterKey{Component: schema.Component, Tenant: vhost, Name: name}
}

// schemaOf returns the schema of a topic or queue, nil if it has none.
func (c *console) schemaOf(vhost, name string) *schema.Schema {
	value := c.node.Broker().Metadata.Parameter(schemaKey(vhost, name))
	if value == nil {
		return nil
	}
	c.schemas.mu.Lock()
	defer c.schemas.mu.Unlock()
	s, known := c.schemas.compiled[string(value)]
	if !known {
		if c.schemas.compiled == nil || len(c.schemas.compiled) >= maxSchemas {
			c.schemas.compiled = map[string]*schema.Schema{}
		}
		s, _ = schema.Parse(value, parameter.MaxValueLen) // the schema was validated when it was stored
		c.schemas.compiled[string(value)] = s
	}
	return s
}

// decoder applies schemas to the records of one topic or queue.
type decoder struct {
	c           *console
	vhost, name string
}

func (c *console) decoder(q *queues.Queue) decoder { return decoder{c, q.Tenant(), q.Name()} }

// schemaFor returns the attached schema for a record's value, or nil. If a dead letter's current queue
// has no schema, that of its original queue is used.
func (d decoder) schemaFor(rec *record.Record) *schema.Schema {
	if rec.Value == nil {
		return nil
	}
	if s := d.c.schemaOf(d.vhost, d.name); s != nil {
		return s
	}
	if history, err := deadletter.Deaths(rec); err == nil && len(history) > 0 {
		return d.c.schemaOf(d.vhost, history[len(history)-1].Queue)
	}
	return nil
}

// decodedValue is the result of decoding a record's value.
type decodedValue struct {
	// format is "" if the value has no schema.
	format string
	// registered is nil unless the schema is from the registry.
	registered *subject.Schema
	json       []byte
	err        error
}

// value decodes a record's value with the registered schema that it names. If there is none, or
// that fails, it tries the schema that is attached to the topic or queue.
func (d decoder) value(rec *record.Record) (v decodedValue) {
	if v.registered, v.json, v.err = d.decodeByID(rec, schema.ValueIDHeader, rec.Value); v.registered != nil {
		if v.format = formatNames[schema.Format(v.registered.Format)]; v.err == nil {
			return v
		}
	}
	if s := d.schemaFor(rec); s != nil {
		if text, err := s.JSON(rec.Value); err == nil || v.registered == nil {
			return decodedValue{format: s.Format, json: text, err: err}
		}
	}
	return v
}

// key returns a record's key as JSON if it matches a registered schema, and otherwise unchanged.
func (d decoder) key(rec *record.Record) (key []byte, decoded bool) {
	if s, text, err := d.decodeByID(rec, schema.KeyIDHeader, rec.Key); s != nil && err == nil {
		return text, true
	}
	return rec.Key, false
}

// parseFilter returns a filter that sees decoded keys and values.
func (d decoder) parseFilter(text string) (inspect.Filter, error) {
	match, err := inspect.ParseFilter(text)
	if err != nil || strings.TrimSpace(text) == "" {
		return match, err
	}
	return func(rec *record.Record) bool {
		decoded := *rec
		decoded.Key, _ = d.key(rec)
		if v := d.value(rec); v.format != "" && v.err == nil {
			decoded.Value = v.json
		}
		return match(&decoded)
	}, nil
}

// apply replaces m's displayed key and value with their decoded forms, or sets m.Misfit if the
// value cannot be decoded. It returns m.
func (d decoder) apply(m *message, rec *record.Record) *message {
	if key, decoded := d.key(rec); decoded {
		m.Key, m.key, m.keyDecoded = shown(key, maxPreview), string(key), true
	}
	v := d.value(rec)
	if m.Schema = v.registered; m.Schema != nil {
		own := slices.IndexFunc(m.Schema.Uses, func(use subject.VersionName) bool { return use.Name.Subject == d.name+"-value" })
		m.SchemaVersion = m.Schema.Uses[max(own, 0)]
	}
	if v.format == "" {
		return m
	}
	if v.err != nil {
		m.Misfit = "The value does not match the " + strings.TrimSuffix(v.format, " Schema") + " schema: " + shown([]byte(v.err.Error()), maxPreview)
		return m
	}
	if m.Preview = preview(v.json); m.As != "" { // the whole value is shown
		m.decode(v.json)
		m.As, m.hex = v.format, hex.EncodeToString(rec.Value)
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
