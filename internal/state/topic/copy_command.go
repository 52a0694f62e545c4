package topic

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// MirrorCommand is *AppendAt, *AbortCopied, *CopyState or *CopyLogStart. Batches come last in
// the logged form, where the store finds them.
type MirrorCommand interface {
	// AppendTo appends the logged form, to be read by DecodeMirrorCommand.
	AppendTo(dst []byte) []byte
}

// AppendAt appends batches of another cluster to a mirror partition, at the offsets that they have
// there. A repeated command fails, because the partition no longer ends at Expected.
type AppendAt struct {
	// Job, Task and Epoch name the claim under which the command is valid.
	Job   uint64
	Task  int32
	Epoch uint64

	Partition record.PartitionID
	// Expected is the partition's end before the command, and End the one after it.
	Expected, End record.Offset
	// LogStart is the source's log start offset, at most End.
	LogStart record.Offset
	// SourceEpoch is the source's leader epoch of the last batch, or -1.
	SourceEpoch record.Epoch
	Missing     Missing
	// Notes has one element for each batch.
	Notes []BatchNote
	// Batches are whole batches with rising base offsets. If End is above Expected, the last one ends there.
	Batches []byte
}

// Missing describes the entries of a stream that the source has deleted or trimmed before they were copied.
type Missing struct {
	// Spans are ascending, and lie between AppendAt's Expected and End.
	Spans []Span
	// HighestID is the highest id that is known among them, or zero.
	HighestID record.EntryID
}

// Add adds the offsets [from, to), which follow those added before. It ignores an empty range.
func (m *Missing) Add(from, to record.Offset) {
	switch n := len(m.Spans); {
	case from >= to:
	case n > 0 && m.Spans[n-1].Last+1 == from:
		m.Spans[n-1].Last = to - 1
	default:
		m.Spans = append(m.Spans, Span{from, to - 1})
	}
}

// Within reports whether the spans are ascending and lie in [start, end).
func (m *Missing) Within(start, end record.Offset) bool {
	for _, s := range m.Spans {
		if s.First < start || s.Last >= end {
			return false
		}
		start = s.Last + 1
	}
	return true
}

// appendTo encodes the spans as distances, the first from start.
func (m *Missing) appendTo(dst []byte, start record.Offset) []byte {
	dst = codec.AppendUvarint(dst, uint(len(m.Spans)))
	for _, s := range m.Spans {
		dst, start = codec.AppendVarint(codec.AppendVarint(dst, s.First-start), s.Last-s.First), s.Last+1
	}
	if len(m.Spans) > 0 {
		dst = appendEntryID(dst, m.HighestID)
	}
	return dst
}

func readMissing(r *codec.Reader, start, end record.Offset) (m Missing) {
	for range r.Count(math.MaxInt32, 2) {
		first := start + record.Offset(r.Varint(0, int64(end-start-1)))
		start = first + record.Offset(r.Varint(0, int64(end-first-1))) + 1
		m.Add(first, start)
	}
	if len(m.Spans) > 0 {
		m.HighestID = readEntryID(r)
	}
	return m
}

// BatchNote says what apply cannot read from a batch's header.
type BatchNote struct {
	// Aborts is set for a marker that aborts its transaction.
	Aborts bool
	// Filler is set for an empty batch that the source does not have. It ends a gap at the end of the
	// log, so that readers advance past that gap.
	Filler bool
	Origin
}

// Origin is what another Polylog has assigned to a batch. It is zero for a batch from Kafka.
type Origin struct {
	// ID is the entry id of the batch's first offset, and Time the log time of its append.
	ID       record.EntryID
	Time     record.LogTime
	Priority uint8
	// Queued is set for a batch of a declared queue, which has the remaining fields. TTL counts from Time, in
	// ms, and is -1 for no limit. Due is when the records may be delivered, or 0 for at once.
	Queued    bool
	TTL       int64
	Due       record.LogTime
	BodyBytes int64
}

// Span is the offsets [First, Last], such as those of a batch.
type Span struct{ First, Last record.Offset }

// AppendTo appends the form that ReadOrigin reads.
func (o Origin) AppendTo(dst []byte) []byte {
	dst = codec.AppendBool(append(codec.AppendVarint(appendEntryID(dst, o.ID), o.Time), o.Priority), o.Queued)
	if o.Queued {
		dst = codec.AppendVarint(codec.AppendVarint(codec.AppendVarint(dst, o.TTL), o.Due), o.BodyBytes)
	}
	return dst
}

// ReadOrigin reads an origin.
func ReadOrigin(r *codec.Reader) Origin {
	o := Origin{ID: readEntryID(r), Time: readTime(r), Priority: r.Byte(), Queued: r.Bool()}
	if o.Queued {
		o.TTL, o.Due, o.BodyBytes = r.Varint(-1, math.MaxInt64), record.LogTime(r.Varint(0, math.MaxInt64)), r.Varint(0, math.MaxInt64)
	}
	return o
}

