package sim

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// keys is the number of keys in a compacted topic. Only a few are written at a time, so that
// the last record of a key gets old.
const (
	keys       = 40
	keysAtOnce = 5
	keysChange = 5 * time.Second
)

// idHeader is the header that carries the id of a record without a value.
const idHeader = "id"

// mark stores an id in a record.
func mark(r *record.Record, id uint64) {
	if len(r.Value) >= 8 {
		binary.BigEndian.PutUint64(r.Value, id)
		return
	}
	r.Headers.Add(idHeader, binary.BigEndian.AppendUint64(nil, id))
}

// marked returns the id of a record.
func marked(r *record.Record) (uint64, bool) {
	b := r.Value
	if len(b) < 8 {
		b, _ = r.Headers.Get(idHeader)
	}
	if len(b) < 8 {
		return 0, false
	}
	return binary.BigEndian.Uint64(b), true
}

// sendKeyed gives a record one of the keys, and now and then makes it a tombstone.
func (w *world) sendKeyed(id uint64, r *record.Record) {
	s := &w.records[id]
	s.key, s.delete = fmt.Sprint("key-", (int(w.clock.Mono()/keysChange)+w.clients.IntN(keysAtOnce))%keys), w.clients.IntN(5) == 0
	r.Key = []byte(s.key)
	if s.delete {
		r.Value = nil
	}
}

// missing checks a range of offsets that compaction has removed: each known record in the range
// must have been older than compactionLag.
func (w *world) missing(l *partitionLog, n *node, from, to record.Offset) {
	for o := from; o < to && int(o) < len(l.cells) && w.failure == nil; o++ {
		c := l.cells[o]
		if c.id == 0 || c.id == marker {
			continue
		}
		w.cover.Compacted++
		if r := &w.records[c.id-1]; r.at+compactionLag > w.clock.Mono()+w.fastest {
			w.fail("node %d: record %d at %d of %s is gone at %v; it was sent at %v and was to be left alone for %v",
				n.id, c.id-1, o, l.name, w.clock.Mono(), r.at, compactionLag)
		}
	}
}

// txnOutcome returns the outcome of a record's transaction; a non-transactional record counts
// as committed.
func (s *sent) txnOutcome() txnOutcome {
	if s.txn == nil {
		return committed
	}
	return s.txn.txnOutcome
}

// verifyCompacted checks that a node has kept the last record of every key of a compacted
// partition. If that record is an expired tombstone that was removed, no record of the key may
// remain.
func (w *world) verifyCompacted(n *node, l *partitionLog, logStart, high record.Offset, all []byte) {
	have, last := map[record.Offset]bool{}, map[string]record.Offset{}
	err := record.Walk(all, func(b []byte, _ record.Header) error {
		return record.Records(b, func(r record.Record) error {
			have[r.Offset] = true
			return nil
		})
	})
	if err != nil {
		w.fail("node %d: what was read of %s: %v", n.id, l.name, err)
	}
	known := func(o record.Offset) *sent {
		if int(o) >= len(l.cells) || l.cells[o].id == 0 || l.cells[o].id == marker {
			return nil
		}
		return &w.records[l.cells[o].id-1]
	}
	for o := logStart; o < high; o++ {
		if r := known(o); r != nil && r.txnOutcome() == committed {
			last[r.key] = o
		}
	}
	for o := logStart; o < high && w.failure == nil; o++ {
		r := known(o)
		switch {
		case r == nil, r.txnOutcome() != committed:
		case have[o] && last[r.key] > o && !have[last[r.key]]:
			w.fail("node %d: %s has %s at %d; the tombstone at %d, which ended it, is gone", n.id, l.name, r.key, o, last[r.key])
		case have[o], last[r.key] > o:
		case w.mayBeReplaced(l, o, high, r.key):
		case !r.delete:
			w.fail("node %d: the last record of %s, at %d of %s, is gone", n.id, r.key, o, l.name)
		case r.at+tombstoneAge > w.clock.Mono()+w.fastest:
			w.fail("node %d: the tombstone of %s, at %d of %s, is gone; it was sent at %v, and it is %v", n.id, r.key, o, l.name, r.at, w.clock.Mono())
		}
	}
}

// mayBeReplaced reports whether a later record of a key belongs to a transaction with an
// unknown outcome.
func (w *world) mayBeReplaced(l *partitionLog, o, high record.Offset, key string) bool {
	for o++; o < high && int(o) < len(l.cells); o++ {
		if c := l.cells[o]; c.id != 0 && c.id != marker && w.records[c.id-1].key == key && w.records[c.id-1].txnOutcome() == undecided {
			return true
		}
	}
	return false
}
