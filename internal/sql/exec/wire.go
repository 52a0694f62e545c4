package exec

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// The first byte of the value of an inbox's record: see docs/format/sql-exchange.md.
const (
	// Below tagMark, the two low bits are a rowKind. With tagPair, the previous row comes first.
	tagKind = 0x03
	tagPair = 0x04
	tagMark = 0x08
)

// The flags of a mark.
const (
	flagIdle = 1 << iota
	flagDone
	flagLoaded
	flagChained
	flagLost
	flagMerged
)

var errInbox = errors.New("an inbox holds a record that this version cannot read")

// appendKey appends the given columns of one row so that equal keys have equal bytes.
func appendKey(dst []byte, columns []*types.Vector, row int) []byte {
	for _, v := range columns {
		if kind := v.Type.Kind; kind == types.Double || v.Type.Nested() {
			dst = function.Canonical(dst, v.Type, v.At(row))
		} else {
			dst = v.AppendEncoded(dst, row)
		}
	}
	return dst
}

// mark says how far a sender has come. It follows the rows that it accounts for.
type mark struct {
	// time is the sender's stream time, from which receivers compute their watermarks.
	time int64
	// progress is the timestamp that the sender has reached, for which a join waits. For a source it
	// is the highest that it has sent, and equals time unless the source is chained.
	progress int64
	// idle means that the sender does not hold the watermark back, and done that it has ended.
	idle, done bool
	// loaded means that the sender has processed all that its sources held at the query's start. It is
	// set only with plan.Settings.TableFirst, and not in a query over history, where done says this.
	loaded bool
	// chained means that the time depends on queries that write a source: see Rounds.
	chained bool
	// lost is for the join that looks up the past rows of the sender's table.
	lost lostPast
	// merged is set only in a stage that writes a table: see noteMerged.
	merged Period
	// offsets are how far the source partitions above the sender have been processed, sorted by task.
	offsets []SourceOffset
}

// unheard returns the mark of a sender that has sent nothing.
func unheard() mark { return mark{time: noTime, progress: noTime} }

func (m *mark) equal(o *mark) bool {
	return m.time == o.time && m.progress == o.progress && m.idle == o.idle && m.done == o.done && m.loaded == o.loaded &&
		m.chained == o.chained && m.lost == o.lost && m.merged == o.merged && slices.Equal(m.offsets, o.offsets)
}

// set makes m a copy of o.
func (m *mark) set(o *mark) {
	offsets := append(m.offsets[:0], o.offsets...)
	*m = *o
	m.offsets = offsets
}

func (m *mark) append(dst []byte) []byte {
	var flags byte
	if m.idle {
		flags |= flagIdle
	}
	if m.done {
		flags |= flagDone
	}
	if m.loaded {
		flags |= flagLoaded
	}
	if m.chained {
		flags |= flagChained
	}
	if m.lost.rows > 0 {
		flags |= flagLost
	}
	if !m.merged.Empty() {
		flags |= flagMerged
	}
	dst = codec.AppendVarint(codec.AppendVarint(append(dst, flags), m.time), m.progress)
	if m.lost.rows > 0 {
		dst = codec.AppendVarint(codec.AppendVarint(dst, m.lost.rows), m.lost.keys)
	}
	if !m.merged.Empty() {
		dst = codec.AppendVarint(codec.AppendVarint(dst, m.merged.From), m.merged.Until)
	}
	dst = codec.AppendUvarint(dst, uint(len(m.offsets)))
	for _, o := range m.offsets {
		dst = codec.AppendVarint(o.Task.append(dst), o.Offset)
	}
	return dst
}

func (m *mark) read(r *codec.Reader) {
	flags := r.Byte()
	m.idle, m.done, m.loaded, m.chained = flags&flagIdle != 0, flags&flagDone != 0, flags&flagLoaded != 0, flags&flagChained != 0
	m.time, m.progress = r.Varint(noTime, math.MaxInt64), r.Varint(noTime, math.MaxInt64)
	m.lost = lostPast{}
	if flags&flagLost != 0 {
		m.lost = lostPast{rows: r.Varint(0, math.MaxInt64), keys: r.Varint(0, math.MaxInt64)}
	}
	m.merged = Period{}
	if flags&flagMerged != 0 {
		m.merged = Period{From: r.Varint(0, math.MaxInt64), Until: r.Varint(0, math.MaxInt64)}
	}
	m.offsets = m.offsets[:0]
	for range r.Count(math.MaxInt32, 3) {
		m.offsets = append(m.offsets, SourceOffset{Task: readTaskID(r), Offset: record.Offset(r.Varint(0, math.MaxInt64))})
	}
}

// offset returns how far a source task's partition has been processed, or -1.
func (m *mark) offset(task TaskID) record.Offset {
	i, found := slices.BinarySearchFunc(m.offsets, task, func(o SourceOffset, task TaskID) int { return o.Task.compare(task) })
	if !found {
		return -1
	}
	return m.offsets[i].Offset
}

func (id TaskID) compare(o TaskID) int {
	return cmp.Or(cmp.Compare(id.Stage, o.Stage), cmp.Compare(id.Index, o.Index))
}

func (id TaskID) append(dst []byte) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(dst, uint(id.Stage)), uint(id.Index))
}

func readTaskID(r *codec.Reader) TaskID {
	return TaskID{Stage: int(r.Uvarint(math.MaxInt32)), Index: int(r.Uvarint(math.MaxInt32))}
}
