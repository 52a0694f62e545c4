package pgsink

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// Topics have no order among them, so a row can arrive before the row that it refers to, and a delete before the
// changes of the rows that refer to it. This file holds such a record's partition back while the others go on.

const foreignKeyViolation = "23503"

const (
	// A held record is tried again after as long as it has waited, within these bounds.
	minHoldPause, maxHoldPause = 20 * time.Millisecond, 2 * time.Second
	// holdReportTime is how long a record waits before the status says so.
	holdReportTime = 5 * time.Second
	// maxTolerantHold is how long a record waits before errors.tolerance gives it up. Then no record waits for the
	// same time, or each row without a parent would stall its partition.
	maxTolerantHold = 30 * time.Second
)

var (
	errEarly = errors.New("the changes of the rows that refer to it have not arrived")
	// errHeld ends a batch at a record that waits.
	errHeld = errors.New("a record waits for another partition")
)

// heldRecord is the record at which a partition waits. Its times are monotonic.
type heldRecord struct {
	offset       int64
	since, retry time.Duration
	paused       bool
	problem      error
}

// hold pauses a record's partition and returns errHeld, or returns the cause if the record is to be given up.
func (w *writer) hold(r *plugin.SinkRecord, cause error) error {
	now, h := w.task.Mono(), w.held[r.Input]
	if h == nil || h.offset != int64(r.Raw.Offset) {
		h = &heldRecord{offset: int64(r.Raw.Offset), since: now}
	}
	if w.tolerant && now-h.since >= maxTolerantHold {
		w.holdsFrom = now + maxTolerantHold
	}
	if now < w.holdsFrom {
		return cause
	}
	p := &w.partitions[r.Input]
	h.problem = fmt.Errorf("offset %d of partition %d of %q waits for rows of other topics: %w; if they will not come, "+
		"add the missing row or drop the foreign key", h.offset, p.Number, p.Topic, cause)
	h.retry, h.paused = now+min(max(now-h.since, minHoldPause), maxHoldPause), true
	w.held[r.Input] = h
	w.task.Pause(r.Input, true)
	return errHeld
}

// release lets the partitions go on whose pause is over, and keeps the status up to date. It returns how long the
// next Poll may wait.
func (w *writer) release() (wait time.Duration) {
	wait, now := time.Minute, w.task.Mono()
	var problem error
	for input, h := range w.held {
		switch {
		case h == nil:
			continue
		case w.stored[input].Offset > h.offset:
			w.held[input] = nil
			continue
		case now < h.retry:
			wait = min(wait, h.retry-now)
		case h.paused:
			h.paused = false
			w.task.Pause(input, false)
		}
		if problem == nil && now-h.since >= holdReportTime {
			problem = h.problem
		}
	}
	if problem != nil || w.reportsHold {
		w.task.Report(problem)
		w.reportsHold = problem != nil
	}
	return wait
}

// fills reports whether one of the connector's topics seems to go to a table. A change event or a transform can
// name the table, so it also goes by the end of a topic's name.
func (c *connector) fills(table Name) bool {
	return slices.ContainsFunc(c.topics, func(topic string) bool {
		last := topic[strings.LastIndexByte(topic, '.')+1:]
		for _, renamed := range [...]string{topic, last} {
			if name, err := c.tableName(renamed, table.Schema, last); err == nil && name.Table == table.Table {
				return true
			}
		}
		return false
	})
}

// guards returns the cascades that a delete must not set off, because the rows that they would change have their
// own events. It cannot wait for events that follow it in its own topic: those of a table that refers to itself.
//
// After a change of the key, the rows live on. Their events restore them, but not what the cascade has removed further on.
func (l *layout) guards(rekeys bool) []Cascade {
	return slices.DeleteFunc(slices.Clone(l.cascades), func(c Cascade) bool { return rekeys && !c.Continues || !rekeys && c.Own })
}

// isSuperseded reports whether the batch's next change of an upsert's row replaces or deletes it. Such an upsert
// must not wait for a row that it refers to, which may have come and gone.
func (w *writer) isSuperseded(c *change) bool {
	if c.action != Upsert {
		return false
	}
	key := c.appendKey(nil)
	for i := range w.batch {
		later := &w.batch[i]
		if later.layout == nil || later.layout.table != c.layout.table || later.record.Input != c.record.Input ||
			later.record.Raw.Offset <= c.record.Raw.Offset || later.action == Truncate {
			continue
		}
		if w.text = later.appendKey(w.text[:0]); bytes.Equal(w.text, key) {
			return later.action == Delete || later.action == Upsert
		}
	}
	return false
}
