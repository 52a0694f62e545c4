package sqlcases

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
)

// run is one case on its backend.
type run struct {
	*testCase
	backend Backend
	sources []Source
	// schemaIDs maps a subject to the id of the schema with which inputs are written.
	schemaIDs map[string]int32
	// got holds the records that queries have written to the watched topics.
	got map[string][]Record
}

// check runs a case, and returns why it fails.
func check(c *testCase, newBackend func() (Backend, error)) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	backend, err := newBackend()
	if err != nil {
		return err
	}
	defer backend.Close()
	r := run{testCase: c, backend: backend, schemaIDs: map[string]int32{}, got: map[string][]Record{}}
	if err := r.createTopics(); err != nil {
		return fmt.Errorf("creating the topics: %w", err)
	}
	properties := map[string]string{"auto.offset.reset": "earliest", "cache.max.bytes.buffering": "0", "polylog.idle.ms": "0"}
	for name, value := range c.Properties {
		properties[name] = fmt.Sprint(value)
	}
	if err := backend.Execute(c.Statements, properties); err != nil {
		return r.judgeRefusal(err)
	}
	if r.sources, err = backend.Describe(); err != nil {
		return err
	}
	if err := r.feed(); err != nil {
		return err
	}
	if c.ExpectedException != nil {
		return nil
	}
	return cmp.Or(r.compareOutputs(), r.compareSources())
}

// syntaxMessage matches the expected messages that report a syntax error.
var syntaxMessage = regexp.MustCompile(`(?i)syntax error|^line \d|mismatched|extraneous|no viable`)

// judgeRefusal returns nil if the case expects an error of this kind.
func (r *run) judgeRefusal(err error) error {
	want := r.ExpectedException
	switch {
	case want == nil || strings.Contains(err.Error(), "not implemented"):
		return fmt.Errorf("refused: %w", err)
	case errors.Is(err, ErrSyntax) && !strings.HasSuffix(want.Type, "ParseFailedException") && !syntaxMessage.MatchString(want.Message):
		return fmt.Errorf("refused for its syntax, not as expected (%s): %w", want.Message, err)
	}
	return nil
}

var (
	topicProperty = regexp.MustCompile(`(?i)kafka_topic\s*=\s*'([^']+)'`)
	createsTopic  = regexp.MustCompile(`(?i)\bAS\s+SELECT\b|\bpartitions\s*=`)
)

// createTopics creates the listed topics with their schemas, and those that statements declare
// a stream or table on.
func (r *run) createTopics() error {
	topics, created := slices.Clone(r.Topics), map[string]bool{}
	for _, statement := range r.Statements {
		if m := topicProperty.FindStringSubmatch(statement); m != nil && createsTopic.MatchString(statement) {
			topics = append(topics, caseTopic{Name: m[1], Partitions: -1})
		} else if m != nil {
			topics = append(topics, caseTopic{Name: m[1]})
		}
	}
	for _, t := range topics {
		if !created[t.Name] && t.Partitions >= 0 {
			if err := r.backend.CreateTopic(t.Name, max(t.Partitions, 1)); err != nil {
				return err
			}
		}
		created[t.Name] = true
	}
	// The schemas that have an id go first, so that no other schema takes that id.
	return cmp.Or(r.registerSchemas(true), r.registerSchemas(false))
}

func (r *run) registerSchemas(withID bool) (err error) {
	for _, t := range r.Topics {
		if src, ok := schemaSource(t.KeyFormat, t.KeySchema, t.KeySchemaReferences); ok && withID == (t.KeySchemaID != 0) {
			if r.schemaIDs[t.Name+"-key"], err = r.backend.RegisterSchema(t.Name+"-key", t.KeySchemaID, src); err != nil {
				return err
			}
		}
		if src, ok := schemaSource(t.ValueFormat, t.ValueSchema, t.ValueSchemaReferences); ok && withID == (t.ValueSchemaID != 0) {
			if r.schemaIDs[t.Name+"-value"], err = r.backend.RegisterSchema(t.Name+"-value", t.ValueSchemaID, src); err != nil {
				return err
			}
		}
	}
	return nil
}

// sourceOn returns a stream or table on a topic: the one with the most columns.
func (r *run) sourceOn(topic string) (best *Source, err error) {
	width := func(s *Source) int { return len(s.Key.Columns) + len(s.Value.Columns) }
	for i := range r.sources {
		if s := &r.sources[i]; s.Topic == topic && (best == nil || width(s) > width(best)) {
			best = s
		}
	}
	if best == nil {
		return nil, fmt.Errorf("no stream or table has the topic %q", topic)
	}
	return best, nil
}

// watched returns the topics that the case has outputs for. If it has none, all must stay empty.
func (r *run) watched() (topics []string) {
	for _, o := range r.Outputs {
		topics = append(topics, o.Topic)
	}
	if len(topics) == 0 {
		for _, s := range r.sources {
			topics = append(topics, s.Topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// feed produces the inputs one by one, and collects the outputs. If the case expects an error,
// feed fails unless a query does.
func (r *run) feed() error {
	for i := -1; i < len(r.Inputs); i++ { // the first round collects what INSERT has written
		var topic string
		var sent Record
		if i >= 0 {
			var err error
			topic = r.Inputs[i].Topic
			sent, err = r.encodeRecord(r.Inputs[i])
			if err == nil {
				err = r.backend.Produce(topic, sent)
			}
			if err != nil {
				return fmt.Errorf("input %d: %w", i+1, err)
			}
		}
		if err := r.backend.Flush(); err != nil {
			return r.judgeRefusal(err)
		}
		for _, name := range r.watched() {
			records, err := r.backend.Read(name)
			if err != nil {
				return err
			}
			own := slices.IndexFunc(records, func(got Record) bool { return bytes.Equal(got.Key, sent.Key) && bytes.Equal(got.Value, sent.Value) })
			if name == topic && own >= 0 {
				records = slices.Delete(slices.Clone(records), own, own+1)
			}
			r.got[name] = append(r.got[name], records...)
		}
	}
	if r.ExpectedException != nil {
		return fmt.Errorf("accepted, but a refusal is expected: %s", r.ExpectedException.Message)
	}
	return nil
}

func (r *run) encodeRecord(in caseRecord) (out Record, err error) {
	source, err := r.sourceOn(in.Topic)
	if err != nil {
		return out, err
	}
	if out.Key, err = r.encode(source.Key, in.Topic+"-key", in.Key); err != nil {
		return out, fmt.Errorf("encoding the key: %w", err)
	}
	if out.Value, err = r.encode(source.Value, in.Topic+"-value", in.Value); err != nil {
		return out, fmt.Errorf("encoding the value: %w", err)
	}
	if w := in.Window; w != nil && out.Key != nil {
		if strings.EqualFold(w.Type, "session") {
			out.Key = binary.BigEndian.AppendUint64(out.Key, uint64(w.End))
		}
		out.Key = binary.BigEndian.AppendUint64(out.Key, uint64(w.Start))
	}
	if in.Timestamp != nil {
		out.Timestamp = *in.Timestamp
	}
	if in.Headers != nil {
		out.Headers = *in.Headers
	}
	return out, nil
}
