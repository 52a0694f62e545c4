package queues

import (
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A conditional deletion seals the queue (ADR 91). Consumers and ready records are known only to the leader, so it
// checks the conditions and proposes the seal in one turn of its loop. Two rules keep the conditions true until the
// seal is applied: new consumers and requests wait for the outcome, and the seal fails if the log has grown.

// DeleteIf holds the conditions of a deletion.
type DeleteIf struct {
	// Unused requires that there are no consumers, Empty that no record is ready or delayed, and NoDeadLetters that none
	// waits for its dead-letter target.
	Unused, Empty, NoDeadLetters bool
}

// Check returns ErrInUse or ErrNotEmpty if a queue with these counts must not be deleted.
func (c DeleteIf) Check(s QueueStats) error {
	switch {
	case c.Unused && s.Consumers > 0:
		return route.ErrInUse
	case c.Empty && s.Ready+s.Scheduled > 0, c.NoDeadLetters && s.DeadLettering > 0:
		return ErrNotEmpty
	}
	return nil
}

// Contents counts the records that are deleted with a queue: the ready ones, and all of them.
type Contents struct{ Ready, Held int64 }

// Contents returns what a deletion would remove.
func (s QueueStats) Contents() Contents { return Contents{s.Ready, s.Held()} }

// sealRequest asks the leader to seal a queue.
type sealRequest struct {
	DeleteIf
	deletion topic.DeleteSealed
	// used, if not nil, is a further condition of the leader itself: the queue is in use if it returns true.
	used func() bool
}

// Seal seals a queue or stream if the conditions hold; its shard then has it deleted. A
// queue that is already sealed has no contents. Errors: ErrInUse, ErrNotEmpty, ErrUnknownQueue, ErrNotLeader,
// ErrUnavailable, ErrUnknownFate.
func (h Hooks) Seal(client shard.Client, q *Queue, c DeleteIf, deletion topic.DeleteSealed, done func(Contents, error)) {
	if c.Unused && q.readers.Load() > 0 { // the leader does not know this node's readers of a stream
		done(Contents{}, route.ErrInUse)
		return
	}
	local := func(done func(Contents, error)) { q.seal(&sealRequest{DeleteIf: c, deletion: deletion}, done) }
	if !q.owner.shard.Shared() {
		local(done)
		return
	}
	body := deletion.AppendFields(codec.AppendBool(codec.AppendBool(codec.AppendBool(nil, c.Unused), c.Empty), c.NoDeadLetters))
	forwardChange(q, client, &call{typ: reqSeal, body: body, done: func(r *codec.Reader, err error) {
		if err != nil {
			done(Contents{}, err)
			return
		}
		done(Contents{r.Varint(0, math.MaxInt64), r.Varint(0, math.MaxInt64)}, nil)
	}}, local, done)
}

// seal handles a reqSeal.
func (p *proxy) seal(q *Queue, number uint64, r *codec.Reader) {
	x := &sealRequest{DeleteIf: DeleteIf{r.Bool(), r.Bool(), r.Bool()}, deletion: topic.ReadDeleteSealed(r)}
	if r.Err() != nil {
		p.reply(number, route.ErrInvalidArgument, nil)
		return
	}
	q.seal(x, func(c Contents, err error) {
		p.reply(number, err, codec.AppendVarint(codec.AppendVarint(nil, c.Ready), c.Held))
	})
}

// seal is Seal at the leader. Any goroutine may call it.
//
// A sealed queue moves no dead letters. So those of a consumer that has rejected a message and left go first.
func (q *Queue) seal(x *sealRequest, done func(Contents, error)) {
	s := q.owner
	s.shard.Post(func() {
		if d := q.dispatcher; d == nil || q.suspended() || !d.Set().Settings().DeadLetter {
			q.trySeal(x, done)
			return
		}
		waits := true
		next := func(error) {
			if waits {
				waits = false
				q.trySeal(x, done)
			}
		}
		s.clock.AfterFunc(deadLetterPatience, func() { s.shard.Post(func() { next(nil) }) })
		s.waitForDead(q.ID(), next)
	})
}

// trySeal waits until the leader's counts are complete, and then calls proposeSeal.
func (q *Queue) trySeal(x *sealRequest, done func(Contents, error)) {
	s, again, refuse := q.owner, func() { q.trySeal(x, done) }, func(err error) { done(Contents{}, err) }
	s.shard.PostAfterCommitted(func() {
		switch state, d := q.part.LastReplica().State(), q.dispatcher; {
		case q.part.Deleted():
			refuse(route.ErrUnknownQueue)
		case !s.shard.Leads():
			refuse(replica.ErrNotLeader)
		case state == nil || state.Trashed():
			s.refuseUnknown(refuse)
		case state.Sealed():
			done(Contents{}, nil)
		case q.sealing:
			q.afterSeal = append(q.afterSeal, again)
		case s.failover != nil:
			s.afterFailover(again)
		case d != nil && d.txns.searching:
			d.txns.waiters = append(d.txns.waiters, again)
		default:
			q.proposeSeal(x, done)
		}
	})
}

// proposeSeal checks the conditions, and proposes the seal under this leadership.
func (q *Queue) proposeSeal(x *sealRequest, done func(Contents, error)) {
	s, stats := q.owner.shard, q.Stats()
	err := x.Check(stats)
	if err == nil && x.used != nil && x.used() {
		err = route.ErrInUse
	}
	if err != nil {
		done(Contents{}, err)
		return
	}
	cmd := &topic.Seal{Partition: q.ID(), End: topic.AnyEnd, Deletion: x.deletion}
	if x.Empty { // the records of an open transaction are not ready yet, and lie above this offset
		cmd.End = q.part.LastReplica().State().LastStable()
	}
	q.sealing = true
	s.ProposeOwn(shard.KindTopic, cmd.AppendTo(nil), func(_ any, err error) {
		s.Post(func() {
			waiting := q.afterSeal
			q.sealing, q.afterSeal = false, nil
			for _, again := range waiting {
				again()
			}
			switch {
			case errors.Is(err, topic.ErrStale):
				err = ErrNotEmpty
			case errors.Is(err, topic.ErrUnknownPartition):
				err = route.ErrUnknownQueue
			case errors.Is(err, replica.ErrUnknown) && s.Shared():
				err = replica.ErrNotLeader // the next leader has the seal, or checks again
			}
			done(stats.Contents(), err)
		})
	})
}

// RecountLive is Recount for a caller that must not take a sealed queue for an existing one. It waits for a
// seal that is under way, and fails with ErrUnknownQueue if the queue is sealed or deleted.
func (q *Queue) RecountLive(done func(error)) {
	if q.owner.shard.Shared() {
		q.recountWith(reqLiveStats, q.awaitLiveCounts, done)
		return
	}
	q.owner.shard.Post(func() { q.checkLive(done) })
}

// CatchUpLive is CatchUp with RecountLive.
func (q *Queue) CatchUpLive(done func(error)) { q.owner.shard.CatchUp(func() { q.RecountLive(done) }) }

// awaitLiveCounts is awaitLocalCounts for RecountLive.
func (q *Queue) awaitLiveCounts(done func(error)) {
	q.awaitLocalCounts(func(err error) {
		switch {
		case err != nil:
			done(err)
		case q.sealing:
			q.afterSeal = append(q.afterSeal, func() { q.awaitLiveCounts(done) })
		default:
			q.checkLive(done)
		}
	})
}

// checkLive passes done ErrUnknownQueue if the queue is sealed or deleted. It is called on the shard's loop.
func (q *Queue) checkLive(done func(error)) {
	switch state := q.part.LastReplica().State(); {
	case q.sealing:
		q.afterSeal = append(q.afterSeal, func() { q.checkLive(done) })
	case q.Deleted(), state != nil && state.Sealed():
		done(route.ErrUnknownQueue)
	default:
		done(nil)
	}
}
