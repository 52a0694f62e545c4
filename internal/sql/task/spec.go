package task

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// KindName is Job.Kind of a persistent query. Job.Name is the query's id.
const KindName = "sql"

// Query is a persistent query as a statement has created it.
type Query struct {
	Plan *plan.Plan `json:"plan"`
	// Statement is the text as the user wrote it, and Properties are those of the user's session.
	Statement  string            `json:"statement"`
	Properties map[string]string `json:"properties,omitempty"`
	// Types has the named types of the statement, as SQL. They may have been dropped since.
	Types map[string]string `json:"types,omitempty"`
	// Insert is set for INSERT INTO ... SELECT. Any other query was created with its sink.
	Insert bool `json:"insert,omitempty"`
	// KeySchemaID and ValueSchemaID are the ids under which the sink's schemas are registered, if
	// its formats need that.
	KeySchemaID   int32 `json:"keySchemaId,omitempty"`
	ValueSchemaID int32 `json:"valueSchemaId,omitempty"`
	// Feed is set for a captured table. Its connector reads it.
	Feed *feed.Declaration `json:"feed,omitempty"`
}

// Spec is Job.Spec of a persistent query. It names topics by id, so a query never reads or writes a
// topic that was created again under the same name.
type Spec struct {
	Query
	// Sources has the topic that each stage of the plan reads, or 0.
	Sources []record.TopicID `json:"sources"`
	Sink    record.TopicID   `json:"sink"`
	// DeadLetters is 0 if the query has no dead-letter topic.
	DeadLetters record.TopicID `json:"deadLetters,omitempty"`
	// SinkOwners has, for each partition that the sink had at first, the index of the tasks that are
	// in its shard, among those of a stage behind an exchange. A table is written only to those partitions.
	SinkOwners []int `json:"sinkOwners"`
	// SinkShards is the number of Kinesis shards that the sink had ever had when the query was defined. It
	// is 0 unless the sink was a Kinesis stream.
	SinkShards int32 `json:"sinkShards,omitempty"`
	// Recoveries has the number of recoveries of each shard that the query used when it was created, or when a
	// user last accepted its results. Shards without any are left out.
	Recoveries map[record.ShardID]uint32 `json:"recoveries,omitempty"`
	// Accepted has the losses that the query had when a user last accepted its results.
	Accepted Losses `json:"accepted,omitzero"`
}

// Decode reads Job.Spec. It refuses a plan of a later version.
func Decode(data []byte) (*Spec, error) {
	var stored struct {
		Spec
		Plan json.RawMessage `json:"plan"`
	}
	err := json.Unmarshal(data, &stored)
	if err != nil {
		return nil, fmt.Errorf("reading a stored query: %w", err)
	}
	s := &stored.Spec
	if s.Plan, err = plan.Decode(stored.Plan); err != nil {
		return nil, err
	}
	if s.Plan.Sink == nil || len(s.Sources) != len(s.Plan.Stages) || len(s.SinkOwners) == 0 {
		return nil, fmt.Errorf("the topics of the stored query %.80q do not fit its plan", s.Statement)
	}
	return s, nil
}

// Placement returns where the query of a table writes each key. t is its sink.
func (s *Spec) Placement(t *shard.Topic) *plan.Placement {
	sink := s.Plan.Sink
	p := &plan.Placement{
		Topic:       s.Sink,
		Partitions:  len(s.SinkOwners),
		KeyFormat:   sink.KeyFormat,
		KeyColumns:  sink.KeyColumns,
		KeySchemaID: s.KeySchemaID,
	}
	if s.SinkShards != 0 {
		for _, open := range t.Lineage().Open {
			last := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, open.Last.High), open.Last.Low)
			p.Ranges = append(p.Ranges, plan.HashRange{Last: last, Partition: int(open.Partition)})
		}
	}
	return p
}

// Rights returns the rights that the owner of a persistent query needs for as long as it runs: to
// read the sources, and to write the sink and the dead-letter topic. The default tenant is "".
func Rights(tenant string, p *plan.Plan) (rights []job.Right) {
	need := func(a access.Action, topic string) {
		rights = append(rights, job.Right{Action: a, Resource: access.Resource{Tenant: tenant, Type: access.Topic, Name: topic}})
	}
	for _, source := range p.Sources() {
		need(access.Consume, source.Topic)
	}
	need(access.Produce, p.Sink.Topic)
	if p.Settings.DeadLetterTopic != "" {
		need(access.Produce, p.Settings.DeadLetterTopic)
	}
	return rights
}

// IDOf returns the stage of the plan that a task of a query runs, and the task's index in that stage.
// For a task with a source, the index is the number of its only partition.
func IDOf(t *job.TaskDefinition) exec.TaskID {
	r := codec.NewReader(t.Spec)
	return exec.TaskID{Stage: int(r.Uvarint(math.MaxInt32)), Index: int(r.Uvarint(math.MaxInt32))}
}

func encodeID(id exec.TaskID) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(nil, uint(id.Stage)), uint(id.Index))
}

// CountersOf returns the committed counters of one task of a query.
func CountersOf(t *job.TaskStatus) (counters exec.Counters) {
	copy(counters[:], t.Counters)
	return counters
}

// NextOffset returns the first offset that a task with a source has not committed.
func NextOffset(definition *job.TaskDefinition, status *job.TaskStatus) record.Offset {
	if len(status.Offsets) == 0 {
		return definition.Sources[0].Start
	}
	return status.Offsets[0]
}