// CopyState gives a mirror partition the state that its source has besides the batches: what is settled,
// Redis and share groups, deleted records. It is refused unless the partition has the records that the source had.
type CopyState struct {
	Job       uint64
	Partition record.PartitionID
	// State comes from the source's shard, and may be malformed.
	State []byte
}

// AppendTo implements MirrorCommand.
func (c *CopyState) AppendTo(dst []byte) []byte {
	return append(codec.AppendUvarint(codec.AppendUvarint(append(dst, kindCopyState), c.Job), c.Partition), c.State...)
}

// CopyLogStart raises the log start offset of a mirror partition to its source's. It changes nothing if the
// partition has its own retention or ends below that offset.
type CopyLogStart struct {
	Job       uint64
	Partition record.PartitionID
	LogStart  record.Offset
}

// AppendTo implements MirrorCommand.
func (c *CopyLogStart) AppendTo(dst []byte) []byte {
	return codec.AppendVarint(codec.AppendUvarint(codec.AppendUvarint(append(dst, kindCopyLogStart), c.Job), c.Partition), c.LogStart)
}

// AbortCopied appends abort markers to a mirror partition in phase Opening. It skips the markers of
// producers without an open transaction, so it is idempotent.
type AbortCopied struct {
	Partition record.PartitionID
	Markers   []byte
}

// The first byte of a MirrorCommand.
const (
	kindAppendAt     = 1
	kindAbortCopied  = 2
	kindCopyState    = 3
	kindCopyLogStart = 4
)

// The bits of a BatchNote's first byte.
const (
	noteAborts = 1 << iota
	noteFiller
	noteOrigin
	noteFlags = 1<<iota - 1
)

// AppendTo implements MirrorCommand.
func (c *AppendAt) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendVarint(codec.AppendUvarint(append(dst, kindAppendAt), c.Job), c.Task), c.Epoch)
	dst = codec.AppendVarint(codec.AppendVarint(codec.AppendUvarint(dst, c.Partition), c.Expected), c.End)
	dst = codec.AppendVarint(codec.AppendVarint(dst, c.LogStart), c.SourceEpoch)
	dst = codec.AppendUvarint(c.Missing.appendTo(dst, c.Expected), uint(len(c.Notes)))
	for i := range c.Notes {
		dst = c.Notes[i].appendTo(dst)
	}
	return append(dst, c.Batches...)
}

func (n *BatchNote) appendTo(dst []byte) []byte {
	var flags byte
	if n.Aborts {
		flags |= noteAborts
	}
	if n.Filler {
		flags |= noteFiller
	}
	if n.Origin == (Origin{}) {
		return append(dst, flags)
	}
	return n.AppendTo(append(dst, flags|noteOrigin))
}

func readNote(r *codec.Reader) BatchNote {
	flags := r.Uvarint(noteFlags)
	n := BatchNote{Aborts: flags&noteAborts != 0, Filler: flags&noteFiller != 0}
	if flags&noteOrigin != 0 {
		n.Origin = ReadOrigin(r)
	}
	return n
}

// AppendTo implements MirrorCommand.
func (c *AbortCopied) AppendTo(dst []byte) []byte {
	return append(codec.AppendUvarint(append(dst, kindAbortCopied), c.Partition), c.Markers...)
}

// DecodeMirrorCommand reads what AppendTo wrote. The command's bytes alias b.
func DecodeMirrorCommand(b []byte) (cmd MirrorCommand, err error) {
	r := codec.NewReader(b)
	switch kind := r.Byte(); kind {
	case kindAppendAt:
		c := &AppendAt{
			Job: r.Uvarint(math.MaxUint64), Task: int32(r.Varint(math.MinInt32, math.MaxInt32)), Epoch: r.Uvarint(math.MaxUint64),
			Partition: record.PartitionID(r.Uvarint(math.MaxUint64)), Expected: readOffset(&r), End: readOffset(&r), LogStart: readOffset(&r),
			SourceEpoch: record.Epoch(r.Varint(math.MinInt32, math.MaxInt32)),
		}
		c.Missing = readMissing(&r, c.Expected, c.End)
		c.Notes = make([]BatchNote, r.Count(math.MaxInt32, record.HeaderSize))
		for i := range c.Notes {
			c.Notes[i] = readNote(&r)
		}
		c.Batches, cmd = b[len(b)-r.Len():], c
	case kindAbortCopied:
		c := &AbortCopied{Partition: record.PartitionID(r.Uvarint(math.MaxUint64))}
		c.Markers, cmd = b[len(b)-r.Len():], c
	case kindCopyState:
		c := &CopyState{Job: r.Uvarint(math.MaxUint64), Partition: record.PartitionID(r.Uvarint(math.MaxUint64))}
		c.State, cmd = b[len(b)-r.Len():], c
	case kindCopyLogStart:
		cmd = &CopyLogStart{Job: r.Uvarint(math.MaxUint64), Partition: record.PartitionID(r.Uvarint(math.MaxUint64)), LogStart: readOffset(&r)}
	default:
		r.Fail("command kind %d", kind)
	}
	if err := r.Err(); err != nil {
		return nil, fmt.Errorf("decoding a command of a mirror: %w", err)
	}
	return cmd, nil
}
