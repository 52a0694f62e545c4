package queues

import (
	"math"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Status is the state of one record of a queue; see lease.Status.
type Status struct {
	Phase lease.Phase
	// Holder is zero unless the record is in flight in a session.
	Holder     SessionID
	Until      record.LogTime
	Removal    removal.Range
	MayBeEmpty bool
}

// SessionID names a session in the cluster: its client's node, and its Number there.
type SessionID struct {
	Node   record.NodeID
	Number uint64
}

// Statuses passes done the states of the records at some offsets, in their order. Each was true at some
// moment during the call, and a majority has confirmed the leader that gave it. All are unknown for a
// topic that is not consumed as a queue. It changes nothing. The slice must not change until done is called.
// Errors are as for Discard.
func (q *Queue) Statuses(offsets []record.Offset, done func([]Status, error)) {
	if !q.owner.shard.Shared() {
		q.statuses(offsets, done)
		return
	}
	q.forward(&call{
		typ: reqStatuses, body: shard.AppendList(nil, offsets, codec.AppendVarint[record.Offset]),
		local: func() { q.statuses(offsets, retryIfNotLeader(done, func() { q.Statuses(offsets, done) })) },
		done: func(r *codec.Reader, err error) {
			if err != nil {
				done(nil, err)
				return
			}
			list := shard.ReadList(r, readStatus)
			if len(list) != len(offsets) {
				r.Fail("%d states for %d offsets", len(list), len(offsets))
			}
			done(list, r.Err())
		},
	})
}

// statuses is Statuses at the leader.
func (q *Queue) statuses(offsets []record.Offset, done func([]Status, error)) {
	s := q.owner
	s.shard.PostAfterCommitted(func() {
		switch d := q.dispatcher; {
		case q.part.Deleted():
			done(nil, route.ErrUnknownQueue)
		case !s.shard.Leads():
			done(nil, replica.ErrNotLeader)
		case s.failover != nil: // the sessions of other nodes have yet to report their leases
			s.afterFailover(func() { q.statuses(offsets, done) })
		case d == nil:
			done(make([]Status, len(offsets)), nil)
		default:
			d.statuses(offsets, done)
		}
	})
}

func (d *dispatcher) statuses(offsets []record.Offset, done func([]Status, error)) {
	holders, sessions := d.Holders(offsets), make(map[*lease.Holder]SessionID, len(d.holders))
	for _, h := range d.holders {
		sessions[&h.Holder] = h.session.origin
		if !h.session.remote {
			sessions[&h.Holder] = SessionID{d.q.all.node.ID, h.session.number}
		}
	}
	d.workNow()
	d.q.afterMajority(func(err error) {
		d.q.shard.Post(func() {
			if err == nil && d.closed {
				err = replica.ErrNotLeader
			}
			if err != nil {
				done(nil, err)
				return
			}
			all := make([]Status, len(offsets))
			for i, x := range d.q.state.Statuses(d.Dispatcher, offsets, holders) {
				all[i] = Status{x.Phase, sessions[x.Holder], x.Until, x.Removal, x.MayBeEmpty}
			}
			done(all, nil)
		})
	})
}

func appendStatus(dst []byte, x Status) []byte {
	dst = codec.AppendBool(append(dst, byte(x.Phase)), x.MayBeEmpty)
	dst = codec.AppendVarint(codec.AppendUvarint(codec.AppendUvarint(dst, x.Holder.Node), x.Holder.Number), x.Until)
	r := &x.Removal
	dst = codec.AppendUvarint(append(dst, byte(r.Reason), byte(r.Outcome)), r.Target)
	return codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(dst, r.First), r.Last), r.Since), r.Until)
}

func readStatus(r *codec.Reader) Status {
	logTime := func() record.LogTime { return record.LogTime(shard.ReadInt64(r)) }
	x := Status{
		Phase: lease.Phase(r.Byte()), MayBeEmpty: r.Bool(),
		Holder: SessionID{record.NodeID(r.Uvarint(math.MaxUint64)), r.Uvarint(math.MaxUint64)}, Until: logTime(),
	}
	x.Removal = removal.Range{
		Cause: removal.Cause{
			Reason:  removal.ReadReason(r),
			Outcome: removal.ReadOutcome(r),
			Target:  record.PartitionID(r.Uvarint(math.MaxUint64)),
		},
		First: readOffset(r), Last: readOffset(r), Since: logTime(), Until: logTime(),
	}
	if x.Phase >= lease.Phases {
		r.Fail("phase %d", x.Phase)
	}
	return x
}
