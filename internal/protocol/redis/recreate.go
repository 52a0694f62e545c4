package redis

import (
	"bytes"
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
)

// This file repeats an XADD whose stream another client deleted before the entry was committed.
// In Redis such an XADD runs after the DEL, and creates the stream again.

// retry is what a batch needs to be appended to a later stream of the same name.
type retry struct {
	// command is nil if the batch is not repeated: in a transaction, whose writes commit
	// together, and for one partition of a topic, which XADD does not create.
	command  *command
	key      string
	trim     trim
	dontMake bool
	// reply, if not nil, is the reply to each of the batch's commands in place of an id.
	reply []byte
}

// wasDeleted reports whether an operation has failed because its stream no longer exists.
func wasDeleted(err error) bool {
	return errors.Is(err, broker.ErrUnknownPartition) || errors.Is(err, broker.ErrUnknownTopic) || errors.Is(err, broker.ErrUnknownQueue)
}

func (a *adding) needsRetry() bool {
	return a.Err != nil && a.retry.command != nil && wasDeleted(a.Err)
}

// settleAdds waits for the pipeline's batches before the session forgets a stream, so that later
// entries cannot overtake repeated ones.
func (s *session) settleAdds() {
	if len(s.open)+len(s.flying) > 0 && !s.multi.running {
		s.settle()
	}
}

// retryDeleted repeats the completed batches whose streams were deleted, in their order.
func (s *session) retryDeleted() {
	first := slices.IndexFunc(s.flying, (*adding).needsRetry)
	if first < 0 {
		return
	}
	s.leavePoller()
	// Creating a stream may settle, which must not see the pipeline's unfinished replies.
	flying, gaps, answering, tracked := s.flying, s.gaps, s.answering, s.streak.command
	s.flying, s.gaps = nil, nil
	for _, a := range flying[first:] {
		for try := 0; try < maxRecreations && a.needsRetry(); try++ {
			s.track(a.retry.command)
			s.answering = a.retry.command
			s.retryBatch(a)
		}
	}
	s.flying, s.gaps, s.answering = flying, gaps, answering
	s.track(tracked)
}

// retryBatch appends a batch to the stream that now has its key, and waits for the result.
func (s *session) retryBatch(a *adding) {
	mark, t := len(s.B), a.retry.trim
	st := s.successor(&a.retry)
	if st != nil {
		if err := s.prepare(st, &t, int64(a.builder.Count())); wasDeleted(err) {
			return
		} else if !s.failed(err) {
			a.part, a.Conditions.Trim = st.part, t.Trim
			s.proposeBatch(a)
			s.beginWrite()
			s.wait(s.server.opts.Clock, s.help)
			s.endWrite()
			return
		}
	}
	a.Err, a.retry.reply, s.B = nil, bytes.Clone(s.B[mark:]), s.B[:mark]
}

// successor returns the stream to which a batch goes, and creates it if necessary. If there is
// none, it writes the reply.
func (s *session) successor(r *retry) *stream {
	key := []byte(r.key)
	if s.failed(s.refreshKey(key)) || !s.alsoMay(r.command.needs, key) {
		return nil
	}
	if !r.dontMake {
		st, _ := s.make(key)
		return st
	}
	st, ok := s.read(key)
	if ok && st == nil {
		s.Null()
	}
	return st
}
