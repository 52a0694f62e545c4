package redis

import (
	"cmp"
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/redis/resp"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// This file submits stream and group commands to their shards.

// The function in returns the target of a shard command: a stream and, unless group is nil, one
// of its groups.
func in(st *stream, group []byte) redisstream.In {
	return redisstream.In{Partition: st.part.ID(), Group: string(group)}
}

// propose proposes the running command's change to the stream's shard, and waits for its result.
func propose[T any](s *session, st *stream, c redisstream.Command) (result T, err error) {
	client, err := s.stepClient()
	if err != nil {
		return result, err
	}
	return proposeAs[T](s, client, st, c)
}

func proposeAs[T any](s *session, client shard.Client, st *stream, c redisstream.Command) (result T, err error) {
	err = s.await(func(done func(error)) {
		s.server.opts.Broker.RedisGroups.Propose(client, st.part, nil, c, func(r any, err error) {
			result, _ = r.(T)
			done(err)
		})
	})
	return result, err
}

// submit proposes a command after the pipeline's earlier writes, without waiting, and leaves a
// gap for its result: a count or a list of outcomes.
func (s *session) submit(st *stream, c redisstream.Command) *submitted {
	if a := s.openBatch(st); a != nil {
		s.send(a)
	}
	x := &submitted{session: s, command: c, exec: s.multi.steps.exec}
	s.leave(x, 0)
	s.multi.steps.gather(st.part.Shard(), false)
	s.began()
	s.server.opts.Broker.RedisGroups.Propose(s.client(), st.part, s.bundle(st.part), c, func(result any, err error) {
		x.result, x.err = result, err
		s.ended()
	})
	return x
}

// submitted is a command in flight.
type submitted struct {
	session *session
	command redisstream.Command
	result  any
	err     error
	exec    uint64 // see steps.exec
	// change, if not nil, is audited if the result is a count above 0.
	change *audit.Entry
}

// fill implements filler. If the group or stream is gone, it replies that nothing changed.
func (x *submitted) fill(w *resp.Writer, _ int) {
	x.session.noteOutcome(x.err)
	deletion, deletes := x.command.(*redisstream.Delete)
	outcomes, _ := x.result.([]redisstream.Outcome)
	n, _ := x.result.(int)
	if x.change != nil && n > 0 {
		x.session.server.opts.Audit.Changed(*x.change)
	}
	switch {
	case x.err != nil && !errors.Is(x.err, redisstream.ErrUnknown):
		w.Error(errorText(x.session.multi.outcome(x.exec, x.err)))
	case deletes:
		writeOutcomes(w, outcomes, len(deletion.Entries))
	default:
		for _, o := range outcomes {
			if o == redisstream.Deleted {
				n++
			}
		}
		w.Int(int64(n))
	}
}

// counted is a deletion whose reply is the number of deleted entries.
type counted struct{ *redisstream.Delete }

// onlyAcks reports whether the pipeline waits for nothing but acknowledgements, which have
// no bearing on what a group delivers next.
func (s *session) onlyAcks() bool {
	for _, g := range s.gaps {
		x, ok := g.by.(*submitted)
		if !ok {
			return false
		}
		if _, ok := x.command.(*redisstream.Ack); !ok {
			return false
		}
	}
	return !s.multi.running
}

// inspect returns a copy of a stream's state.
func (s *session) inspect(st *stream, what redisgroups.Selection) (info *redisgroups.StreamInfo, err error) {
	err = s.await(func(done func(error)) {
		s.server.opts.Broker.RedisGroups.Inspect(st.part, what, func(x *redisgroups.StreamInfo, err error) {
			info = x
			done(err)
		})
	})
	return info, err
}

// inspectGroup is like session.inspect, for one group. It returns redisstream.ErrUnknown if the
// group does not exist.
func (s *session) inspectGroup(st *stream, name []byte, what redisgroups.Selection) (*redisgroups.GroupInfo, error) {
	what.Group = new(string(name))
	info, err := s.inspect(st, what)
	if err != nil || len(info.Groups) == 0 {
		return nil, cmp.Or(err, redisstream.ErrUnknown)
	}
	return &info.Groups[0], nil
}

// seek returns the first offset whose entry has at least this id. If no visible entry does, it first
// waits for entries still in flight from this pipeline or from the leader, and searches again.
func (s *session) seek(st *stream, i id) (record.Offset, error) {
	return s.seekWith((*shard.Log).FindID, st, i)
}

// seekWith is seek with the given search in place of the log's FindID.
func (s *session) seekWith(find func(*shard.Log, id, record.Offset) (record.Offset, error), st *stream, i id) (record.Offset, error) {
	log, err := st.part.Log()
	if err != nil {
		return 0, err
	}
	stable := log.LastStable() // a transaction that is open here may have ended at other nodes
	if o, err := find(log, i, log.HighWatermark()); err != nil || o < stable {
		return o, err
	}
	if s.addsInFlight(st) {
		s.settle()
	}
	if err := s.barrier(st.part.Shard()); err != nil {
		return 0, err
	}
	if log, err = st.part.Log(); err != nil {
		return 0, err
	}
	return find(log, i, log.HighWatermark())
}

// addsInFlight reports whether the pipeline has entries for a stream whose outcome it has not seen yet.
func (s *session) addsInFlight(st *stream) bool {
	return s.openBatch(st) != nil || slices.ContainsFunc(s.flying, func(a *adding) bool { return a.part == st.part })
}

// entriesOf converts each id to a redisstream.Run of one entry, for a shard command. The Run's
// offset is the entry's offset if locate is set and the stream has the entry, and -1 otherwise.
func (s *session) entriesOf(st *stream, ids []id, locate bool) ([]redisstream.Run, error) {
	runs := make([]redisstream.Run, len(ids))
	for i, want := range ids {
		runs[i] = redisstream.Run{ID: want, Offset: -1, N: 1}
		if !locate {
			continue
		}
		o, err := s.seek(st, want)
		if err != nil {
			return nil, err
		}
		got, o, err := s.firstEntry(st, o)
		if err != nil {
			return nil, err
		}
		if got == want {
			runs[i].Offset = o
		}
	}
	return runs, nil
}

// failed writes an error reply if err is not nil, and reports whether it did.
func (s *session) failed(err error) bool {
	if err != nil {
		s.Error(errorText(s.multi.explain(err)))
	}
	return err != nil
}

// refused writes the text as an error reply if the text is not "", and reports whether it did.
func (s *session) refused(text string) bool {
	if text != "" {
		s.Error(text)
	}
	return text != ""
}
