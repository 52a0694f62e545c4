package redis

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// This file runs the commands for sorted sets. Each is parsed into one item.Operation, which the set's shard
// evaluates (ADR 29).

// setCall is a parsed command: its operation and the writer of its reply, or the error reply that refuses it.
type setCall struct {
	item.Operation
	reply   func(s *session, r item.Result)
	refused string
}

// setParser parses a command, whose key is args[1]. The call's operation does not alias the arguments.
type setParser func(args [][]byte) setCall

func runOnSet(s *session, args [][]byte) {
	s.callSet([]queued{{command: s.answering, args: args}})
}

// setCommandsAt returns how many commands at the start of a transaction's queue are for the same sorted set.
func setCommandsAt(queue []queued) (n int) {
	for n < len(queue) && queue[n].command.onSet != nil && bytes.Equal(queue[n].args[1], queue[0].args[1]) {
		n++
	}
	return n
}

// runSetCommands is session.run for consecutive commands of a transaction on one sorted set. They are applied as
// one, because delay queues rely on ZRANGEBYSCORE and ZREMRANGEBYSCORE seeing the same members.
func (s *session) runSetCommands(commands []queued) {
	s.settle()
	for _, q := range commands {
		s.track(q.command)
		s.streak.calls++
	}
	s.answering = commands[0].command
	if err := s.refresh(s.answering, commands[0].args); err != nil {
		s.multi.noteFailure(err)
		for range commands {
			s.failed(err)
		}
		return
	}
	s.callSet(commands)
}

// callSet runs commands on one sorted set, and writes their replies.
func (s *session) callSet(commands []queued) {
	key, calls := commands[0].args[1], make([]setCall, len(commands))
	var operations []item.Operation
	for i, q := range commands {
		calls[i] = s.parseSetCall(q)
		if calls[i].refused == "" {
			operations = append(operations, calls[i].Operation)
		}
	}
	results, err := s.operate(key, operations)
	s.multi.noteFailure(err)
	size := item.SizeOfResults(results)
	s.B = slices.Grow(s.B, replyBytes(size))
	for i, q := range commands {
		s.answering = q.command
		if s.refused(calls[i].refused) || s.failed(err) {
			continue
		}
		r := results[0]
		results = results[1:]
		if calls[i].Kind == item.Pop && len(r.Members) > 0 {
			s.popped = memberHash(key, r.Members[len(r.Members)-1].Name)
		}
		calls[i].reply(s, r)
	}
	if !s.multi.running {
		s.memory.Resize(min(s.memory.Size(), s.cost(0)))
	} else if size.NameBytes > 0 && slices.ContainsFunc(operations, writesSet) {
		s.multi.removed = true
	}
}

// parseSetCall parses a command, and checks the permissions that dispatch has not.
func (s *session) parseSetCall(q queued) setCall {
	if s.multi.running {
		if text := cmp.Or(s.multi.haltRefusal(q.command), s.commandDenial(q.command, q.args)); text != "" {
			return setCall{refused: text}
		}
	}
	c, key := q.command.onSet(q.args), q.args[1]
	if c.refused == "" && showsMembers(c.Operation) && !s.allows(access.Consume, access.Topic, string(key)) {
		c.refused = refusal(s.principal, "", true)
	}
	s.markPutBack(key, &c.Operation)
	if s.multi.admitted && c.Kind == item.Add {
		c.Flags |= item.PutBack // it was admitted, and may be gone from another key by now
	}
	return c
}

// showsMembers reports whether a write also needs the right to read.
func showsMembers(op item.Operation) bool { return op.Kind == item.Pop || op.Flags&item.Increment != 0 }

// markPutBack exempts a ZADD from the size limits if it returns the member that the connection has just popped.
// Symfony Messenger does that with a message that is not due, and loses the message if the ZADD is refused.
func (s *session) markPutBack(key []byte, op *item.Operation) {
	if s.popped == 0 || op.Kind != item.Add || len(op.Members) != 1 {
		return
	}
	if name := op.Members[0].Name; len(name) <= item.MaxValue && s.popped == memberHash(key, name) {
		op.Flags |= item.PutBack
		s.popped = 0
	}
}

