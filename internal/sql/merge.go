package sql

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"unsafe"

	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// merger holds back the changes of a push query's table, and keeps only the latest of each key.
// It applies the query's LIMIT, which counts the rows that the client receives.
type merger struct {
	limit    *exec.RowLimit
	maxBytes int
	send     func(exec.Row)

	held  map[string]heldRow
	bytes int
	// since is the clock's time, in ms, of the step that added the first held row, or 0.
	since       int64
	added, sent int64
	key         []byte
}

type heldRow struct {
	exec.Row
	// number orders the rows by their latest change.
	number int64
	bytes  int
}

// add copies a row.
func (m *merger) add(row exec.Row) {
	m.key = m.key[:0]
	for _, v := range row.Key {
		m.key = types.AppendValue(m.key, v)
	}
	row.Key, row.Values = nil, slices.Clone(row.Values)
	size := len(m.key) + int(unsafe.Sizeof(heldRow{}))
	for i, v := range row.Values {
		row.Values[i].Bytes, size = bytes.Clone(v.Bytes), size+int(unsafe.Sizeof(v))+len(v.Bytes)
	}
	if m.held == nil {
		m.held = map[string]heldRow{}
	}
	m.bytes, m.added = m.bytes+size-m.held[string(m.key)].bytes, m.added+1
	m.held[string(m.key)] = heldRow{row, m.added, size}
	if m.bytes > m.maxBytes {
		m.flush()
	}
}

// afterStep sends the held rows if they are due, and returns the query's status with the merger's needs.
func (m *merger) afterStep(status local.Status, now int64) local.Status {
	if len(m.held) > 0 {
		m.since = min(cmp.Or(m.since, now), now) // the clock may have been set back
		due := m.since + mergeTime.Milliseconds()
		if status.More {
			due = m.since + backlogMergeTime.Milliseconds()
		}
		if now >= due {
			m.flush()
		} else {
			status.WakeAt = min(status.WakeAt, due)
		}
	}
	if m.limit.Reached() {
		return local.Status{Done: true, LimitReached: true}
	}
	return status
}

func (m *merger) flush() {
	for _, row := range slices.SortedFunc(maps.Values(m.held), func(a, b heldRow) int { return cmp.Compare(a.number, b.number) }) {
		if !m.limit.Reached() {
			m.limit.Count()
			m.send(row.Row)
			m.sent++
		}
	}
	m.held, m.key, m.bytes, m.since = nil, nil, 0, 0
}
