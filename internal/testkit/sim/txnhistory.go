package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// transaction is the history of one transaction.
type transaction struct {
	name   string
	by     *txnProducer
	before *transaction // the same producer's previous transaction
	// t.asked is set once the producer has asked to commit. Until then no reader may see the
	// transaction's records.
	asked      bool
	txnOutcome txnOutcome
	why        string // the evidence for its outcome
	// t.from and t.to bound the input offsets that the transaction consumed; t.from is -1 if it
	// has no input.
	from, to record.Offset
	// t.reads holds the transactions whose records this transaction has read.
	reads map[*transaction]bool
	mark  int // state in the search for cycles
}

// txnOutcome is how a transaction ends. It must be the same for all partitions and readers.
type txnOutcome uint8

const (
	undecided txnOutcome = iota
	committed
	aborted
)

func (f txnOutcome) String() string { return [...]string{"undecided", "committed", "aborted"}[f] }

// decided records evidence of a transaction's outcome. All evidence must agree.
func (w *world) decided(t *transaction, f txnOutcome, why string) {
	switch {
	case f == committed && !t.asked:
		w.fail("%s is committed (%s), which nobody has asked for", t.name, why)
	case t.txnOutcome != undecided && t.txnOutcome != f:
		w.fail("%s is %v (%s) and %v (%s)", t.name, t.txnOutcome, t.why, f, why)
	}
	if t.txnOutcome == undecided {
		t.txnOutcome, t.why = f, why
		if f == committed {
			w.cover.TxnsCommitted++
		} else {
			w.cover.TxnsAborted++
		}
	}
}

// fetchCommitted is fetch for a reader of committed data.
func (w *world) fetchCommitted(n *node, p *shard.Partition, l *partitionLog, from record.Offset) fetched {
	f := w.fetchUpTo(n, p, l, from, p.Replica().LastStable())
	if f.err == nil && len(f.batches) > 0 {
		f.aborted = p.Replica().Aborted(nil, from, f.next)
	}
	return f
}

// takeCommitted processes fetched batches as a read_committed Kafka consumer does, skipping
// aborted records, and returns the visible transactions.
func (w *world) takeCommitted(l *partitionLog, n *node, f fetched) (shown []*transaction) {
	if f.err != nil {
		return nil
	}
	w.check(l, n, f.from, f.batches)
	slices.SortFunc(f.aborted, func(a, b topic.Aborted) int { return cmp.Compare(a.First, b.First) })
	left := map[int64]bool{}
	for _, b := range f.batches {
		h, err := record.ParseHeader(b)
		if err != nil {
			return shown // already reported by check
		}
		for len(f.aborted) > 0 && f.aborted[0].First <= h.LastOffset() {
			left[f.aborted[0].Producer] = true
			f.aborted = f.aborted[1:]
		}
		if h.Control() {
			delete(left, h.ProducerID)
			continue
		}
		err = record.Records(b, func(r record.Record) error {
			if id, ok := marked(&r); ok && w.failure == nil {
				shown = append(shown, w.verifyRecord(l, n, r.Offset, id, &h, left[h.ProducerID])...)
			}
			return nil
		})
		if err != nil {
			return shown
		}
	}
	return shown
}

// verifyRecord checks a record against the known outcome of its transaction. The parameter
// leftOut says whether a read_committed reader skipped the record or returned it.
func (w *world) verifyRecord(l *partitionLog, n *node, o record.Offset, id uint64, h *record.Header, leftOut bool) []*transaction {
	t := w.records[id].txn
	switch {
	case (t != nil) != h.Transactional():
		w.fail("node %d: record %d at %d of %s is of transaction %v, the batch says otherwise", n.id, id, o, l.name, t)
	case t == nil:
	case leftOut:
		w.cover.LeftOut++
		if t.txnOutcome != aborted {
			w.decided(t, aborted, fmt.Sprintf("left out at %d of %s on node %d", o, l.name, n.id))
		}
	default:
		if t.txnOutcome != committed {
			w.decided(t, committed, fmt.Sprintf("shown at %d of %s on node %d", o, l.name, n.id))
		}
		return []*transaction{t}
	}
	return nil
}

