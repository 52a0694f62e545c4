package dispatch

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Only the leader knows a queue's current counts. It sends the counts that have
// changed to the other nodes, so that lists and metrics need no request per
// queue.

// countsEvery is how long changed counts wait before they are sent.
const countsEvery = 250 * time.Millisecond

// Recount calls done when Stats is up to date, or with the reason why the
// leader could not be asked.
func (q *Queue) Recount(done func(error)) {
	if !q.of.shard.Shared() {
		done(nil)
		return
	}
	here := func() {
		q.countHere(func(err error) {
			if err != nil {
				q.Recount(done)
				return
			}
			done(nil)
		})
	}
	q.call(&call{ask: askStats, here: here, answer: func(r *codec.Reader, err error) {
		if err == nil {
			q.readCounts(r)
		}
		done(err)
	}})
}

// Count is Recount for callers that can do with older counts if no leader answers.
func (q *Queue) Count(done func()) { q.Recount(func(error) { done() }) }

// countHere calls done once this node's counts are complete. ErrNotLeader.
func (q *Queue) countHere(done func(error)) {
	s := q.of
	s.shard.Post(func() {
		switch {
		case !s.shard.Leads():
			done(replica.ErrNotLeader)
		case s.takeover != nil:
			s.afterTakeover(func() { q.countHere(done) })
		default:
			done(nil)
		}
	})
}

// shareCounts schedules sending a dispatcher's counts to the other nodes.
func (q *shardQueues) shareCounts(d *dispatcher) {
	if d.recounted || len(q.guests) == 0 || q.takeover != nil {
		return
	}
	d.recounted = true
	if q.recounted = append(q.recounted, d); len(q.recounted) == 1 {
		q.clock.AfterFunc(countsEvery, func() { q.shard.Post(q.sendCounts) })
	}
}

func (q *shardQueues) sendCounts() {
	var body []byte
	for _, d := range q.recounted {
		if d.recounted = false; !d.closed {
			body = d.queue.appendCounts(codec.AppendUvarint(body, d.part.ID()))
		}
	}
	q.recounted = nil
	for _, n := range shard.SortedKeys(q.guests) {
		q.guests[n].say(tellCounts, 0, body)
	}
}

// readCounts stores the counts that sendCounts sent.
func (q *shardQueues) readCounts(r *codec.Reader) {
	for r.Len() > 0 && r.Err() == nil {
		x := q.queues[record.PartitionID(r.Uvarint(math.MaxUint64))]
		if x == nil {
			x = &Queue{} // not known here: its counts are skipped
		}
		x.readCounts(r)
	}
}

// counters lists the counts in the order in which they are sent.
func (s *queueStats) counters() []*atomic.Int64 {
	return []*atomic.Int64{
		&s.ready, &s.unacked, &s.scheduled, &s.dying, &s.bytes, &s.consumers,
		&s.published, &s.delivered, &s.redelivered, &s.settled, &s.letters,
	}
}

func (q *Queue) appendCounts(dst []byte) []byte {
	for _, n := range q.stats.counters() {
		dst = codec.AppendVarint(dst, n.Load())
	}
	return codec.AppendBool(append(dst, byte(q.Draining())), q.unusedCredit.Load())
}

func (q *Queue) readCounts(r *codec.Reader) {
	for _, n := range q.stats.counters() {
		n.Store(r.Varint(math.MinInt64, math.MaxInt64))
	}
	q.drained.Store(uint32(r.Byte()))
	q.setUnusedCredit(r.Bool())
}

func (q *Queue) setUnusedCredit(is bool) {
	if q.unusedCredit.Load() != is {
		q.unusedCredit.Store(is)
		q.creditChanged.Tell()
	}
}
