package pgsink

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// A copy is stale if it may differ from its topic in rows that no later record repairs. The evidence stays until a user
// changes the sink's offsets. The table of offsets has it, so that it outlasts the task and the connector. So has each
// partition's state, which outlasts a restore of the database, and which a flush reads.

// Staleness says why a copy is stale. The numbers are stored.
type Staleness int32

const (
	notStale Staleness = iota
	// cleared means that a sink which deletes has written rows that the topic has lost without tombstones. Either the
	// topic is new, and the table of offsets still has the old one's progress, or its log start offset has passed them.
	cleared
	// rolledBack means that a user has accepted the rollback of a table. Its query does not know the lost changes, so it
	// never takes them back.
	rolledBack
	// offsetsLost means that the database had no offset for a partition that the sink had written.
	offsetsLost
)

const howToCopyAgain = "stop the connector, truncate its tables, run polylog connector offsets --reset, and resume it"

// problem returns nil for notStale.
func (s Staleness) problem(topic string) error {
	switch s {
	case notStale:
		return nil
	case cleared:
		return fmt.Errorf("the topic %q or its table was created again, as after a failover, so the copy keeps any rows that the new one lacks: %s", topic, howToCopyAgain)
	case rolledBack:
		return fmt.Errorf("a rollback of %q was accepted, so the copy may have wrong, surplus or missing rows: %s", topic, howToCopyAgain)
	default:
		return fmt.Errorf("the database had lost the offsets of %q, as after a restore to before the sink's first start, so the copy may lack earlier rows. "+
			"If the topics still have all rows, %s; otherwise repair the copy, and set the offsets", topic, howToCopyAgain)
	}
}

// copyState is a partition's state. docs/format/connectors.md describes its encoding.
type copyState struct {
	// clearedBelow is the highest result of plugin.CopyingTask.ClearedBelow, or -1 if the latest was or the sink does not delete.
	clearedBelow int64
	stale        Staleness
	// written says that the database has got records of the partition.
	written bool
}

func readCopyState(stored []byte) copyState {
	r := codec.NewReader(stored)
	s := copyState{r.Varint(-1, math.MaxInt64), Staleness(r.Varint(0, math.MaxInt32)), r.Bool()}
	if r.Err() != nil {
		return copyState{clearedBelow: -1}
	}
	return s
}

// checkCopy is plugin.Class.CheckCopy.
func checkCopy(topic string, state []byte) error { return readCopyState(state).stale.problem(topic) }

// openCopies reads the partitions' states. marks is Offsets.Stale.
func (w *writer) openCopies(marks map[string]Staleness) {
	for input, p := range w.partitions {
		s := readCopyState(p.State)
		w.copies = append(w.copies, s)
		s.stale = cmp.Or(s.stale, marks[p.Topic])
		if s.stale != notStale {
			w.task.Warn(s.stale.problem(p.Topic))
		}
		w.setCopy(input, s)
	}
}

// checkReplaced takes Offsets.Replaced.
func (w *writer) checkReplaced(ctx context.Context, replaced []int) error {
	for _, input := range replaced {
		if w.deletes && w.stored[input].Offset == 0 { // otherwise an earlier release has met the new topic, and a user may have made the repair
			if err := w.markStale(ctx, input, cleared); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkCleared follows each Poll, before its records are written.
func (w *writer) checkCleared(ctx context.Context) error {
	if !w.deletes {
		return nil
	}
	for input := range w.copies {
		below := w.task.ClearedBelow(input)
		if w.hasWrittenBelow(input, below) {
			if err := w.markStale(ctx, input, cleared); err != nil {
				return err
			}
		}
		if s := w.copies[input]; below < 0 || below > s.clearedBelow {
			s.clearedBelow = below
			w.setCopy(input, s)
		}
	}
	return nil
}

// hasWrittenBelow reports whether a new log start offset has passed records that are in the copy. A task without a
// state, as at a standby that has taken over, goes by the last record that was written.
func (w *writer) hasWrittenBelow(input int, start int64) bool {
	at := w.stored[input]
	if known := w.copies[input].clearedBelow; known >= 0 {
		return start > known && at.Offset > known
	}
	return !at.Last.IsZero() && at.Last.Offset < start && (w.partitions[input].Mirrored || w.task.SQLTopic(input).Table)
}

// markStale must precede the write that removes the sign of the cause.
func (w *writer) markStale(ctx context.Context, input int, cause Staleness) error {
	s, topic := w.copies[input], w.partitions[input].Topic
	if s.stale != notStale {
		return nil
	}
	if err := w.db.MarkStale(ctx, w.owner, topic, cause); err != nil {
		return err
	}
	s.stale = cause
	w.setCopy(input, s)
	w.task.Warn(cause.problem(topic))
	return nil
}

func (w *writer) setCopy(input int, s copyState) {
	if s != w.copies[input] {
		w.copies[input] = s
		w.task.Store(input, codec.AppendBool(codec.AppendVarint(codec.AppendVarint(nil, s.clearedBelow), int64(s.stale)), s.written))
	}
}