func memberHash(key []byte, name string) uint64 {
	return immutable.HashNumber(immutable.Hash(key)) ^ immutable.Hash(name)
}

// operate runs operations on the sorted set at a key, once there is memory for their reply.
func (s *session) operate(key []byte, operations []item.Operation) ([]item.Result, error) {
	if len(operations) == 0 {
		return nil, nil
	}
	for outgrown := 0; ; {
		was, err := s.sortedSet(key)
		if err != nil {
			return nil, err
		}
		// Workers that poll an empty set cost no commit.
		staysEmpty := was == nil && !item.Creates(operations)
		room, reply := s.maxResult(), scoresBytes(operations)
		if !staysEmpty || slices.ContainsFunc(operations, addsToSet) {
			if room, reply, err = s.measureResults(key, operations, outgrown); err != nil {
				return nil, err
			}
		}
		// A transaction that has started does all its writes, even if the client has gone.
		if err := s.reserveReply(reply); err != nil && !(s.multi.running && slices.ContainsFunc(operations, writesSet)) {
			return nil, err
		}
		if staysEmpty {
			return new(item.Members).Read(operations, s.maxResult())
		}
		results, err := s.runOperations(key, was, operations, room)
		if errors.Is(err, item.ErrResultTooLarge) && room < s.maxResult() {
			outgrown++
		} else if !errors.Is(err, item.ErrChanged) {
			return results, err
		}
	}
}

func addsToSet(op item.Operation) bool { return op.Kind == item.Add }

// runOperations calls items.Items.RunOnSet, and waits for its results.
func (s *session) runOperations(key []byte, was *item.Item, operations []item.Operation, room int64) (results []item.Result, err error) {
	client := s.client()
	if slices.ContainsFunc(operations, writesSet) {
		if client, err = s.stepClient(); err != nil {
			return nil, err
		}
	}
	err = s.awaitValue(key, slices.ContainsFunc(operations, addsToSet), func(done func(error)) {
		s.server.opts.Broker.Items.RunOnSet(client, s.itemKey(key), was, operations, room, func(r []item.Result, err error) {
			results = r
			done(err)
		})
	})
	return results, err
}

// sortedSet returns the sorted set at a key, nil if the key is free, and item.ErrWrongType if it holds another type.
func (s *session) sortedSet(key []byte) (*item.Item, error) {
	i, err := s.value(key)
	if err != nil || i.IsSet() {
		return i, err
	}
	if _, is := s.server.find(s.tenant, key); i != nil || is != nothing {
		return nil, item.ErrWrongType
	}
	return nil, nil
}

func replyCount(s *session, r item.Result) { s.Int(r.N) }

func replyNames(s *session, r item.Result) {
	s.Array(len(r.Members))
	for _, m := range r.Members {
		s.String(m.Name)
	}
}

// replyFlat writes names and scores in turn.
func replyFlat(s *session, r item.Result) {
	s.Array(2 * len(r.Members))
	for _, m := range r.Members {
		s.String(m.Name)
		s.Double(m.Score)
	}
}

// replyPairs writes an array for each member in RESP3, and is replyFlat in RESP2.
func replyPairs(s *session, r item.Result) {
	if !s.Three {
		replyFlat(s, r)
		return
	}
	s.Array(len(r.Members))
	for i := range r.Members {
		replyFlat(s, item.Result{Members: r.Members[i : i+1]})
	}
}

// replyScores writes each score, or a null for a missing member.
func replyScores(s *session, r item.Result) {
	for _, m := range r.Members {
		if math.IsNaN(m.Score) {
			s.Null()
		} else {
			s.Double(m.Score)
		}
	}
}
