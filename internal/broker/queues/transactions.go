package queues

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// transactions is a dispatcher's knowledge of Kafka's transactions in its queue. Markers and
// aborted records are not messages, so the dispatcher settles them before it admits the records
// around them; see lease.Gap. It sees the markers that are appended while it exists. Earlier
// markers, and all aborted records, are searched for in the store, outside the loop.
type transactions struct {
	// unseenBelow is an offset above all transaction markers and withheld records that were
	// appended before the dispatcher was created.
	unseenBelow record.Offset
	// markers holds, in ascending order, the markers that were appended after the dispatcher
	// was created and are not admitted yet.
	markers []record.Offset
	// withheld lists the records at or above the last stable offset that were appended after
	// the dispatcher was created. A new run starts at the first record of each transaction,
	// because the last stable offset can stop only there. withheldBytes is the total size of
	// the runs.
	withheld      []withheldRun
	withheldBytes int64
	// searching is set while the store is being searched for gaps. The waiters are called once
	// no further search is needed.
	searching bool
	waiters   []func()
}

// withheldRun is consecutive records that wait for an open transaction.
type withheldRun struct {
	first record.Offset
	bytes int64 // total size of the records' bodies
}

// TransactionEnded implements shard.Listener.
func (q *Queue) TransactionEnded(marker record.Offset) {
	if d := q.dispatcher; d != nil {
		d.txns.markers = append(d.txns.markers, marker)
		q.owner.touch(d)
	}
}

// initTransactions starts a new dispatcher with no record admitted.
func (d *dispatcher) initTransactions() {
	state := d.part.LastReplica().State()
	d.txns.unseenBelow = d.part.LastReplica().LastMarker() + 1
	if state.LastStable() < state.HighWatermark() {
		d.txns.unseenBelow = state.HighWatermark()
	}
	d.Admit(d.Set().FirstUnsettled(), nil)
}

// appended notes the size of a batch that may have to wait for a transaction.
func (t *transactions) appended(a *shard.AppendedBatch) {
	if a.OpensTransaction {
		t.withheld = append(t.withheld, withheldRun{first: a.First})
	}
	if n := len(t.withheld); n > 0 {
		t.withheld[n-1].bytes += a.Bytes
		t.withheldBytes += a.Bytes
	}
}

// admitStable admits the records below the last stable offset, or starts the search that must
// precede that. It is called between entries.
func (d *dispatcher) admitStable() {
	t := &d.txns
	stable := min(d.part.LastReplica().LastStable(), d.Set().Next()) // a set ends at its last record, not at a marker
	for len(t.withheld) > 0 && t.withheld[0].first < stable {
		t.withheldBytes -= t.withheld[0].bytes
		t.withheld = t.withheld[1:]
	}
	d.Withhold(stable, t.withheldBytes)
	from := d.Admitted()
	switch {
	case t.searching || from >= stable || d.queue.declared() && d.queue.mirrored():
	case from < t.unseenBelow || len(d.part.LastReplica().Aborted(nil, from, stable)) > 0:
		d.searchGaps(from, stable)
	default:
		var gaps []lease.Gap
		for _, o := range t.takeMarkers(stable) {
			gaps = append(gaps, lease.Gap{Range: lease.Range{First: o, Last: o}})
		}
		d.Admit(stable, gaps)
	}
}

// takeMarkers removes and returns the markers below an offset.
func (t *transactions) takeMarkers(below record.Offset) []record.Offset {
	n, _ := slices.BinarySearch(t.markers, below)
	taken := t.markers[:n]
	t.markers = t.markers[n:]
	return taken
}

// searchGaps searches the store for the gaps in a first part of [from, limit), and then admits
// that part. If the store cannot be read, the part is admitted without its gaps being known,
// which is safe because delivery skips gaps too.
func (d *dispatcher) searchGaps(from, limit record.Offset) {
	d.txns.searching = true
	d.q.shard.Expect(1)
	d.q.shard.RunRead(d.part, func() {
		gaps, to, err := d.q.shard.FindGaps(d.part, from, limit)
		d.q.shard.Post(func() {
			d.q.shard.Expect(-1)
			d.txns.searching = false
			if !d.closed {
				if err != nil {
					d.readFailed(from, err)
				}
				d.txns.takeMarkers(to)
				d.Admit(to, gaps)
				d.q.touch(d)
				d.q.runTouched()
			}
			for len(d.txns.waiters) > 0 && !d.txns.searching {
				fn := d.txns.waiters[0]
				d.txns.waiters = d.txns.waiters[1:]
				fn()
			}
		})
	})
}

// occupied returns the number and the body size of the records that count against the limits of
// a queue that refuses publishes. Withheld records are included, because otherwise a
// transaction could exceed the limits by any amount.
func (d *dispatcher) occupied() (records, bytes int64) {
	records, bytes = d.Withheld()
	markers, _ := slices.BinarySearch(d.txns.markers, d.Set().Next())
	return d.Ready() + records - int64(markers) + d.inFlight, d.ReadyBytes() + bytes + d.inFlightBytes
}

// exceedsLimits reports whether the ready records certainly exceed the queue's limits. It
// returns false during a search for gaps, when the counts are unknown. The byte count is also
// unknown while a transaction that began before the dispatcher was created is open.
func (d *dispatcher) exceedsLimits(s *QueueSettings) bool {
	if d.txns.searching {
		return false
	}
	return s.MaxLength >= 0 && d.Ready() > s.MaxLength ||
		s.MaxBytes >= 0 && d.ReadyBytes() > s.MaxBytes && d.knowsBodies() && d.Admitted() >= min(d.txns.unseenBelow, d.Set().Next())
}

// afterSearch is asQueue for operations that need all stable records to be admitted.
func (q *Queue) afterSearch(refuse func(error), fn func(*dispatcher)) {
	q.asQueue(refuse, func(d *dispatcher) {
		if !d.txns.searching {
			fn(d)
			return
		}
		d.txns.waiters = append(d.txns.waiters, func() {
			if d.closed {
				q.afterSearch(refuse, fn)
				return
			}
			fn(d)
		})
	})
}
