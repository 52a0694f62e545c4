package kafka

import (
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

var (
	validateValues   = metadata.Config{Name: "confluent.value.schema.validation", Value: "true"}
	validatePayloads = metadata.Config{Name: "polylog.schema.validation", Value: "payload"}
)

// registerNote registers an Avro record of one string, with the given name, under a subject.
func (r *rig) registerNote(subjectName, recordName string) *subject.Schema {
	r.t.Helper()
	text := `{"type":"record","name":"` + recordName + `","fields":[{"name":"text","type":"string"}]}`
	v, err := r.broker.Registry.Tenant("").Register(r.t.Context(), subject.Name{Subject: subjectName}, registry.Request{Text: text})
	if err != nil {
		r.t.Fatal(err)
	}
	return v.Schema
}

func TestProduceValidatesSchemas(t *testing.T) {
	r := newRig(t)
	strategy := func(s topic.SubjectStrategy) metadata.Config {
		return metadata.Config{Name: "confluent.value.subject.name.strategy", Value: string(s)}
	}
	r.topic("plain", 1)
	r.topic("ids", 1, validateValues)
	r.topic("payloads", 1, validateValues, validatePayloads)
	r.topic("keys", 1, metadata.Config{Name: "confluent.key.schema.validation", Value: "true"})
	r.topic("records", 1, validateValues, strategy(topic.RecordNameStrategy))
	r.topic("both", 1, validateValues, strategy(topic.TopicRecordNameStrategy))
	note, other := r.registerNote("ids-value", "shop.Note"), r.registerNote("other-value", "shop.Other")
	for _, name := range []string{"payloads-value", "keys-key", "shop.Note", "both-shop.Note"} {
		r.registerNote(name, "shop.Note")
	}
	value := func(id int32, payload string) record.Record {
		return record.Record{Value: append(schema.AppendID(nil, id), payload...)}
	}
	valid, truncated, foreign := value(note.ID, "\x02a"), value(note.ID, "\x08a"), value(other.ID, "\x02a")
	byGUID := record.Record{Value: []byte("\x02a")}
	byGUID.Headers.Add(schema.ValueIDHeader, append([]byte{1}, note.GUID[:]...))
	for _, c := range []struct {
		topic   string
		last    record.Record
		refusal string
	}{
		{"plain", record.Record{Value: []byte("text")}, ""},
		{"ids", truncated, ""},
		{"ids", byGUID, ""},
		{"ids", record.Record{Key: []byte("tombstone")}, ""},
		{"ids", record.Record{Value: []byte{}}, "the value has no schema id"},
		{"ids", value(99, ""), "schema 99, which is not registered"},
		{"ids", foreign, "not a version of the subject 'ids-value'"},
		{"payloads", byGUID, ""},
		{"payloads", truncated, "does not match schema 1"},
		{"keys", record.Record{Key: valid.Value, Value: []byte("text")}, ""},
		{"keys", record.Record{Key: []byte("text")}, "the key has no schema id"},
		{"records", valid, ""},
		{"records", foreign, "the subject 'shop.Other'"},
		{"both", valid, ""},
		{"both", foreign, "the subject 'both-shop.Other'"},
	} {
		for _, codec := range []record.Codec{record.None, record.Zstd} {
			var b record.Builder
			b.Reset(record.Template(codec))
			b.Add(valid)
			b.Add(c.last)
			batch, err := b.AppendTo(nil)
			if err != nil {
				t.Fatal(err)
			}
			switch got := r.produce(9, c.topic, [16]byte{}, batch)[0]; {
			case c.refusal == "" && got.ErrorCode == errNone:
			case c.refusal == "" || got.ErrorCode != errInvalidRecord || len(got.ErrorRecords) != 1:
				t.Errorf("%s, %q: %+v, want the refusal %q", c.topic, c.last.Value, got, c.refusal)
			case got.ErrorRecords[0].RelativeOffset != 1 || !strings.Contains(*got.ErrorRecords[0].ErrorMessage, c.refusal):
				t.Errorf("%s: record %d: %s; want record 1: %s", c.topic, got.ErrorRecords[0].RelativeOffset, *got.ErrorMessage, c.refusal)
			}
		}
	}
}

// BenchmarkProduceWithValidation sends batches of 16 KiB, the Java client's default, with five
// requests in flight. The store is in memory, and the client does no work.
func BenchmarkProduceWithValidation(b *testing.B) {
	for _, c := range []struct {
		name   string
		config []metadata.Config
	}{{"off", nil}, {"id", []metadata.Config{validateValues}}, {"payload", []metadata.Config{validateValues, validatePayloads}}} {
		b.Run(c.name, func(b *testing.B) {
			const records = 150
			r := newRig(b)
			r.topic("t", 1, c.config...)
			value := string(schema.AppendID(nil, r.registerNote("t-value", "Note").ID)) + "\xba\x01" + strings.Repeat("x", 93)
			batch := batchOf(b, record.Template(record.None), now(), slices.Repeat([]string{value}, records)...)
			if got := r.produce(9, "t", [16]byte{}, batch)[0]; got.ErrorCode != errNone {
				b.Fatalf("%+v", got)
			}
			frame, buf, inFlight := frameOf(produceRequest(9, "t", [16]byte{}, batch), 1), make([]byte, 1<<16), 0
			b.SetBytes(int64(len(batch)))
			b.ReportAllocs()
			for b.Loop() {
				r.client.write(frame)
				inFlight++
				if inFlight == 5 {
					r.skip(buf)
					inFlight--
				}
			}
			for range inFlight {
				r.skip(buf)
			}
		})
	}
}
