package redis

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// This file corrects a stream's entry counts for Kafka transactions. Transaction markers,
// aborted records, and all records from the first open transaction on have offsets but are not
// stream entries. Offsets without an entry are called gaps.

// xlen counts the entries of a stream.
func xlen(s *session, args [][]byte) {
	if st, ok := s.read(args[1]); ok && st == nil {
		s.Int(0)
	} else if ok {
		if e, err := st.part.Replica().CountEntries(); !s.failed(err) {
			s.Int(e.Len())
		}
	}
}

// transactional reports whether a stream has, or is known to have had, offsets that hold no
// entry because of a transaction.
func transactional(st *stream, e *topic.Entries) bool {
	return e.Gaps > 0 || st.part.Replica().InOpenTransaction()
}

// logGaps records in the shard's log which offsets of a stream hold no entry, so that a
// following trim by count skips them. It returns immediately if all such offsets are recorded
// already. The last parameter is the number of entries that the command adds before it trims.
func (s *session) logGaps(st *stream, t *redisstream.Trim, adding int64) error {
	b := s.server.opts.Broker
	for {
		logged := st.part.Replica().LoggedGaps()
		e, err := st.part.Replica().CountEntriesAfter(s.leavePoller)
		if err != nil {
			return err
		}
		// Below feature level 2, record nothing for a stream without transactions, so that
		// older versions can still read the log.
		if logged == nil && b.FeatureLevel() < member.Level2 && !transactional(st, &e) {
			return nil
		}
		c := e.Exclusion(logged)
		if c == nil {
			return nil
		}
		err = s.await(func(done func(error)) { b.RequireLevel(member.Level2, done) })
		if errors.Is(err, broker.ErrUpgradeUnfinished) {
			trimByOffset(t, &e, adding)
			return nil
		}
		if err == nil {
			err = s.await(func(done func(error)) { st.part.Exclude(s.client(), c, done) })
		}
		// The first gap command for a stream does not cover the records appended while it was
		// in flight, so a second command always follows it.
		if err != nil || logged != nil && c.Through == e.End {
			return err
		}
	}
}

// trimByOffset converts a trim by count to a trim by offset, for a shard that would count
// offsets without an entry as entries and so remove too many. Entries in flight are not
// counted, so the stream may stay too long until the next trim.
func trimByOffset(t *redisstream.Trim, e *topic.Entries, adding int64) {
	if t.By == redisstream.TrimByCount {
		t.By, t.Before = redisstream.TrimByID, e.Skip(e.Start, max(e.Len()+adding-t.Keep, 0))
	}
}

// recount corrects XINFO's numbers for a stream that has transactions. The shard counts
// offsets, so a group's lag is counted in the log instead.
func recount(st *stream, x *streamInfo) error {
	e, err := st.part.Replica().CountEntries()
	if err != nil || !transactional(st, &e) {
		return err
	}
	x.Len = e.Len()
	x.Added = max(x.Added+int64(e.End-x.End)-e.Gaps, x.Len)
	for i := range x.groups {
		g := &x.groups[i]
		next := e.End
		if g.position.ID != mostID {
			if next, err = st.part.Replica().FindID(g.position.ID.Next(), e.End); err != nil {
				return err
			}
		}
		g.lag, g.lagKnown = e.From(next), true
		if g.position.Next > e.Start || g.position.Next == e.Start && g.position.ID != (id{}) {
			g.position.Read = x.Added - g.lag
		}
	}
	return nil
}
