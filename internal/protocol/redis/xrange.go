package redis

import (
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/redis/fields"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
)

// errMuch ends an answer that would be too large.
var errMuch = errors.New("the answer would be too large: ask for fewer entries at a time with COUNT")

// walk calls fn for the entries of a stream in the offsets [from, to), until fn returns false.
// The record is valid only during the call. The parameter want estimates how many entries will
// be needed. walk waits while the memory budget has no room for the next entry.
func (s *session) walk(p *shard.Partition, from, to record.Offset, want int64, fn func(id, *record.Record) bool) error {
	log, err := p.Log()
	if err != nil {
		return err
	}
	v := log.View()
	defer v.Release()
	return s.walkView(&v, from, to, want, fn)
}

// walkView is walk for a reply that reads the stream more than once.
func (s *session) walkView(v *shard.LogView, from, to record.Offset, want int64, fn func(id, *record.Record) bool) error {
	if err := s.checkReader(); err != nil { // the view has fixed which entries there are
		return err
	}
	defer func() { s.memory.Resize(min(s.memory.Size(), len(s.B))) }()
	slack, lacks := leastRead, 0 // the variable lacks is the size of a batch or entry that did not fit
	for from = max(from, v.Start); from < min(to, v.End); {
		size := min(int(min(max(want, 0), int64(to-from), mostRead))*s.entrySize+slack, mostRead)
		room, err := s.reserveRead(max(lacks, leastRead), size)
		if err != nil {
			return err
		}
		done, waited, resume := false, lacks, from
		s.result.MaxBatch, lacks = room, 0
		next, err := v.Entries(&s.result, from, min(size, room), func(i id, r *record.Record) error {
			n := len(r.Key) + len(r.Value) + entryOverhead
			if r.Offset < to && n > waited && !s.memory.Try(s.cost(n)+s.result.Size) {
				lacks, resume = max(n, s.result.Size), r.Offset
				return record.SkipRest
			}
			waited = 0
			want--
			if r.Offset >= to || !fn(i, r) {
				done = true
				return record.SkipRest
			}
			return nil
		})
		lacks = max(lacks, s.result.Oversize)
		if s.result.Size > 0 {
			s.entrySize, s.lastRead = min(s.result.Size/max(int(next-from), 1), firstBuffer), s.result.Size
		}
		s.result.Release()
		switch {
		case err != nil:
			return err
		case lacks > 0:
			from = resume
		case done, next <= from:
			return nil
		default:
			from, slack = next, min(2*slack, mostRead)
		}
	}
	return nil
}

// maxReply returns the bytes that an answer may have if it is built in memory.
func (s *session) maxReply() int { return int(min(maxReply, s.server.opts.Budget.Limit())) }

// firstEntry returns the id and the offset of the first entry from an offset on; zero and -1
// if there is none.
func (s *session) firstEntry(st *stream, from record.Offset) (first id, at record.Offset, err error) {
	at = -1
	err = s.walk(st.part, from, math.MaxInt64, 1, func(i id, r *record.Record) bool {
		first, at = i, r.Offset
		return false
	})
	return first, at, err
}

// writeEntry writes an entry as all commands do: its id and its fields.
func (s *session) writeEntry(i id, r *record.Record) {
	s.Array(2)
	s.writeContent(i, r)
}

// writeContent writes an entry's id and fields. The fields are null for a deleted entry, whose
// record is nil.
func (s *session) writeContent(i id, r *record.Record) {
	s.ids.write(&s.Writer, i)
	if r == nil {
		s.NullArray()
		return
	}
	s.fields = fields.Unpack(s.fields[:0], r)
	s.Array(len(s.fields))
	for _, f := range s.fields {
		s.Bulk(f)
	}
}

// insertArray inserts the header of an array of n values at mark, for arrays whose length is
// known only after writing them.
func insertArray(w *resp.Writer, mark, n int) {
	var b [24]byte
	head := strconv.AppendInt(append(b[:0], '*'), int64(n), 10)
	w.B = slices.Insert(w.B, mark, append(head, '\r', '\n')...)
}

// writeEntries writes the entries in [from, to) as an array, and returns their number. It stops
// after count entries, or once the reply buffer has reached the size in bytes given by the last
// parameter.
func (s *session) writeEntries(v *shard.LogView, from, to record.Offset, count int64, full int) (n int, err error) {
	mark := len(s.B)
	if err := s.walkView(v, from, to, count, func(i id, r *record.Record) bool {
		s.writeEntry(i, r)
		n++
		return int64(n) < count && len(s.B) < full
	}); err != nil {
		s.B = s.B[:mark]
		return 0, err
	}
	insertArray(&s.Writer, mark, n)
	return n, nil
}

