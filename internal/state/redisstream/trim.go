package redisstream

import (
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// Trim says what is removed from the beginning of a log. The zero value removes nothing.
type Trim struct {
	By   TrimBy
	Refs Refs
	// Keep is how many entries stay.
	Keep int64
	// Least is the lowest entry id to keep. Before is the offset at which the proposer found
	// that id in the log.
	Least  record.EntryID
	Before record.Offset
	// Step, if not 0, makes the trim approximate: it ends at a multiple of Step offsets, and
	// removes at most Limit entries unless Limit is 0.
	Step, Limit int64
}

// TrimBy is the criterion of a Trim. The numbers are logged.
type TrimBy uint8

// The ways to trim.
const (
	TrimNothing TrimBy = iota
	TrimByCount
	TrimByID
)

// AppendTo appends the logged form (docs/format/redisstream.md).
func (t *Trim) AppendTo(dst []byte) []byte {
	dst = append(dst, byte(t.By), byte(t.Refs))
	if t.By == TrimByCount {
		dst = codec.AppendUvarint(dst, uint64(t.Keep))
	} else {
		dst = codec.AppendUvarint(appendID(dst, t.Least), uint64(t.Before))
	}
	return codec.AppendUvarint(codec.AppendUvarint(dst, uint64(t.Step)), uint64(t.Limit))
}

// ReadTrim reads what Trim.AppendTo wrote.
func ReadTrim(r *codec.Reader) Trim {
	t := Trim{By: TrimBy(r.Byte()), Refs: readRefs(r)}
	switch t.By {
	case TrimByCount:
		t.Keep = int64(r.Uvarint(math.MaxInt64))
	case TrimByID:
		t.Least, t.Before = readID(r), record.Offset(r.Uvarint(math.MaxInt64))
	default:
		r.Fail("a trim by %d", t.By)
	}
	t.Step, t.Limit = int64(r.Uvarint(math.MaxInt64)), int64(r.Uvarint(math.MaxInt64))
	return t
}

// Shorten trims a log; In.Group is unused. The result is the number of entries removed, as an
// int.
type Shorten struct {
	In
	Trim Trim
}

// AppendTo implements Command.
func (x *Shorten) AppendTo(dst []byte) []byte { return x.Trim.AppendTo(x.begin(dst, kindShorten)) }

func (x *Shorten) apply(s *State, _ record.LogTime, log Log) (any, error) {
	was := log.Ends().Len
	s.Trim(x.Partition, log, &x.Trim)
	return int(was - log.Ends().Len), nil
}

// Trim trims the log of a partition.
func (s *State) Trim(p record.PartitionID, log Log, t *Trim) {
	e := log.Ends()
	to := t.end(log, &e)
	if to <= e.Start {
		return
	}
	groups := s.referring(p, t.Refs)
	if t.Refs == OnlyAcked {
		t.sift(groups, log, to)
		return
	}
	for _, g := range groups {
		for l, ok := g.pendingEntries.next(e.Start); ok && l.Offset < to; l, ok = g.pendingEntries.next(l.Offset + 1) {
			if log.Has(l.Offset) {
				g.settle(l.ID)
			}
		}
	}
	log.Trim(to)
}

// end returns the log start offset after the trim, assuming that no group still needs the
// trimmed entries.
func (t *Trim) end(log Log, e *Ends) record.Offset {
	to := min(t.Before, e.End)
	switch {
	case t.By == TrimByCount:
		to = log.Skip(e.Start, max(e.Len-t.Keep, 0))
	case e.LastID.Compare(t.Least) < 0:
		to = e.End // also trim the entries appended since the proposer computed t.Before
	}
	if t.Limit > 0 && t.Limit < e.Len {
		to = min(to, log.Skip(e.Start, t.Limit))
	}
	if t.Step > 0 && to < e.End {
		to -= to % record.Offset(t.Step)
	}
	return to
}

// sift removes the entries below the given offset that all groups have acknowledged. An exact
// trim by count continues beyond that offset, to make up for the entries that had to stay.
func (t *Trim) sift(groups []*Group, log Log, to record.Offset) {
	e := log.Ends()
	unread := e.End
	for _, g := range groups {
		if g.position.ID.Compare(e.LastID) < 0 {
			unread = min(unread, g.position.Next)
		}
	}
	pending := nextPending(groups, e.Start)
	log.Trim(min(to, unread, pending))
	e = log.Ends()
	surplus := e.Len
	if t.By == TrimByCount && t.Step == 0 {
		to, surplus = e.End, e.Len-t.Keep
	}
	var doomed []record.Offset
	for o, n := e.Start, 0; o < min(to, unread) && int64(len(doomed)) < surplus && n < maxSifted; o, n = log.Skip(o, 1), n+1 {
		if pending < o {
			pending = nextPending(groups, o)
		}
		if o < pending || fault.On(fault.TrimPending) {
			doomed = append(doomed, o)
		}
	}
	if len(doomed) > 0 {
		log.Delete(doomed, record.EntryID{})
	}
}

// nextPending returns the first offset at or after o that is pending in any of the groups.
func nextPending(groups []*Group, o record.Offset) record.Offset {
	first := record.Offset(math.MaxInt64)
	for _, g := range groups {
		if l, ok := g.pendingEntries.next(o); ok {
			first = min(first, l.Offset)
		}
	}
	return first
}
