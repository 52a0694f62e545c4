package inspect

import (
	"fmt"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/parameter"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// FormatNames holds the display names of the registry's formats. It is read only.
var FormatNames = map[schema.Format]string{schema.Avro: "Avro", schema.Protobuf: "Protobuf", schema.JSON: "JSON Schema"}

// Schemas caches the compiled schemas that are attached to topics and queues. The key is the stored
// text, so a change needs no invalidation. The zero value is ready, and safe for concurrent use.
type Schemas struct {
	mu       sync.Mutex
	compiled map[string]*schema.Schema
}

// Attached returns the schema that is attached to a topic or queue, nil if it has none.
func (c *Schemas) Attached(b *broker.Broker, tenant, name string) *schema.Schema {
	value := b.Metadata.Parameter(metadata.ParameterKey{Component: schema.Component, Tenant: tenant, Name: name})
	if value == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s, known := c.compiled[string(value)]
	if !known {
		if c.compiled == nil || len(c.compiled) >= maxSchemas {
			c.compiled = map[string]*schema.Schema{}
		}
		s, _ = schema.Parse(value, parameter.MaxValueLen) // the schema was validated when it was stored
		c.compiled[string(value)] = s
	}
	return s
}

// Decoder applies schemas to the records of one topic or queue. It is not safe for concurrent use.
type Decoder struct {
	broker       *broker.Broker
	schemas      *Schemas
	queue        *queues.Queue
	tenant, name string
	attached     *schema.Schema
	inflater     inflater
	tally        tally
}

// Decoder returns a decoder that uses the schema which is attached at the time of the call.
func (c *Schemas) Decoder(b *broker.Broker, q *queues.Queue) *Decoder {
	return &Decoder{
		broker: b, schemas: c, queue: q, tenant: q.Tenant(), name: q.Name(), attached: c.Attached(b, q.Tenant(), q.Name()),
		inflater: inflater{limit: maxInflatedValue},
	}
}

// Decoded is the result of decoding a record's value.
type Decoded struct {
	// Format is "" if the value has no schema.
	Format string
	// Registered is nil unless the schema is from the registry.
	Registered *subject.Schema
	// JSON is valid if there is a Format and no Err.
	JSON []byte
	Err  error
}

// Value decodes a record's value with the registered schema that it names. If there is none, or
// that fails, it tries the schema that is attached to the topic or queue.
func (d *Decoder) Value(rec *record.Record) (v Decoded) {
	v.Registered, v.JSON, v.Err = d.decodeByID(rec, schema.ValueIDHeader, rec.Value)
	if v.Registered != nil {
		v.Format = FormatNames[schema.Format(v.Registered.Format)]
		if v.Err == nil {
			return v
		}
	}
	if s := d.attachedFor(rec); s != nil {
		if text, err := s.JSON(rec.Value); err == nil || v.Registered == nil {
			return Decoded{Format: s.Format, JSON: text, Err: err}
		}
	}
	return v
}

// Key returns a record's key as JSON if it matches a registered schema, and otherwise unchanged.
func (d *Decoder) Key(rec *record.Record) (key []byte, decoded bool) {
	if s, text, err := d.decodeByID(rec, schema.KeyIDHeader, rec.Key); s != nil && err == nil {
		return text, true
	}
	return rec.Key, false
}

// decode sets dst, which may be rec, to the record with its key and value in JSON, as far as they have schemas.
func (d *Decoder) decode(dst, rec *record.Record) (failed bool) {
	*dst = *rec
	dst.Key, _ = d.Key(rec)
	v := d.Value(rec)
	if v.Format != "" && v.Err == nil {
		dst.Value = v.JSON
	}
	return v.Err != nil
}

// decodeInflated is decode after the value has been decompressed, if its producer has compressed it. The result is
// valid until the next call. cut is set if the value is incomplete, and is therefore not decoded.
func (d *Decoder) decodeInflated(dst, rec *record.Record) (cut, failed bool) {
	*dst = *rec
	value, cut, ok := d.inflater.inflate(rec)
	if ok {
		dst.Value = value
	}
	if ok && cut {
		dst.Key, _ = d.Key(rec)
		return true, false
	}
	return false, d.decode(dst, dst)
}

// attachedFor returns the attached schema for a record's value, or nil. If a dead letter's current queue
// has no schema, that of its original queue is used.
func (d *Decoder) attachedFor(rec *record.Record) *schema.Schema {
	if rec.Value == nil {
		return nil
	}
	if d.attached != nil {
		return d.attached
	}
	if history, err := deadletter.Deaths(rec); err == nil && len(history) > 0 {
		return d.schemas.Attached(d.broker, d.tenant, history[len(history)-1].Queue)
	}
	return nil
}

// decodeByID decodes a key or value with the registered schema that it names. The schema is nil
// if it names none that this node knows.
func (d *Decoder) decodeByID(rec *record.Record, headerName string, data []byte) (*subject.Schema, []byte, error) {
	if data == nil {
		return nil, nil, nil
	}
	header, _ := rec.Headers.Get(headerName)
	ref, payload, found := schema.CutRef(header, data)
	if !found {
		return nil, nil, nil
	}
	tenant, context := d.broker.Registry.Tenant(d.tenant), registry.ContextOf(d.broker.Metadata.TopicOf(d.tenant, d.name))
	s := registry.Find(tenant.Local(), ref, context)
	if s == nil {
		return nil, nil, nil
	}
	if !ref.HasGUID && context == "" {
		usual := subject.Name{Subject: d.name + "-value"}
		if headerName == schema.KeyIDHeader {
			usual.Subject = d.name + "-key"
		}
		if other, err := tenant.SchemaByID(ref.ID, usual); err == nil && other.GUID != s.GUID {
			return s, nil, fmt.Errorf("id %d names different schemas in the default context and in .%s", ref.ID, other.Context)
		}
	}
	compiled, err := tenant.Compiled(s)
	if err != nil {
		return s, nil, err
	}
	text, err := compiled.Decode(payload)
	return s, text, err
}
