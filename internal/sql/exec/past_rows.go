package exec

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// A table's records are also its past rows, which another query's join with a stream looks up. A topic cannot carry
// corrections, so the table's query can only keep each change, and report the input that came too late for that.

// SetLookedUpFrom gives the earliest time, in ms since 1970, for which other queries look up the past rows of the
// sink. It is Never at first. The task merges no changes from that time on, and reports input that is out of order.
func (t *Task) SetLookedUpFrom(time int64) { t.c.order.lookedUpFrom = time }

// orderWatch decides whether a row that comes after a later result of its key leaves wrong past rows in the sink.
type orderWatch struct {
	// combines means that the stage computes each row of the sink, a table without windows, from several input rows.
	combines bool
	// exact means that it takes them in time order. In any other stage, slight disorder is ordinary: it mixes its senders'
	// rows, and several producers of one key overtake each other.
	exact        bool
	lookedUpFrom int64
	// keepsMerged is set by Task.KeepMergedPast.
	keepsMerged bool
}

func newOrderWatch(p *plan.Plan, stage int) orderWatch {
	s, sink := p.Stages[stage], p.Sink
	combines := s.CombinesRows() && sink != nil && sink.Table && sink.KeyFormat.Window == "" && !feedsLookups(p, stage)
	return orderWatch{combines: combines, exact: s.InTimeOrder && p.WritesPastRows(), lookedUpFrom: Never}
}

// active reports whether checkOrder can count a row.
func (w *orderWatch) active() bool { return w.combines && (w.exact || w.lookedUpFrom != Never) }

// checkOrder counts a row with the given timestamp if its key already has a result from the later time latest.
func (c *taskContext) checkOrder(time, latest int64) {
	w := &c.order
	if !w.combines || time >= latest {
		return
	}
	if !w.exact && latest <= w.lookedUpFrom { // the row becomes part of a later change
		c.noteMerged(time, latest)
		return
	}
	c.count(PartlyLate)
	if w.exact || latest-time > orderTolerance {
		c.incidents[OutOfOrder]++
	} else {
		c.incidents[SlightlyOutOfOrder]++
	}
}

// deletionSlots is the most deletions on one side of a join whose keys a task remembers.
const deletionSlots = 1 << 14

// deletions remembers when rows left a join of tables. A deleted row has no stored timestamp by which checkOrder
// could find an earlier change on the other side. A key displaces another that has the same slot, whose time then
// stands for all keys of the slot. That can cause a false report, but cannot hide one.
type deletions struct {
	c     *taskContext
	space *store.Space
	slot  [3]byte
	value []byte // a buffer
}

func newDeletions(c *taskContext) deletions {
	return deletions{c: c, space: c.state.Space(joinDeletionsSpace)}
}

// load sets d.slot, and returns the latest times at which a key and the slot's other keys can have left one side, or 0.
func (d *deletions) load(side int, key []byte) (own, others int64) {
	d.slot[0] = byte(side)
	binary.BigEndian.PutUint16(d.slot[1:], uint16(crc32.ChecksumIEEE(key)%deletionSlots))
	time, stored := cutTime(storedRow(d.space, d.slot[:]))
	displaced, stored := cutTime(stored)
	if bytes.Equal(stored, key) {
		return max(time, displaced), displaced
	}
	return displaced, max(time, displaced)
}

// note records that a row with a key has left one side at a time.
func (d *deletions) note(side int, key []byte, time int64) {
	if !d.c.order.active() {
		return
	}
	if own, others := d.load(side, key); time > own {
		d.value = append(appendNumbers(d.value[:0], uint64(time), uint64(others)), key...)
		d.space.Put(d.slot[:], d.value)
	}
}

// checkOrder counts a change on one side if a row with its key may have left the other side at a later time.
func (d *deletions) checkOrder(side int, key []byte, time int64) {
	if d.c.order.active() {
		left, _ := d.load(1-side, key)
		d.c.checkOrder(time, left)
	}
}
