package queues

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/schedule"
)

// Scheduled is a delayed record of a queue: it was published with a delay, or released under a
// retry policy.
type Scheduled struct {
	// At is the log time at which it can be delivered, in ms since the Unix
	// epoch.
	At       int64
	Offset   record.Offset
	Priority uint8
}

// Scheduled lists scheduled records that are due at or after the given time (ms), roughly in
// time order, up to the given limit. A node without a replica asks the leader. It fails with
// ErrUnknownQueue.
func (q *Queue) Scheduled(from int64, limit int, done func([]Scheduled, error)) {
	s := q.owner
	if s.shard.Remote() && !fault.On(fault.RemoteIsEmpty) {
		forwardList(q, reqScheduled, codec.AppendVarint(codec.AppendVarint(nil, from), limit), readScheduled, done)
		return
	}
	s.shard.Post(func() {
		if q.part.Deleted() {
			done(nil, route.ErrUnknownQueue)
			return
		}
		var list []Scheduled
		err := s.schedule.List(q.part.ID(), func(e schedule.Entry) bool {
			e.At -= s.shard.TimeOffset()
			if int64(e.At) >= from && len(list) < limit {
				list = append(list, Scheduled{int64(e.At), e.Offset, e.Priority})
			}
			return len(list) < limit
		})
		done(list, err)
	})
}

// CancelScheduled settles a scheduled record: it will never be delivered.
// ErrNotScheduled if it has been delivered already.
func (q *Queue) CancelScheduled(client shard.Client, x Scheduled, done func(error)) {
	q.changeSchedule(client, x, false, done)
}

// DeliverNow lets a scheduled record be delivered at once. ErrNotScheduled.
func (q *Queue) DeliverNow(client shard.Client, x Scheduled, done func(error)) {
	q.changeSchedule(client, x, true, done)
}

func (q *Queue) changeSchedule(client shard.Client, x Scheduled, now bool, done func(error)) {
	c := scheduleChange{now, schedule.Entry{At: record.LogTime(x.At), Partition: q.part.ID(), Offset: x.Offset, Priority: x.Priority}}
	q.owner.shard.Proposer(q.part.Shard()).Propose(client, shard.KindSchedule, c.appendTo(nil), func(_ any, err error) { done(err) })
}

// scheduleChange is the command that ends a scheduled record's wait early.
type scheduleChange struct {
	now   bool // true: deliver the record now; false: settle it
	entry schedule.Entry
}

// appendTo appends the logged form, drawn in docs/format/lease.md.
func (l *scheduleChange) appendTo(dst []byte) []byte {
	dst = codec.AppendVarint(codec.AppendBool(dst, l.now), l.entry.At)
	dst = codec.AppendUvarint(dst, l.entry.Partition)
	return append(codec.AppendVarint(dst, l.entry.Offset), l.entry.Priority)
}

func decodeScheduleChange(payload []byte) (scheduleChange, error) {
	r := codec.NewReader(payload)
	l := scheduleChange{r.Bool(), schedule.Entry{
		At: record.LogTime(r.Varint(math.MinInt64, math.MaxInt64)), Partition: record.PartitionID(r.Uvarint(math.MaxUint64)),
		Offset: record.Offset(r.Varint(math.MinInt64, math.MaxInt64)), Priority: r.Byte(),
	}}
	if err := r.Close(); err != nil {
		return l, fmt.Errorf("%w: a change of a schedule: %w", shard.ErrBody, err)
	}
	return l, nil
}

// applyScheduleChange applies a scheduleChange.
func (q *shardQueues) applyScheduleChange(e *replica.Entry, payload []byte, local *shard.Command) error {
	l, err := decodeScheduleChange(payload)
	if err != nil {
		return err
	}
	l.entry.At += e.Offset
	set := q.state.Lookup(l.entry.Partition)
	switch {
	case set != nil && q.queues[l.entry.Partition].mirrored():
		err = q.queues[l.entry.Partition].part.LastReplica().State().Refusal()
	case set == nil || q.queues[l.entry.Partition].suspended() || !q.schedule.Remove(l.entry):
		err = shard.ErrNotScheduled
	case l.now || fault.On(fault.KeepCancelled):
		if d := q.dispatcherOf(l.entry.Partition); d != nil {
			d.raised.below = min(d.raised.below, l.entry.Offset)
		}
		q.releaseScheduled(l.entry)
	default:
		q.state.Delete(e.Now, set, l.entry.Offset)
		q.recordGone(l.entry.Partition, l.entry.Offset)
		q.updateSet(e, set)
	}
	if local != nil {
		local.Result, local.Err = true, err
	}
	return nil
}

// recordGone tells the dispatcher that a record will never be delivered again.
func (q *shardQueues) recordGone(id record.PartitionID, o record.Offset) {
	if d := q.dispatcherOf(id); d != nil {
		d.Gone(o)
	}
}