// writeRange is like writeEntries, but returns errMuch instead of truncating the reply.
func (s *session) writeRange(v *shard.LogView, from, to record.Offset, count int64, full int) error {
	mark := len(s.B)
	_, err := s.writeEntries(v, from, to, count, full)
	if len(s.B) >= full {
		s.B, err = s.B[:mark], errMuch
	}
	return err
}

// rangeOf is what XRANGE and XREVRANGE ask for.
type rangeOf struct {
	first, last id
	count       int64
}

// parse parses a range whose bounds are args[2] and args[3]. It returns the error reply, or "".
func (x *rangeOf) parse(args [][]byte, reverse bool) (refused string) {
	first, last := args[2], args[3]
	if reverse {
		first, last = last, first
	}
	var ok, none bool
	x.first, ok, none = parseBound(first, false)
	if !ok {
		return errID
	}
	if none {
		return "ERR invalid start ID for the interval"
	}
	x.last, ok, none = parseBound(last, true)
	if !ok {
		return errID
	}
	if none {
		return "ERR invalid end ID for the interval"
	}
	x.count = -1
	for rest := args[4:]; len(rest) > 0; rest = rest[2:] {
		if len(rest) == 1 || !is(rest[0], "count") {
			return errSyntax
		}
		x.count, ok = resp.Int(rest[1])
		if !ok {
			return errInteger
		}
		x.count = max(x.count, 0)
	}
	return ""
}

// offsets returns where in a stream the range lies.
func (x *rangeOf) offsets(v *shard.LogView) (from, to record.Offset, err error) {
	from, err = v.FindID(x.first)
	if err != nil || x.last == mostID {
		return from, v.End, err
	}
	to, err = v.FindID(x.last.Next())
	return from, to, err
}

func xrange(s *session, args [][]byte)    { s.answerRange(args, false) }
func xrevrange(s *session, args [][]byte) { s.answerRange(args, true) }

func (s *session) answerRange(args [][]byte, reverse bool) {
	var x rangeOf
	if refused := x.parse(args, reverse); refused != "" {
		s.Error(refused)
		return
	}
	st, ok := s.read(args[1])
	switch {
	case !ok:
		return
	case st == nil:
		s.Array(0)
		return
	case x.count == 0:
		s.NullArray()
		return
	case x.count < 0:
		x.count = atMost(0)
	}
	log, err := st.part.Log()
	if s.failed(err) {
		return
	}
	v := log.View()
	defer v.Release()
	from, to, err := x.offsets(&v)
	if s.failed(err) {
		return
	}
	to = min(to, s.multi.read.visibleEnd(st.part, args[1]))
	write, plan := s.writeRange, s.planForward
	if reverse {
		write, plan = s.writeReversed, s.planBackward
	}
	err = write(&v, from, to, x.count, s.maxBuffered())
	if errors.Is(err, errMuch) && s.mayWriteInPieces() {
		var r plannedRange
		r, err = plan(&v, from, to, x.count, math.MaxInt64)
		if err == nil {
			defer s.limitViews(&v).Stop()
			s.writePlanned(&r)
		}
	}
	s.failed(err)
}

// writeReversed is writeRange with the last entry first. It reads backwards piece by
// piece.
func (s *session) writeReversed(v *shard.LogView, from, to record.Offset, count int64, full int) error {
	mark, n := len(s.B), int64(0)
	step := record.Offset(min(count, maxBatchCount))
	var starts []int
	var piece []byte
	for from = max(from, v.Start); to > from && n < count; step = min(2*step, maxBatchCount) {
		begin, at := max(from, to-step), len(s.B)
		starts = starts[:0]
		if err := s.walkView(v, begin, to, int64(step), func(i id, r *record.Record) bool {
			starts = append(starts, len(s.B))
			s.writeEntry(i, r)
			return len(s.B) <= full
		}); err != nil {
			s.B = s.B[:mark]
			return err
		}
		if len(s.B) > full {
			s.B = s.B[:mark]
			return errMuch
		}
		piece = append(piece[:0], s.B[at:]...)
		s.B = s.B[:at]
		end := len(piece)
		for i := len(starts) - 1; i >= 0 && n < count; i-- {
			s.B = append(s.B, piece[starts[i]-at:end]...)
			end = starts[i] - at
			n++
		}
		to = begin
	}
	insertArray(&s.Writer, mark, int(n))
	return nil
}