// committedReader reads committed records from random offsets at random nodes.
type committedReader struct {
	w      *world
	topic  *topicPlan
	ending bool
}

func (r *committedReader) begin()       { r.w.after(around(r.w.clients, time.Second), r.tick) }
func (r *committedReader) finish()      { r.ending = true }
func (r *committedReader) busy() string { return "" }

func (r *committedReader) tick() {
	if r.ending {
		return
	}
	w := r.w
	w.after(around(w.clients, w.o.Pace), r.tick)
	part := w.clients.Int32N(r.topic.partitions)
	n := w.randomVoter(r.topic.name, part)
	w.ask(n, 0, func(b *broker.Broker, reply func(func())) {
		p := replicaAt(b, r.topic.name, part)
		if p == nil {
			return
		}
		l := w.log(p.ID(), r.topic, part)
		from := max(p.Replica().LastStable()-record.Offset(w.clients.IntN(60)), p.Replica().LogStartOffset())
		if w.clients.IntN(4) == 0 {
			from = p.Replica().LogStartOffset() + record.Offset(w.clients.Int64N(int64(p.Replica().LastStable()-p.Replica().LogStartOffset())+1))
		}
		f := w.fetchCommitted(n, p, l, from)
		reply(func() { w.takeCommitted(l, n, f) })
	}, func() {})
}

// verifyTransactions checks all transactions at the end of the run: their outcomes, their use
// of the input, and dependency cycles.
func (w *world) verifyTransactions() {
	for _, a := range w.actors {
		if x, ok := a.(*txnProducer); ok && w.failure == nil {
			w.verifyInput(x)
		}
	}
	for _, t := range w.txns {
		if w.failure == nil && t.txnOutcome == committed && t.cyclic() {
			w.fail("%s depends on itself, by way of what it read: a cycle (G1c)", t.name)
		}
	}
}

// verifyInput checks that the committed transactions have consumed a producer's input exactly
// once.
func (w *world) verifyInput(x *txnProducer) {
	at := record.Offset(0)
	for _, t := range w.txns {
		if t.by != x || t.from < 0 || t.txnOutcome == aborted || !t.asked {
			continue
		}
		if t.txnOutcome == undecided {
			return // compaction removed the records that would show the outcome
		}
		if t.from != at {
			w.fail("%s has committed input %d to %d, and the one before it ends at %d", t.name, t.from, t.to, at)
			return
		}
		at = t.to
	}
	answered := false
	for range 20 {
		n := w.coordinator(x.id)
		if answered || n == nil {
			continue
		}
		t := n.broker.Metadata.Topic(x.input.name)
		n.broker.Groups.FetchOffsets(x.id, []coordinator.GroupPartition{{Topic: t.ID}}, func(os []group.Offset, err error) {
			answered = err == nil
			if answered && max(os[0].Offset, 0) != at {
				w.fail("%s has committed input up to %d; its transactions, up to %d", x.id, os[0].Offset, at)
			}
		})
		n.touch()
		w.until(w.clock.Mono() + time.Second)
	}
}

// The states of the depth-first search in cyclic.
const (
	unvisited = iota
	onPath
	visited
)

// cyclic reports whether a committed transaction depends on itself. A transaction depends on
// the transactions whose records it read, and on its producer's earlier committed transactions.
func (t *transaction) cyclic() bool {
	switch t.mark {
	case onPath:
		return true
	case visited:
		return false
	}
	t.mark = onPath
	defer func() { t.mark = visited }()
	before := t.before
	for before != nil && before.txnOutcome != committed {
		before = before.before
	}
	if before != nil && before.cyclic() {
		return true
	}
	for r := range t.reads {
		if r.cyclic() {
			return true
		}
	}
	return false
}
