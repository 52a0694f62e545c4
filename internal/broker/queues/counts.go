package queues

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Only the leader knows a queue's current counts. It sends the counts that have
// changed to the other nodes, so that lists and metrics need no request per
// queue.

// countsInterval is how long changed counts wait before they are sent.
const countsInterval = 250 * time.Millisecond

// Recount calls done when Stats is up to date, or with the reason why the
// leader could not be asked.
func (q *Queue) Recount(done func(error)) { q.recountWith(reqStats, q.awaitLocalCounts, done) }

// recountWith sends the leader a request for the counts. If this node leads, it calls await instead.
func (q *Queue) recountWith(typ msgType, await func(done func(error)), done func(error)) {
	if !q.owner.shard.Shared() {
		done(nil)
		return
	}
	if q.owner.shard.Remote() && atomicptr.Load(&q.settings) == nil {
		done = q.thenRecountLog(done)
	}
	local := func() {
		await(func(err error) {
			if isNotLeader(err) {
				q.recountWith(typ, await, done)
				return
			}
			done(err)
		})
	}
	q.forward(&call{typ: typ, local: local, done: func(r *codec.Reader, err error) {
		if err == nil {
			q.readCounts(r)
		}
		done(err)
	}})
}

// Count is Recount for callers that accept older counts if no leader answers.
func (q *Queue) Count(done func()) { q.Recount(func(error) { done() }) }

// awaitLocalCounts calls done once this node's counts are complete. ErrNotLeader.
func (q *Queue) awaitLocalCounts(done func(error)) {
	s := q.owner
	s.shard.PostAfterCommitted(func() {
		switch {
		case !s.shard.Leads():
			done(replica.ErrNotLeader)
		case s.failover != nil:
			s.afterFailover(func() { q.awaitLocalCounts(done) })
		default:
			done(nil)
		}
	})
}

// scheduleCounts schedules sending a dispatcher's counts to the other nodes.
func (q *shardQueues) scheduleCounts(d *dispatcher) {
	if d.countsChanged || len(q.proxies) == 0 || q.failover != nil {
		return
	}
	d.countsChanged = true
	q.countsChanged = append(q.countsChanged, d)
	if len(q.countsChanged) == 1 {
		q.clock.AfterFunc(countsInterval, func() { q.shard.Post(q.sendCounts) })
	}
}

func (q *shardQueues) sendCounts() {
	var body []byte
	for _, d := range q.countsChanged {
		d.countsChanged = false
		if !d.closed {
			body = d.queue.appendCounts(codec.AppendUvarint(body, d.part.ID()))
		}
	}
	q.countsChanged = nil
	for _, n := range shard.SortedKeys(q.proxies) {
		q.proxies[n].send(respCounts, 0, body)
	}
}

// readCounts stores the counts that sendCounts sent.
func (q *shardQueues) readCounts(r *codec.Reader) {
	for r.Len() > 0 && r.Err() == nil {
		x := q.lookup(record.PartitionID(r.Uvarint(math.MaxUint64)))
		if x == nil {
			x = &Queue{} // not known here: its counts are skipped
			q.refreshLater()
		}
		x.readCounts(r)
	}
}

// counters lists the counts in the order in which they are sent.
func (s *queueStats) counters() []*atomic.Int64 {
	return []*atomic.Int64{
		&s.ready, &s.unacked, &s.scheduled, &s.deadLettering, &s.bytes, &s.consumers,
		&s.published, &s.delivered, &s.redelivered, &s.settled, &s.letters,
	}
}

// The flags that follow a queue's counts.
const (
	flagUnusedCredit = 1 << iota
	flagMessageTTLs
)

func (q *Queue) appendCounts(dst []byte) []byte {
	for _, n := range q.stats.counters() {
		dst = codec.AppendVarint(dst, n.Load())
	}
	var flags byte
	if q.unusedCredit.Load() {
		flags |= flagUnusedCredit
	}
	if q.use.ttls.Load() {
		flags |= flagMessageTTLs
	}
	return append(dst, byte(q.Draining()), flags)
}

func (q *Queue) readCounts(r *codec.Reader) {
	for _, n := range q.stats.counters() {
		n.Store(r.Varint(math.MinInt64, math.MaxInt64))
	}
	if q.stats.consumers.Load() > 0 {
		q.use.subscribed.Store(true)
	}
	q.drainState.Store(uint32(r.Byte()))
	flags := r.Byte()
	q.setUnusedCredit(flags&flagUnusedCredit != 0)
	q.use.reportedTTLs.Store(flags&flagMessageTTLs != 0)
}

func (q *Queue) setUnusedCredit(is bool) {
	if q.unusedCredit.Load() != is {
		q.unusedCredit.Store(is)
		q.creditChanged.Notify()
	}
}
