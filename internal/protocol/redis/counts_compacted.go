package redis

import (
	"errors"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// Compaction removes records in the store, on each replica in its own time, and the shard does not learn which. So
// the entries of a compacted topic are counted by reading them.

var errUncounted = errors.New("the entries of a compacted topic are counted by reading them, and this one has too many: page through XRANGE, and trim with MINID")

// compacted reports whether the stream may lack entries that e counts. The setting suffices for that, because a
// mirror copies what its source has compacted.
func (st *stream) compacted(e *shard.EntryCount) bool {
	t := st.part.Topic()
	return e.Compacted() || t != nil && t.Settings.Compact
}

// countByReading returns the number of entries from each of the given offsets on, of which there must be at least one.
// Error: errUncounted if that takes more than maxCountedBytes.
func (s *session) countByReading(st *stream, from ...record.Offset) ([]int64, error) {
	sorted := slices.Compact(slices.Sorted(slices.Values(from)))
	var before []int64 // the entries read before each offset of sorted
	total, left := int64(0), s.server.countedBytes
	err := s.walk(st.part, sorted[0], math.MaxInt64, math.MaxInt64, func(_ id, r *record.Record) bool {
		for len(before) < len(sorted) && sorted[len(before)] <= r.Offset {
			before = append(before, total)
		}
		total, left = total+1, left-len(r.Key)-len(r.Value)-entryOverhead
		return left >= 0
	})
	if left < 0 {
		return nil, errUncounted
	}
	counts := make([]int64, len(from))
	for i, o := range from {
		if at, _ := slices.BinarySearch(sorted, o); at < len(before) {
			counts[i] = total - before[at]
		}
	}
	return counts, err
}

// compactedLength returns the number of entries of a compacted stream. Errors are those of countByReading.
func (s *session) compactedLength(st *stream) (int64, error) {
	counts, err := s.countByReading(st, 0)
	if err != nil {
		return 0, err
	}
	return counts[0], nil
}

// trimByReading converts a trim by count to a trim by offset, if the entries to keep reach into the compacted part of
// the stream. The shard would count the removed records too, and keep too few. It first waits for the pipeline's
// entries in flight, which the count would lack. Errors are those of countByReading.
func (s *session) trimByReading(st *stream, t *redisstream.Trim, adding int64) error {
	if t.By != redisstream.TrimByCount {
		return nil
	}
	keep := t.Keep - adding
	e, err := st.part.CountEntries(shard.CountRequest{Keep: &keep}, s.leavePoller)
	if err != nil || e.Kept >= e.CompactedBelow || e.Len <= keep {
		return err
	}
	s.leavePoller()
	if s.addsInFlight(st) {
		s.settle()
		return s.trimByReading(st, t, adding)
	}
	n, err := s.compactedLength(st)
	t.By, t.Before = redisstream.TrimByID, e.Start
	if err != nil || n <= keep {
		return err
	}
	return s.walk(st.part, e.Start, e.End, n-keep, func(_ id, r *record.Record) bool {
		t.Before, n = r.Offset+1, n-1
		return n > keep
	})
}

// trimCompacted answers an XTRIM of a compacted stream, which commits by itself.
func (s *session) trimCompacted(st *stream, c *redisstream.Shorten) {
	s.settle()
	if s.refused(s.multi.haltRefusal(s.answering)) {
		return
	}
	n, err := s.trimAndCount(st, c)
	s.multi.noteFailure(err)
	if !s.failed(err) {
		s.Int(n)
	}
}

// trimAndCount returns the number of entries that a trim has removed. The shard's result includes the records that
// compaction had removed, so the entries within the trim's reach are counted before and after it.
func (s *session) trimAndCount(st *stream, c *redisstream.Shorten) (int64, error) {
	t := &c.Trim
	e, err := st.part.CountEntries(shard.CountRequest{Keep: &t.Keep}, nil)
	if err != nil {
		return 0, err
	}
	reach := e.Kept
	switch {
	case t.By == redisstream.TrimByID:
		reach = t.Before
	case t.Refs == redisstream.OnlyAcked && t.Step == 0: // later entries make up for those that groups still need
		reach = e.End
	}
	before, reach, err := s.countBelow(st, reach, atMost(t.Limit))
	if err != nil {
		return 0, err
	}
	offsets, err := propose[int](s, st, c)
	if err != nil || offsets == 0 {
		return 0, err
	}
	if err := s.barrier(st.part.Shard()); err != nil {
		return 0, err
	}
	after, _, err := s.countBelow(st, reach, math.MaxInt64)
	return min(before-after, int64(offsets)), err // another client may have trimmed too
}

// countBelow counts the entries below an offset, up to a limit, and returns the offset after the last one counted.
func (s *session) countBelow(st *stream, below record.Offset, limit int64) (n int64, end record.Offset, err error) {
	err = s.walk(st.part, 0, below, limit, func(_ id, r *record.Record) bool {
		n, end = n+1, r.Offset+1
		return n < limit
	})
	return n, end, err
}

// recountCompactedLag corrects the lag of a compacted stream's groups. If that takes too long, it is unknown, which
// Redis clients expect.
func (s *session) recountCompactedLag(st *stream, x *streamInfo) error {
	if len(x.groups) == 0 {
		return nil
	}
	next, err := nextOffsets(st, x.groups, x.End)
	if err != nil {
		return err
	}
	lags, err := s.countByReading(st, next...)
	if err != nil && !errors.Is(err, errUncounted) {
		return err
	}
	for i := range x.groups {
		if g := &x.groups[i]; lags != nil {
			g.lag, g.lagKnown = lags[i], true
		} else {
			g.lagKnown = false
		}
	}
	return nil
}
