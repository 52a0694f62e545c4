package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// entryIDReadBytes is the size of a read that looks for the entry ids of a queue's messages.
const entryIDReadBytes = 64 << 10

// errReplicaGone interrupts a queue's task, which is about to be closed because its home shard has left the node.
// Reading from the shard's leader instead would block in a call that the task's context cannot cancel.
var errReplicaGone = errors.New("the queue's replica has left this node")

// evidence is the part of a task's position with which it notices a rollback (ADR 76).
type evidence struct {
	// accepted is the value of spec.Accepted with which the connector has last worked.
	accepted uint64
	// legacy has the ends that the inputs had when the task began to keep evidence.
	legacy []legacyEnd
}

// legacyEnd is the offset below which an earlier release may have delivered a partition's records.
type legacyEnd struct {
	partitionKey
	offset int64
}

func evidenceFields(f *codec.Fields, e *evidence) {
	codec.Uint(f, &e.accepted)
	codec.List(f, &e.legacy, math.MaxInt32, func(f *codec.Fields, end *legacyEnd) {
		codec.Uint(f, &end.Topic)
		codec.Int(f, &end.Number)
		codec.Int(f, &end.offset)
	})
}

// openEvidence adds evidence to a position that has none. A connector that has run before keeps its inputs'
// present ends. They are committed in the records' shard and after them, so no rollback separates the two.
func (t *task) openEvidence() {
	if t.position.evidence == nil {
		e := new(evidence)
		if hasRun := len(t.env.Position()) > 0; hasRun {
			for _, in := range t.inputs {
				e.legacy = append(e.legacy, legacyEnd{in.key, int64(in.log.HighWatermark())})
			}
			if t.queue != nil {
				bounds, _ := t.queue.Partition().LastBounds()
				e.legacy = append(e.legacy, legacyEnd{t.queueKey(), int64(bounds.High)})
			}
		}
		t.position.evidence = e
	}
	t.legacy = t.position.evidence.legacy
	t.acceptsRollback = t.spec.Accepted != 0 && t.spec.Accepted != t.position.evidence.accepted
}

func (t *task) queueKey() partitionKey {
	return partitionKey{t.queue.Topic().ID, t.queue.Partition().Number()}
}

// legacyEnd returns the offset below which a partition's records are plugin.SinkRecord.Legacy.
func (t *task) legacyEnd(key partitionKey) int64 {
	if i := slices.IndexFunc(t.legacy, func(end legacyEnd) bool { return end.partitionKey == key }); i >= 0 {
		return t.legacy[i].offset
	}
	return 0
}

// AcceptRollback resumes a connector, and lets each task continue once although its outside system and the
// cluster no longer have the same history. Errors: ErrChanged.
func (s *Service) AcceptRollback(ctx context.Context, c *Connector) error {
	_, err := s.update(ctx, c, func(c *Connector, next *jobstate.Update) error {
		c.spec.Accepted, c.spec.Stopped, next.Paused = c.job.Revision, false, false
		return nil
	})
	return err
}

func (r *run) AcceptsRollback() bool { return r.task.acceptsRollback && !r.hasWorked }

// addEntryIDs completes a queue's messages with their entry ids, which deliveries lack.
func (q *queueRun) addEntryIDs(ctx context.Context, messages []*plugin.SinkRecord) error {
	legacyEnd, missing := q.task.legacyEnd(q.task.queueKey()), map[record.Offset]*plugin.SinkRecord{}
	var end record.Offset
	for _, m := range messages {
		m.Legacy = int64(m.Raw.Offset) < legacyEnd
		if !m.Legacy {
			missing[m.Raw.Offset], end = m, max(end, m.Raw.Offset+1)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	log, err := q.queueLog(ctx, end)
	var result shard.Result
	for i := 0; i < len(messages) && err == nil; i++ {
		if offset := messages[i].Raw.Offset; missing[offset] != nil && offset >= log.LogStartOffset() { // otherwise it was purged
			_, err = log.Entries(&result, offset, end, entryIDReadBytes, func(id record.EntryID, r *record.Record) error {
				if m := missing[r.Offset]; m != nil {
					m.EntryID = id
					delete(missing, r.Offset)
				}
				return nil
			})
			result.Release()
		}
	}
	if err != nil {
		return q.interrupted(fmt.Errorf("reading the ids of its messages: %w", err))
	}
	return nil
}

// queueLog returns the queue's log once it reaches an offset. This node may only follow the queue's shard.
func (q *queueRun) queueLog(ctx context.Context, end record.Offset) (*shard.Log, error) {
	partition, node := q.task.queue.Partition(), q.task.service.broker
	if node.Remote(partition.Shard()) {
		return nil, errReplicaGone
	}
	log, err := partition.Log()
	if err != nil || log.LastStable() >= end {
		return log, err
	}
	refusal, err := call(ctx, q.run, func(done func(error)) { node.ReadBarrier(partition.Shard(), done) })
	err = cmp.Or(err, refusal)
	if err == nil && node.Remote(partition.Shard()) {
		return nil, errReplicaGone
	}
	return log, err
}
