package redis

import (
	"errors"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
)

// A reply of XRANGE, XREVRANGE or XREAD for which the memory budget has no room is sent in pieces.
// A reply starts with its number of entries, so the log is read twice: once to measure a large
// reply and divide it into pieces, and once to write it. Both reads use one
// shard.LogView, so they find the same entries even if the stream is trimmed meanwhile.

// plannedRange is the entries of one stream that a reply will contain.
type plannedRange struct {
	view    *shard.LogView
	from    record.Offset // the requested range is [from, to)
	to      record.Offset
	reverse bool
	pieces  []piece // in the order of the reply
	entries int64
	bytes   int64 // approximate size in the reply
}

// piece is the entries in the offsets [from, to). It ends once it has mostRead bytes.
type piece struct {
	from, to       record.Offset
	entries, bytes int
}

// add adds the reply's next entry.
func (r *plannedRange) add(o record.Offset, size int) {
	if n := len(r.pieces); n == 0 || r.pieces[n-1].bytes >= mostRead {
		r.pieces = append(r.pieces, piece{from: o, to: o})
	}
	p := &r.pieces[len(r.pieces)-1]
	p.from, p.to, p.entries, p.bytes = min(p.from, o), max(p.to, o+1), p.entries+1, p.bytes+size
	r.entries, r.bytes = r.entries+1, r.bytes+int64(size)
}

// mayWriteInPieces reports whether the command may send output before it ends. Sending would
// commit a transaction halfway, and CLIENT REPLY discards the reply afterwards.
func (s *session) mayWriteInPieces() bool { return !s.multi.running && s.quiet == loud }

// maxBuffered returns the size of the reply buffer from which a range is measured first.
func (s *session) maxBuffered() int {
	if s.mayWriteInPieces() {
		return min(piecewiseBytes, s.maxReply())
	}
	return s.maxReply()
}

// replySize returns the bytes that an entry takes in a reply.
func (s *session) replySize(i id, r *record.Record) int {
	mark := len(s.B)
	s.writeEntry(i, r)
	size := len(s.B) - mark
	s.B = s.B[:mark]
	return size
}

// planForward plans the entries in [from, to). It stops after count entries, or once they have
// maxBytes.
func (s *session) planForward(v *shard.LogView, from, to record.Offset, count, maxBytes int64) (plannedRange, error) {
	plan := plannedRange{view: v, from: from, to: to}
	err := s.walkView(v, from, to, count, func(i id, r *record.Record) bool {
		plan.add(r.Offset, s.replySize(i, r))
		return plan.entries < count && plan.bytes < maxBytes
	})
	return plan, err
}

// planBackward is planForward from the last entry to the first.
func (s *session) planBackward(v *shard.LogView, from, to record.Offset, count, maxBytes int64) (plannedRange, error) {
	type entry struct {
		offset record.Offset
		size   int
	}
	plan := plannedRange{view: v, from: from, to: to, reverse: true}
	var window []entry
	for to > max(from, v.Start) {
		begin := max(from, to-record.Offset(min(count-plan.entries, maxBatchCount)))
		window = window[:0]
		if err := s.walkView(v, begin, to, int64(to-begin), func(i id, r *record.Record) bool {
			window = append(window, entry{r.Offset, s.replySize(i, r)})
			return true
		}); err != nil {
			return plan, err
		}
		for _, e := range slices.Backward(window) {
			plan.add(e.offset, e.size)
			if plan.entries == count || plan.bytes >= maxBytes {
				return plan, nil
			}
		}
		to = begin
	}
	return plan, nil
}

// writeWhole builds the array of the planned entries in memory, if the budget can spare that, and
// reports whether it did. Entries that were compacted since they were counted give way to the next
// ones in the range, because a client takes fewer than COUNT entries for the end of the stream.
func (s *session) writeWhole(r *plannedRange) bool {
	if r.entries == 0 || int64(len(s.B))+r.bytes > int64(s.maxReply()) {
		return false
	}
	held, needed := s.memory.Size(), s.cost(int(r.bytes))
	if s.memory.Offer(needed) < needed {
		s.memory.Resize(held)
		return false
	}
	write := s.writeRange
	if r.reverse {
		write = s.writeReversed
	}
	s.failed(write(r.view, r.from, r.to, r.entries, math.MaxInt))
	return true
}

// writePlanned writes the entries as an array: whole if possible, or else in pieces. If a reply in
// pieces cannot be sent or the log cannot be read, it ends the connection and returns false.
func (s *session) writePlanned(r *plannedRange) bool {
	if s.writeWhole(r) {
		return true
	}
	s.releaseReadKeys() // the view has fixed the entries
	s.Array(int(r.entries))
	for _, p := range r.pieces {
		if !s.peer.flush() || !s.writePiece(r, p) {
			s.B, s.over = s.B[:0], true
			return false
		}
	}
	return true
}

// limitViews releases a reply's views after maxViewTime, so that a slow client cannot make the disk
// fill up. The caller stops the timer when the reply is complete.
func (s *session) limitViews(views ...*shard.LogView) clock.Timer {
	return s.server.opts.Clock.AfterFunc(maxViewTime, func() { releaseAll(views) })
}

func releaseAll(views []*shard.LogView) {
	for _, v := range views {
		v.Release()
	}
}

// writePiece writes the entries of a piece, and reports whether the log could be read. The length
// of the reply has been sent already, so a null stands for each entry that the view has lost.
func (s *session) writePiece(r *plannedRange, p piece) bool {
	mark, n := len(s.B), 0
	err := s.walkView(r.view, p.from, p.to, int64(p.entries), func(i id, rec *record.Record) bool {
		start := len(s.B)
		s.writeEntry(i, rec)
		if r.reverse {
			slices.Reverse(s.B[start:]) // reversing the whole piece below restores the entry's bytes
		}
		n++
		return n < p.entries
	})
	if r.reverse {
		slices.Reverse(s.B[mark:])
	}
	if err != nil && !errors.Is(err, broker.ErrUnknownPartition) && !errors.Is(err, broker.ErrOffsetOutOfRange) {
		s.server.log.Info("closing a connection: entries of its unfinished reply cannot be read", "client", s.about.address, "error", err)
		return false
	}
	for range p.entries - n {
		s.NullArray()
	}
	return true
}

// readInPieces sends the reply of XREAD, and reports whether there is one.
func (s *session) readInPieces(x *reads, positions []readPosition, w *waiting) (bool, error) {
	var keys [][]byte
	var plans []plannedRange
	var views []*shard.LogView
	defer func() { releaseAll(views) }()
	count, bytes := x.maxCount, x.maxSize
	for i := 0; i < len(x.keys) && count > 0 && bytes > 0; i++ {
		log, err := s.resolve(&positions[i], x.keys[i], w)
		var plan plannedRange
		if log != nil {
			v := log.View()
			views = append(views, &v)
			plan, err = s.planForward(&v, positions[i].next, v.End, min(x.count, count), bytes)
		}
		if err != nil {
			return true, err
		}
		if plan.entries > 0 {
			keys, plans = append(keys, x.keys[i]), append(plans, plan)
			count, bytes = count-plan.entries, bytes-plan.bytes
		}
	}
	if len(plans) == 0 {
		return false, nil
	}
	defer s.limitViews(views...).Stop()
	mark := len(s.B)
	s.Array(len(plans))
	if s.Three {
		s.B[mark] = '%'
	}
	for i := range plans {
		if !s.Three {
			s.Array(2)
		}
		s.Bulk(keys[i])
		if !s.writePlanned(&plans[i]) {
			break
		}
	}
	return true, nil
}
