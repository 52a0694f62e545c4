package pgsink

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/debezium"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// This file merges a task's partitions into the order in which their changes happened at the source (ADR 78).

// origin is a record's place in the source's order.
type origin struct {
	// source is a hash of the source's name. commit and lsn are the two numbers of source.sequence: the end of the
	// transaction before the record's, and the record's own LSN. commit is 0 for a record without them.
	source, commit, lsn uint64
	// millis is the record's timestamp, which a source sets in the same order.
	millis int64
}

// originOf returns a record's origin. previous is that of the record before it in its partition.
func originOf(r *plugin.SinkRecord, previous origin) origin {
	o := origin{millis: r.Raw.Timestamp}
	if r.Raw.Value == nil && previous.millis == o.millis { // the tombstone after a delete event
		return previous
	}
	sequence := strings.Trim(debezium.Source(r.Value, "sequence").Value.Text(), `[]"`)
	if commit, lsn, found := strings.Cut(sequence, `","`); found {
		o.source = xxhash.Sum64String(debezium.Source(r.Value, "name").Value.Text())
		o.commit, _ = strconv.ParseUint(commit, 10, 64) // another database's sequence gives 0
		o.lsn, _ = strconv.ParseUint(lsn, 10, 64)
	}
	return o
}

// compareTransactions returns 0 if two records may be of one transaction.
func (o origin) compareTransactions(other origin) int {
	if o.commit != 0 && other.commit != 0 && o.source == other.source {
		return cmp.Compare(o.commit, other.commit)
	}
	return cmp.Compare(o.millis, other.millis)
}

func (o origin) precedes(other origin) bool {
	return cmp.Or(o.compareTransactions(other), cmp.Compare(o.commit, other.commit), cmp.Compare(o.lsn, other.lsn)) < 0
}

// queue has the changes of a partition that are read and not written.
type queue struct {
	changes []queued
	// taken counts those that are in the present batch.
	taken int
	// last is the origin of the last record that was read.
	last origin
	// held keeps the partition out of the batch, and ended says that it has no record to read.
	held, ended bool
}

type queued struct {
	change
	origin origin
}

// size is about the memory of a queued change: its record, the values' text, and the structs.
func (c *change) size() int { return 2*(len(c.record.Raw.Key)+len(c.record.Raw.Value)) + 512 }

func isLinked(c change) bool { return c.layout != nil && c.layout.table.Linked }

// isExhausted reports whether a batch would need the partition's next records.
func (q *queue) isExhausted() bool { return !q.held && q.taken == len(q.changes) }

// isQueued reports whether a partition has a queued change at or above an offset.
func (w *writer) isQueued(input int, offset int64) bool {
	if w.queues == nil {
		return false
	}
	changes := w.queues[input].changes
	return len(changes) > 0 && int64(changes[len(changes)-1].record.Raw.Offset) >= offset
}

// read adds records to the exhausted queues, and waits for some at most for the given time.
func (o *orderedWriter) read(ctx context.Context, wait time.Duration) error {
	for input := range o.queues {
		o.task.Pause(input, !o.queues[input].isExhausted())
	}
	records, err := o.poll(ctx, max(o.batchSize/len(o.queues), leastRead), wait)
	if err != nil {
		return err
	}
	o.arena, o.cells = data.Arena{}, nil // the changes outlive the next Poll
	changes, err := o.translate(ctx, records, nil)
	if err != nil {
		return err
	}
	for _, c := range changes {
		q := &o.queues[c.record.Input]
		q.last = originOf(c.record, q.last)
		c.record = &plugin.SinkRecord{Input: c.record.Input, Raw: c.record.Raw, EntryID: c.record.EntryID}
		q.changes = append(q.changes, queued{c, q.last})
	}
	for input := range o.queues {
		o.queues[input].ended = !o.ordering.Behind(input)
	}
	return nil
}

// earliest returns the queue with the earliest change that is neither taken nor held, or nil. It reads first
// if a partition may have an earlier one.
func (o *orderedWriter) earliest(ctx context.Context) (first *queue, _ error) {
	for input := 0; input < len(o.queues); input++ {
		switch q := &o.queues[input]; {
		case q.isExhausted() && !q.ended:
			if err := o.read(ctx, maxHoldPause); err != nil {
				return nil, err
			}
			first, input = nil, -1
		case q.held || q.isExhausted():
		case first == nil || q.changes[q.taken].origin.precedes(first.changes[first.taken].origin):
			first = q
		}
	}
	return first, nil
}

// merge returns the next batch of the partitions that are not held, and whether a limit has ended it. If possible, it
// ends between two of the source's transactions. With alike it has either deletes or writes of linked tables, not both.
func (o *orderedWriter) merge(ctx context.Context, alike bool) (batch []change, full bool, _ error) {
	defer func() {
		for input := range o.queues {
			o.queues[input].taken = 0
		}
	}()
	var last origin
	var removes, writes bool
	for size := 0; size < batchBytes<<o.doublings; {
		q, err := o.earliest(ctx)
		if q == nil {
			return batch, false, err
		}
		next := q.changes[q.taken]
		next.continues = batch != nil && next.origin.compareTransactions(last) == 0
		if !next.continues && len(batch) >= o.batchSize<<o.doublings {
			break
		}
		if isLinked(next.change) {
			removes, writes = removes || next.action >= Delete, writes || next.action < Delete
		}
		if alike && removes && writes {
			return batch, false, nil
		}
		o.checkOvertaken(&next)
		o.checkCascades(&next.change)
		q.taken++
		batch, last, size = append(batch, next.change), next.origin, size+next.size()
	}
	return batch, true, nil
}

// dropWritten removes the changes that are written, and returns the memory of the others.
func (o *orderedWriter) dropWritten() (size int) {
	for input := range o.queues {
		q := &o.queues[input]
		q.held = false
		q.changes = slices.DeleteFunc(q.changes, func(c queued) bool {
			isWritten := int64(c.record.Raw.Offset) < o.stored[input].Offset
			if isWritten {
				o.written[input] = c.origin
			}
			return isWritten
		})
		if len(q.changes) == 0 {
			q.changes = nil
		}
		for i := range q.changes {
			size += q.changes[i].size()
		}
	}
	return size
}
