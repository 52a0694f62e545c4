package redis

import (
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// xsetid sets a stream's last id. Tools that copy streams use it.
func xsetid(s *session, args [][]byte) {
	c := &topic.SetID{Added: -1}
	var ok bool
	c.ID, ok = strictID(args[2])
	if !ok {
		s.Error(errID)
		return
	}
	for i := 3; i < len(args); i++ {
		switch more := i+1 < len(args); {
		case more && is(args[i], "entriesadded"):
			i++
			c.Added, ok = resp.Int(args[i])
			if !ok {
				s.Error(errInteger)
				return
			}
			if c.Added < 0 {
				s.Error("ERR entries_added must be positive")
				return
			}
		case more && is(args[i], "maxdeletedid"):
			i++
			c.Deleted, ok = strictID(args[i])
			if !ok {
				s.Error(errID)
				return
			}
			if c.ID.Compare(c.Deleted) < 0 {
				s.Error("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
				return
			}
		default:
			s.Error(errSyntax)
			return
		}
	}
	st, ok := s.infoStream(args[1])
	if !ok {
		return
	}
	for {
		refused, err := s.trySetID(st, *c)
		switch {
		case refused != "":
			s.Error(refused)
		case errors.Is(err, topic.ErrStale):
			continue // something was appended meanwhile
		case err != nil:
			s.failed(err)
		default:
			s.ok()
		}
		return
	}
}

// trySetID makes one attempt to set the id, based on the stream's current state.
func (s *session) trySetID(st *stream, c topic.SetID) (refused string, err error) {
	e, err := s.inspect(st, redisgroups.Selection{})
	if errors.Is(err, redisstream.ErrUnknown) {
		err = topic.ErrUnknownPartition
	}
	if err != nil {
		return "", err
	}
	if c.ID.Compare(e.Deleted) < 0 {
		return "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id", nil
	}
	entries, err := st.part.CountEntries(shard.CountRequest{}, nil)
	if err != nil {
		return "", err
	}
	c.At = e.End
	if entries.Len > 0 {
		last, err := s.lastEntry(st, math.MaxInt64)
		if err != nil {
			return "", err
		}
		if c.Least, _, err = s.firstEntry(st, last); err != nil {
			return "", err
		}
		if c.ID.Compare(c.Least) < 0 {
			return "ERR The ID specified in XSETID is smaller than the target stream top item", nil
		}
		if c.Added >= 0 && entries.Len > c.Added {
			return "ERR The entries_added specified in XSETID is smaller than the target stream length", nil
		}
	}
	if c.Added >= 0 { // the shard's counter includes offsets without an entry, so add those
		c.Added += min(entries.Gaps+max(int64(e.End-entries.End), 0), math.MaxInt64-c.Added)
	}
	client, err := s.stepClient()
	if err != nil {
		return "", err
	}
	return "", s.await(func(done func(error)) { st.part.SetID(client, &c, done) })
}
