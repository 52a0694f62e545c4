package schemas

import (
	"cmp"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// TopicSchemas says which schemas the records of a topic or queue have.
type TopicSchemas struct {
	// Key and Value are the subjects TOPIC-key and TOPIC-value, or "" if they have no version.
	Key, Value string
	// Attached is the schema for values without an id, or nil.
	Attached *schema.Schema
}

// OfTopic returns the schemas of a topic or queue that this node knows. It needs the right to consume from it.
func (o *Operator) OfTopic(name string) (TopicSchemas, error) {
	if err := o.Authorize(access.Consume, access.Topic, name); err != nil {
		return TopicSchemas{}, err
	}
	return o.encoder(name, o.registry.Local()).TopicSchemas, nil
}

// Encoder encodes JSON texts for the records of one topic or queue.
type Encoder struct {
	TopicSchemas
	operator *Operator
	topic    *shard.Topic
	// name is the topic's name in the names of subjects.
	name string
}

// Encoder returns an Encoder with the current schemas of a topic or queue. It needs the right to produce to it.
func (o *Operator) Encoder(name string) (*Encoder, error) {
	if err := o.Authorize(access.Produce, access.Topic, name); err != nil {
		return nil, err
	}
	snapshot, err := o.registry.Current()
	if err != nil {
		return nil, err
	}
	return o.encoder(name, snapshot), nil
}

func (o *Operator) encoder(name string, snapshot *subject.Registry) *Encoder {
	e := &Encoder{operator: o, topic: o.broker.Metadata.TopicOf(o.Tenant, name), name: name}
	if e.topic != nil && e.topic.Spelled != nil {
		e.name = e.topic.Spelled.Name
	}
	live := func(name string) string {
		if snapshot.Subject(o.registry.Resolve(subject.Name{Context: registry.ContextOf(e.topic), Subject: name})).Live() {
			return name
		}
		return ""
	}
	e.TopicSchemas = TopicSchemas{
		live(e.name + "-key"),
		live(e.name + "-value"),
		o.Node().Searches().Schemas.Attached(o.broker, o.Tenant, name),
	}
	return e
}

// EncodeKey frames a key with the latest schema of TOPIC-key. It needs the right to read the registry.
func (e *Encoder) EncodeKey(text []byte) ([]byte, error) { return e.encode("key", e.name+"-key", text) }

// EncodeValue frames a value with the schema that has the given id, or is a subject's latest. The default is the
// subject TOPIC-value. It needs the right to read the registry.
func (e *Encoder) EncodeValue(idOrSubject string, text []byte) ([]byte, error) {
	return e.encode("value", cmp.Or(idOrSubject, e.name+"-value"), text)
}

func (e *Encoder) encode(part, idOrSubject string, text []byte) (framed []byte, err error) {
	if err := e.operator.authorize(registry.RightRead, subject.Name{}); err != nil {
		return nil, err
	}
	tenant, topicContext := e.operator.registry, registry.ContextOf(e.topic)
	var v registry.Version
	if id, notNumber := strconv.ParseInt(idOrSubject, 10, 32); notNumber == nil {
		v.Schema, err = tenant.SchemaOfRecord(e.topic, schema.Ref{ID: int32(id)})
	} else {
		v, err = tenant.Version(tenant.Resolve(subject.ParseName(idOrSubject, topicContext)), subject.Latest, false)
	}
	if err != nil {
		return nil, classify(err)
	}
	if v.Schema.Context != topicContext {
		return nil, ops.Errorf(ops.Invalid, "the subject %s is in another context, which a record's id cannot name: register the schema in the topic's context", v.Subject)
	}
	compiled, err := tenant.Compiled(v.Schema)
	if err != nil {
		return nil, err
	}
	payload, err := compiled.Encode(text)
	if err != nil {
		return nil, ops.Errorf(ops.Invalid, "the %s does not match schema %d: %w", part, v.Schema.ID, err)
	}
	return append(schema.AppendID(nil, v.Schema.ID), payload...), nil
}
