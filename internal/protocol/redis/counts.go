package redis

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// This file corrects a stream's entry counts for Kafka transactions. Transaction markers,
// aborted records, and all records from the first open transaction on have offsets but are not
// stream entries. Offsets without an entry are called gaps.

// xlen counts the entries of a stream.
func xlen(s *session, args [][]byte) {
	switch st, ok := s.read(args[1]); {
	case !ok:
	case st == nil:
		s.Int(0)
	default:
		if n, err := s.lengthBelow(st, s.multi.read.visibleEnd(st.part, args[1])); !s.failed(err) {
			s.Int(n)
		}
	}
}

// lengthBelow counts the entries of a stream below an offset, which may lie beyond its end.
func (s *session) lengthBelow(st *stream, end record.Offset) (int64, error) {
	e, err := st.part.CountEntries(shard.CountRequest{From: []record.Offset{end}}, nil)
	if err != nil {
		return 0, err
	}
	if !st.compacted(&e) {
		return e.Len - e.From[0], nil
	}
	counts, err := s.countByReading(st, 0, end)
	if err != nil {
		return 0, err
	}
	return counts[0] - counts[1], nil
}

// logGaps records in the shard's log which offsets of a stream hold no entry, so that a
// following trim by count skips them. It returns immediately if all such offsets are recorded
// already. The last parameter is the number of entries that the command adds before it trims.
func (s *session) logGaps(st *stream, t *redisstream.Trim, adding int64) error {
	for {
		e, err := st.part.CountEntries(shard.CountRequest{Exclude: true}, s.leavePoller)
		if err == nil && e.Compacted() {
			err = s.trimByReading(st, t, adding)
		}
		c := e.Exclude
		if err != nil || c == nil {
			return err
		}
		err = s.await(func(done func(error)) { st.part.Exclude(s.client(), c, done) })
		// The first gap command for a stream does not cover the records appended while it was
		// in flight, so a second command always follows it.
		if err != nil || e.Logged && c.Through == e.End {
			return err
		}
	}
}

// extendGaps logs that a stream's gaps are known up to a last stable offset, which must have been read before e. If a
// Kafka transaction ends just before a trim is applied, the shard trims only as far as the latest such command.
func (s *session) extendGaps(st *stream, e *shard.EntryCount, stable record.Offset) error {
	if !e.Logged || !e.Transactional || stable <= e.Start {
		return nil
	}
	c := cmp.Or(e.Exclude, &topic.Exclude{Through: stable})
	return s.await(func(done func(error)) { st.part.Exclude(s.client(), c, done) })
}

// recount corrects XINFO's numbers for a stream that has transactions. The shard counts
// offsets, so a group's lag is counted in the log instead.
func recount(st *stream, x *streamInfo) error {
	e, err := st.part.CountEntries(shard.CountRequest{}, nil)
	x.compacted = st.compacted(&e)
	if err != nil || !e.Transactional {
		return err
	}
	next, err := nextOffsets(st, x.groups, e.End)
	if err != nil {
		return err
	}
	if e, err = st.part.CountEntries(shard.CountRequest{From: next}, nil); err != nil {
		return err
	}
	x.Len = e.Len
	x.Added = max(x.Added+int64(e.End-x.End)-e.Gaps, x.Len)
	for i := range x.groups {
		g := &x.groups[i]
		g.lag, g.lagKnown = e.From[i], true
		if g.Position.Next > e.Start || g.Position.Next == e.Start && g.Position.ID != (id{}) {
			g.Position.Read = x.Added - g.lag
		}
	}
	return nil
}

// nextOffsets returns the offset from which each group continues, at most end.
func nextOffsets(st *stream, groups []groupInfo, end record.Offset) ([]record.Offset, error) {
	log, err := st.part.Log()
	next := slices.Repeat([]record.Offset{end}, len(groups))
	for i := 0; i < len(next) && err == nil; i++ {
		if at := groups[i].Position.ID; at != mostID {
			next[i], err = log.FindID(at.Next(), end)
		}
	}
	return next, err
}
