package task

import (
	"cmp"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// state is the state of a running task: the working copy in memory, its changelog, and the copy of the
// changelog in the local store.
type state struct {
	follower
	log   *job.Changelog
	query *query
	// working is nil until the copy has the whole changelog.
	working *store.State
	// number and end describe the last commit for State.Durable.
	number uint64
	end    int64
	// held is the size of the changes that the runtime has been told of, and counted is the state's
	// part of query.stateBytes.
	held, counted int
}

// follow brings the copy up to date, and opens the working state once the copy is complete. It reports
// whether there is more to read.
func (s *state) follow(now int64, budget job.Budget) (more bool, err error) {
	if more, err = s.feed(now, budget); err != nil {
		return false, err
	}
	switch {
	case s.working != nil && s.working.Full():
		return more, s.copy.Flush(now) // only flushed entries can be evicted
	case s.working != nil || more:
		return more, nil
	case s.copy.Next() < int64(s.log.Written()):
		return false, job.ErrNotYet
	}
	if err := s.copy.Flush(now); err != nil {
		return false, err
	}
	s.working, err = store.Open(s.kind.opts.Memory, s.copy)
	return false, err
}

// account updates the query's memory, and returns by how many bytes the next commit has grown.
func (s *state) account() (grown int) {
	if bytes := s.working.Bytes(); bytes != s.counted {
		s.query.stateBytes.Add(int64(bytes - s.counted))
		s.counted = bytes
	}
	grown = max(s.working.ChangedBytes()-s.held, 0)
	s.held += grown
	return grown
}

// commit adds the changes to the changelog.
func (s *state) commit() error {
	var refused error
	committed, err := s.working.Commit(func(key, value []byte) {
		if fault.On(fault.FlushUncommitted) {
			s.copy.Apply(int64(s.log.Written()), key, value)
		}
		if refused == nil {
			refused = s.log.Put(key, value)
		}
	})
	if err := cmp.Or(err, refused); err != nil {
		return fmt.Errorf("storing the query's state: %w", err)
	}
	if fault.On(fault.FlushUncommitted) {
		_ = s.copy.Flush(0)
	}
	s.log.Trim(record.Offset(committed.Trim))
	s.number, s.end, s.held = committed.Number, int64(s.log.Written()), 0
	return nil
}

func (s *state) close(deleted bool) {
	if s.working != nil {
		s.working.Close()
	}
	s.query.stateBytes.Add(-int64(s.counted))
	s.Close(deleted)
}
