package exec

import (
	"bytes"
	"encoding/binary"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// The key spaces of aggregations: see docs/format/sql-state.md.
const (
	groupsSpace = iota
	distinctSpace
	closingSpace
	sessionsSpace
	timersSpace
	pastGroupsSpace // and the next
	_
	pastCountsSpace // and the next
	_
	overflowSpace
	sessionPagesSpace
)

// groupBy is an aggregation without windows, of a stream or a table.
type groupBy struct {
	*group
	groups   *store.Space
	distinct *store.Space // the number of rows by call, group key and arguments
	ended    bool         // the input has ended
	past     *timelines   // nil without plan.Aggregate.Corrections
	// pastCounts is the past of distinct. from and until are the period of the change that is being applied,
	// and until is 0 unless that is a correction.
	pastCounts  *timelines
	from, until int64
	// mayHold is the result of mayHoldChanges. held is nil until it is needed, and has no rows between batches.
	mayHold bool
	held    *heldChanges

	groupKey, distinctKey []byte
}

func newGroupBy(g *group, position []byte) *groupBy {
	o := &groupBy{group: g, groups: g.c.state.Space(groupsSpace), distinct: g.c.state.Space(distinctSpace)}
	o.mayHold = mayHoldChanges(g.c, g.step)
	if g.step.Corrections {
		o.past, position = newTimelines(g.c, pastGroupsSpace, position)
		o.pastCounts, _ = newTimelines(g.c, pastCountsSpace, position)
	} else { // an overflow has no past, so with corrections each version of a group holds all its values
		o.attachOverflows()
	}
	return o
}

func (o *groupBy) appendPosition(dst []byte) []byte {
	return o.pastCounts.appendPosition(o.past.appendPosition(o.group.appendPosition(dst)))
}

func (o *groupBy) process(_ int, b *batch) (taken int, err error) {
	for taken < len(b.rows) && (taken == 0 || !o.c.full()) {
		retracted, added := -1, b.rows[taken]
		switch b.kind[added] {
		case rowPrevious:
			taken++
			retracted, added = added, b.rows[taken]
		case rowRetraction:
			retracted, added = added, -1
		default:
		}
		taken++
		if retracted >= 0 && !(o.step.Retract && o.accepts(b, retracted)) {
			retracted = -1
		}
		if added >= 0 && !o.accepts(b, added) {
			added = -1
		}
		if retracted >= 0 && added >= 0 && string(b.key[retracted]) != string(b.key[added]) {
			o.update(b, retracted, -1)
			retracted = -1
		}
		if retracted >= 0 || added >= 0 {
			o.update(b, retracted, added)
		}
	}
	o.emitHeld(b)
	return taken, nil
}

// update retracts one row from a group and adds another, and emits the group. A negative number
// stands for no row.
func (o *groupBy) update(b *batch, retracted, added int) {
	o.groupKey = b.key[max(retracted, added)]
	before, time := storedRow(o.groups, o.groupKey), int64(0)
	if o.past != nil {
		before = bytes.Clone(before)
		time = o.correct(b, retracted, added, before)
		if time == noTime {
			return
		}
	}
	if after := o.change(b, retracted, added, before, time); after != nil {
		o.groups.Put(o.groupKey, after)
	}
}

// change does the work of update on a stored group or nil, whose timestamp it raises to at least time.
// It returns the group to store, or nil.
func (o *groupBy) change(b *batch, retracted, added int, before []byte, time int64) (after []byte) {
	if before == nil && added < 0 {
		return nil
	}
	holds := o.holds(before)
	if !holds {
		o.emitHeld(b)
	}
	o.load(before)
	o.time = max(o.time, time)
	o.c.checkOrder(b.time[max(retracted, added)], o.time)
	if before != nil && retracted >= 0 {
		o.apply(b, retracted, -1, o)
	}
	if added >= 0 {
		o.apply(b, added, +1, o)
	}
	after, ok := o.encode()
	if ok && holds {
		o.hold(b, added)
	} else if ok {
		o.setKey(o.groupKey)
		o.emitPut(before, b.headers[max(retracted, added)])
	}
	return after
}

func (o *groupBy) see(call int, args []byte, change int) bool {
	key := append(append(binary.AppendUvarint(o.distinctKey[:0], uint64(call)), o.groupKey...), args...)
	o.distinctKey = key
	stored, found := o.distinct.Get(key)
	switch {
	case o.until != 0:
		return o.seeInPast(key, stored, change)
	case found && !o.step.Retract:
		return false // a stream needs no count, and the changelog no record
	case o.pastCounts != nil:
		o.pastCounts.replace(key, untimedRow(stored), o.from)
	}
	rows, _ := binary.Varint(stored)
	rows += int64(change)
	if rows <= 0 {
		o.distinct.Delete(key)
		return found
	}
	o.distinctKey = binary.AppendVarint(key, rows)
	o.distinct.Put(key, o.distinctKey[len(key):])
	return !found
}

func (o *groupBy) advance(watermark int64) { o.ended = watermark == endOfTime }

// resume gives a query over history without GROUP BY its one row, even if it has read no rows. With the
// semantics postgres, any other query has that row from its start.
func (o *groupBy) resume() (more bool, err error) {
	atStart := o.c.plan.Postgres() && o.c.plan.Mode != plan.History && o.past == nil
	if (o.ended || atStart) && o.step.Keys == 0 && o.c.config.ID.Index == 0 {
		if _, found := o.groups.Get(nil); !found {
			o.load(nil)
			stored, _ := o.encode()
			o.groups.Put(nil, stored)
			o.emitPut(nil, record.Headers{})
		}
	}
	return false, nil
}

func (o *groupBy) bufferBytes(free bool) int {
	if free {
		o.groupKey, o.held = nil, nil // the key points into an inbox's buffer
	}
	n := o.group.bufferBytes(free) + release(free, &o.distinctKey)
	if o.held != nil {
		n += 2*heldSlots + 16*cap(o.held.rows)
	}
	return n
}
