package pgsink

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// A table that is dropped and created again loses its rows without tombstones, so a sink that deletes keeps those that
// the new table lacks. Either the topic is new, and the table of offsets still has the old one's progress, or its
// log start offset has passed records that the sink has written. The partition's state then says so, until a user
// changes its offset.

// copyState is a partition's state. docs/format/connectors.md describes its encoding.
type copyState struct {
	// clearedBelow is the highest result of plugin.CopyingTask.ClearedBelow, or -1 if the latest was.
	clearedBelow int64
	// stale says that the copy may have rows that the topic has lost.
	stale bool
}

func readCopyState(stored []byte) copyState {
	r := codec.NewReader(stored)
	s := copyState{r.Varint(-1, math.MaxInt64), r.Bool()}
	if r.Err() != nil {
		return copyState{clearedBelow: -1}
	}
	return s
}

// openCopies reads the partitions' states. replaced is Offsets.Replaced.
func (w *writer) openCopies(replaced []int) {
	if w.copying, _ = w.task.(plugin.CopyingTask); !w.deletes || w.copying == nil {
		return
	}
	for input, p := range w.partitions {
		if w.copies = append(w.copies, readCopyState(p.State)); w.copies[input].stale {
			w.warnOfStaleRows(input)
		}
	}
	for _, input := range replaced {
		if w.stored[input].Offset == 0 { // otherwise an earlier release has met the new topic, and a user may have made the repair
			w.setCopy(input, copyState{w.copies[input].clearedBelow, true})
		}
	}
}

// checkCleared follows each Poll, before its records are written.
func (w *writer) checkCleared() {
	for input, s := range w.copies {
		switch below := w.copying.ClearedBelow(input); {
		case below < 0 || s.clearedBelow < 0:
			s.clearedBelow = below
		case below > s.clearedBelow:
			s = copyState{below, s.stale || w.stored[input].Offset > s.clearedBelow}
		}
		w.setCopy(input, s)
	}
}

func (w *writer) setCopy(input int, s copyState) {
	old := w.copies[input]
	if s.stale && !old.stale {
		w.warnOfStaleRows(input)
	}
	if w.copies[input] = s; s != old {
		w.task.Store(input, codec.AppendBool(codec.AppendVarint(nil, s.clearedBelow), s.stale))
	}
}

func (w *writer) warnOfStaleRows(input int) {
	w.copying.Warn(fmt.Errorf("the topic %q or its table was created again, so the copy keeps any rows that the new one lacks: "+
		"stop the connector, empty the copy, run polylog connector offsets --reset, and resume it", w.partitions[input].Topic))
}
