package sim

import (
	"bytes"
	"hash/crc32"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// verify reads all data from every node, and fails the run if anything is missing.
func (w *world) verify() {
	for _, id := range w.order {
		if l := w.logs[id]; !l.gone {
			w.verifyPartition(l)
		}
		if w.failure != nil {
			return
		}
	}
	for _, a := range w.actors {
		switch a := a.(type) {
		case *registrar:
			a.verify()
		case *accountant:
			a.verify()
		case *notifier:
			a.verify()
		}
	}
	if w.mirror != nil {
		w.mirror.verify()
	}
	if w.connect != nil {
		w.connect.verify()
	}
	if w.reshards != nil {
		w.reshards.verify()
	}
	// Check queues before transactions, because the transaction check advances time. The run
	// has not waited for a queue whose leader's disk is damaged, and that queue could get a new
	// leader as time advances.
	w.verifyQueues()
	w.shares.verify()
	w.verifyStates()
	w.verifyAccounts()
	w.verifyTransactions()
	w.linear.verify()
	if w.tiering != nil && w.failure == nil {
		w.tiering.verify()
	}
}

// verifyPartition reads a partition from every node that is to have it: they must agree, and hold
// all that was acknowledged.
func (w *world) verifyPartition(l *partitionLog) {
	var want []byte
	var first *node
	var logStart, high record.Offset
	w.alive(func(n *node) {
		if w.failure != nil {
			return
		}
		var p *shard.Partition
		for t := range n.broker.Metadata.Topics() {
			for _, q := range t.Partitions {
				if q.ID() == l.id {
					p = q
				}
			}
		}
		switch {
		case p == nil && l.topic.passing:
			return
		case p == nil:
			w.fail("node %d does not know %s", n.id, l.name)
			return
		case !w.shouldHold(n, p.Shard()):
			return
		}
		have, ok := w.readAll(n, p, l)
		if !ok {
			return
		}
		w.readCommitted(n, p, l)
		if l.topic.compacted && !n.damaged {
			w.verifyCompacted(n, l, p.Replica().LogStartOffset(), p.Replica().HighWatermark(), have)
		}
		if first == nil {
			first, want, logStart, high = n, have, p.Replica().LogStartOffset(), p.Replica().HighWatermark()
			return
		}
		if p.Replica().LogStartOffset() != logStart || p.Replica().HighWatermark() != high {
			w.fail("%s is %d to %d on node %d and %d to %d on node %d",
				l.name, logStart, high, first.id, p.Replica().LogStartOffset(), p.Replica().HighWatermark(), n.id)
		} else if !bytes.Equal(want, have) && !l.topic.compacted && !n.damaged && !first.damaged {
			w.fail("the records of %s differ on nodes %d and %d", l.name, first.id, n.id)
		}
	})
	if first == nil || w.failure != nil {
		return
	}
	if l.high > high {
		w.fail("%s ends at %d; it was seen to reach %d", l.name, high, l.high)
	}
	for id := range w.records {
		r := &w.records[id]
		if r.state == acked && r.part == l.id && (r.offset >= high || r.offset >= logStart && l.cells[r.offset].id != uint64(id)+1) {
			w.fail("record %d was acknowledged at offset %d of %s and is lost", id, r.offset, l.name)
		}
	}
	w.note("%s: %d to %d, hash %x", l.name, logStart, high, crc32.ChecksumIEEE(want))
}

// readAll reads all of a partition from a node.
func (w *world) readAll(n *node, p *shard.Partition, l *partitionLog) (all []byte, ok bool) {
	for at := p.Replica().LogStartOffset(); at < p.Replica().HighWatermark() && w.failure == nil; {
		f := w.fetch(n, p, l, at)
		if f.err != nil {
			if !n.damaged {
				w.fail("node %d cannot read %s at %d: %v", n.id, l.name, at, f.err)
			}
			return nil, false
		}
		next, _ := w.check(l, n, at, f.batches)
		next = max(next, f.next)
		if next <= at {
			w.fail("node %d does not get beyond %d of %s", n.id, at, l.name)
			return nil, false
		}
		for _, b := range f.batches {
			all = append(all, b...)
		}
		at = next
	}
	return all, w.failure == nil
}

// readCommitted reads a partition's committed records from a node. No transaction may still be
// open.
func (w *world) readCommitted(n *node, p *shard.Partition, l *partitionLog) {
	if s := p.Replica().LastStable(); s != p.Replica().HighWatermark() {
		w.fail("node %d: a transaction is open in %s from %d on, and nobody is there to end it", n.id, l.name, s)
	}
	for at := p.Replica().LogStartOffset(); at < p.Replica().HighWatermark() && w.failure == nil; {
		f := w.fetchCommitted(n, p, l, at)
		if f.err != nil {
			return // readAll has already checked read errors
		}
		w.takeCommitted(l, n, f)
		at = f.next
	}
}
