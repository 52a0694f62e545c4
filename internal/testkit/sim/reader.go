package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// reader reads a partition from its start, usually at the leader, and occasionally jumps to
// another offset. It checks every record.
type reader struct {
	w      *world
	name   string
	topic  *topicPlan
	part   int32
	pos    record.Offset
	ending bool
}

func (r *reader) begin()       { r.w.after(around(r.w.clients, time.Second), r.tick) }
func (r *reader) finish()      { r.ending = true }
func (r *reader) busy() string { return "" }

// fetched is the answer to a read.
type fetched struct {
	from, logStart, high record.Offset
	batches              [][]byte
	next                 record.Offset
	aborted              []topic.Aborted // for readers of committed data
	err                  error
}

const readBytes = 16 << 10

func (r *reader) tick() {
	if r.ending {
		return
	}
	n := r.w.randomVoter(r.topic.name, r.part)
	if r.w.clients.IntN(4) > 0 {
		n = r.w.findLeader(r.topic.name, r.part)
	}
	again := func() { r.w.after(around(r.w.clients, 2*r.w.o.Pace), r.tick) }
	r.w.ask(n, 0, func(b *broker.Broker, reply func(func())) {
		p := replicaAt(b, r.topic.name, r.part)
		if p == nil {
			reply(again)
			return
		}
		l := r.w.log(p.ID(), r.topic, r.part)
		f := r.w.fetch(n, p, l, r.pos)
		reply(func() {
			r.take(l, n, f)
			again()
		})
	}, again)
}

// fetch reads from a node directly, without network delay, and checks the offsets that the node
// reports.
func (w *world) fetch(n *node, p *shard.Partition, l *partitionLog, from record.Offset) fetched {
	return w.fetchUpTo(n, p, l, from, p.Replica().HighWatermark())
}

func (w *world) fetchUpTo(n *node, p *shard.Partition, l *partitionLog, from, limit record.Offset) fetched {
	f := fetched{from: from, logStart: p.Replica().LogStartOffset(), high: p.Replica().HighWatermark()}
	if limit < f.logStart || limit > f.high {
		w.fail("node %d: readers of %s stop at %d, log start %d, high watermark %d", n.id, l.name, limit, f.logStart, f.high)
	}
	if p.Leader() == n.id {
		w.leaderHigh(l, n, p.Epoch(), f.high)
	}
	w.logStart(l, n, f.logStart, f.high)
	var res shard.Result
	f.err = p.Replica().Read(&res, from, limit, readBytes, true)
	f.next = res.Next
	for _, b := range res.Batches {
		f.batches = append(f.batches, slices.Clone(b))
	}
	res.Release()
	switch {
	case f.err == nil:
		if from < f.logStart {
			w.fail("node %d delivers offset %d of %s below its log start %d", n.id, from, l.name, f.logStart)
		}
		if from < limit && len(f.batches) == 0 && !l.topic.compacted && !w.behind(l, n, limit) {
			w.fail("node %d has nothing at offset %d of %s, log start %d, high watermark %d", n.id, from, l.name, f.logStart, f.high)
		}
	case is(f.err, broker.ErrOffsetOutOfRange):
		if from >= f.logStart && from <= f.high {
			w.fail("node %d says that %d is out of the range %d to %d of %s", n.id, from, f.logStart, f.high, l.name)
		}
	case is(f.err, broker.ErrUnknownPartition):
	case n.damaged || n.mayFail:
	case n.w.tiering != nil && n.w.tiering.excusesRead(n, p, from, f.err):
	default:
		w.fail("node %d cannot read %s at %d: %v", n.id, l.name, from, f.err)
	}
	return f
}

// take checks the fetched batches and advances the reader's position.
func (r *reader) take(l *partitionLog, n *node, f fetched) {
	switch {
	case is(f.err, broker.ErrOffsetOutOfRange):
		if r.pos < f.logStart {
			r.pos = f.logStart
		}
		return
	case f.err != nil:
		return
	}
	next, count := r.w.check(l, n, r.pos, f.batches)
	next = max(next, f.next) // skip offsets removed by compaction
	r.w.note("%s: %d records of %s from %d at node %d", r.name, count, l.name, r.pos, n.id)
	r.pos = next
	switch r.w.clients.IntN(20) {
	case 0:
		r.pos = f.logStart + record.Offset(r.w.clients.Int64N(int64(f.high-f.logStart)+1))
	case 1:
		r.pos = max(0, f.logStart-1)
	}
}

// behind reports whether a node may lack the records between its log start offset and the given
// offset. That happens if its snapshot came from a member with a higher log start offset. The
// gap is harmless: the node's log start offset moves past the gap before the node can lead.
func (w *world) behind(l *partitionLog, n *node, first record.Offset) bool {
	p := partitionAt(n.broker, l.topic.name, l.number)
	return p != nil && p.Leader() != n.id && w.servedLogStarts[l.id] >= first
}

// check checks batches against the history. It returns the next offset, and the number of
// records at or after the given offset.
func (w *world) check(l *partitionLog, n *node, from record.Offset, batches [][]byte) (next record.Offset, count int) {
	next = from
	how := fmt.Sprintf("read from node %d", n.id)
	for i, b := range batches {
		h, err := record.Validate(b, record.Checks{})
		if err != nil {
			w.fail("node %d delivers a bad batch of %s at %d: %v", n.id, l.name, next, err)
			return next, count
		}
		if l.topic.compacted {
			w.missing(l, n, next, h.BaseOffset)
		} else if gap := h.BaseOffset > next || i > 0 && h.BaseOffset != next; gap && (i > 0 || !w.behind(l, n, h.BaseOffset)) {
			w.fail("node %d delivers offset %d of %s where %d is next: a gap", n.id, h.BaseOffset, l.name, next)
			return next, count
		}
		o := h.BaseOffset
		if h.Control() {
			w.ends(l, o, how)
			l.batchSize(o, len(b))
			next = o + 1
			continue
		}
		err = record.Records(b, func(r record.Record) error {
			id, ok := marked(&r)
			if !ok {
				return fmt.Errorf("a value of %d bytes", len(r.Value))
			}
			if l.topic.compacted {
				w.missing(l, n, o, r.Offset)
				o = r.Offset
			}
			w.at(l, o, id, how)
			o++
			count++
			return nil
		})
		if l.topic.compacted {
			w.missing(l, n, o, h.LastOffset()+1)
			o = h.LastOffset() + 1
		}
		if err != nil || o != h.LastOffset()+1 {
			w.fail("node %d: batch at %d of %s ends at %d instead of %d: %v", n.id, h.BaseOffset, l.name, o, h.LastOffset()+1, err)
			return next, count
		}
		l.batchSize(h.BaseOffset, len(b))
		next = o
	}
	w.cover.Read += count
	return next, count
}
