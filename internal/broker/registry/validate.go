package registry

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// ValidateBatch implements shard.SchemaValidator.
func (r *Registry) ValidateBatch(t *shard.Topic, batch []byte) error {
	// Serializers name subjects after the topic's Kafka name.
	key := validator{
		tenant:  r.Tenant(t.Tenant),
		topic:   cmp.Or(t.Spelled, t).Name,
		context: t.Validation.Context,
		payload: t.Validation.Payload,
	}
	value := key
	key.part, key.header, key.strategy = "key", schema.KeyIDHeader, t.Validation.Key
	value.part, value.header, value.strategy = "value", schema.ValueIDHeader, t.Validation.Value
	index := int32(-1)
	return record.Records(batch, func(rec record.Record) error {
		var refusal *shard.SchemaError
		index++
		if key.strategy != "" && rec.Key != nil {
			refusal = key.check(rec.Key, &rec.Headers)
		}
		if refusal == nil && value.strategy != "" && rec.Value != nil {
			refusal = value.check(rec.Value, &rec.Headers)
		}
		if refusal == nil {
			return nil
		}
		refusal.Index = index
		return refusal
	})
}

// validator checks the keys, or the values, of one batch.
type validator struct {
	tenant         Tenant
	topic, context string
	part, header   string
	strategy       topic.SubjectStrategy
	payload        bool

	// The schema that the previous record named. Most batches have only one.
	ref      schema.Ref
	schema   *subject.Schema
	compiled *schema.Compiled // nil unless the settings need it
	// inSubject is set once the schema was found in the subject for the record type recordName.
	inSubject  bool
	recordName string
}

// check returns why a key or value is invalid, or nil.
func (v *validator) check(data []byte, headers *record.Headers) *shard.SchemaError {
	var header []byte
	if headers.Len() > 0 {
		header, _ = headers.Get(v.header)
	}
	ref, payload, found := schema.CutRef(header, data)
	if !found && header != nil {
		return v.refuse(false, "has no schema id: %s must be the byte 0x01 followed by the 16 bytes of the schema's GUID", v.header)
	}
	if !found {
		return v.refuse(false, "has no schema id: write it with a schema registry serializer")
	}
	if v.schema == nil || ref != v.ref {
		if refusal := v.load(ref); refusal != nil {
			return refusal
		}
	}
	if v.strategy != topic.TopicNameStrategy {
		name, err := v.compiled.RecordName(payload)
		if err != nil {
			return v.refuse(false, "has no record name in %s: %v", ref, err)
		}
		v.inSubject, v.recordName = v.inSubject && name == v.recordName, name
	}
	if !v.inSubject {
		if refusal := v.checkSubject(); refusal != nil {
			return refusal
		}
	}
	if v.payload {
		if err := v.compiled.Validate(payload); err != nil {
			return v.refuse(false, "does not match %s: %v", ref, err)
		}
	}
	return nil
}

// load makes ref the validator's current schema.
func (v *validator) load(ref schema.Ref) *shard.SchemaError {
	v.ref, v.inSubject = ref, false
	context := v.context
	if v.strategy == topic.TopicNameStrategy {
		context = v.subject().Context // an alias may lead to another context
	}
	v.schema = Find(v.tenant.Local(), ref, context)
	if v.schema == nil {
		if context != "" {
			return v.refuse(true, "names %s, which is not registered in the context '.%s'", ref, context)
		}
		return v.refuse(true, "names %s, which is not registered", ref)
	}
	if v.payload || v.strategy != topic.TopicNameStrategy {
		var err error
		if v.compiled, err = v.tenant.Compiled(v.schema); err != nil {
			return v.refuse(false, "names %s, which cannot be used: %v", ref, err)
		}
	}
	return nil
}

// subject returns the subject that the strategy names.
func (v *validator) subject() subject.Name {
	name := subject.Name{Context: v.context, Subject: v.recordName}
	switch v.strategy {
	case topic.TopicNameStrategy:
		name.Subject = v.topic + "-" + v.part
	case topic.TopicRecordNameStrategy:
		name.Subject = v.topic + "-" + v.recordName
	case topic.RecordNameStrategy:
	}
	return v.tenant.Resolve(name)
}

// checkSubject checks that the current schema is a version of its subject.
func (v *validator) checkSubject() *shard.SchemaError {
	name := v.subject()
	v.inSubject = v.tenant.Local().InSubject(v.schema, name)
	if !v.inSubject {
		return v.refuse(true, "names %s, which is not a version of the subject '%s'", v.ref, name)
	}
	return nil
}

func (v *validator) refuse(unregistered bool, format string, args ...any) *shard.SchemaError {
	return &shard.SchemaError{Reason: "the " + v.part + " " + fmt.Sprintf(format, args...), Unregistered: unregistered}
}

// ContextOf returns the context of the ids in a topic's records. The topic may be nil.
func ContextOf(t *shard.Topic) string {
	if t == nil || t.Validation == nil {
		return ""
	}
	return t.Validation.Context
}

// Find returns the schema that a record names, or nil. A numeric id is looked up in the given
// context. A GUID is looked up there first, and then in all contexts.
func Find(view *subject.Registry, ref schema.Ref, context string) *subject.Schema {
	if !ref.HasGUID {
		return view.Schema(subject.SchemaID{Context: context, ID: ref.ID})
	}
	ids := view.IDs(ref.GUID)
	if len(ids) == 0 {
		return nil
	}
	return view.Schema(ids[max(0, slices.IndexFunc(ids, func(id subject.SchemaID) bool { return id.Context == context }))])
}

// SchemaOfRecord returns the schema that a record of a topic names; see schema.CutRef and
// ContextOf. Unlike Find, it also finds a schema that another node has just registered.
// Tenant.Compiled turns the result into a decoder. Error: ErrUnknownSchema.
func (t Tenant) SchemaOfRecord(of *shard.Topic, ref schema.Ref) (*subject.Schema, error) {
	return Read(t, func(view *subject.Registry) (*subject.Schema, error) {
		if s := Find(view, ref, ContextOf(of)); s != nil {
			return s, nil
		}
		return nil, fmt.Errorf("%w: %s", subject.ErrUnknownSchema, ref)
	})
}
