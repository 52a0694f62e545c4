package redis

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// The reply to commands on a sorted set is reserved before they run (ADR 37), so that members are removed only when
// their reply needs no further memory. The results are measured by a dry run. The shard refuses the real run if they
// have outgrown the reservation meanwhile, and they are then measured again.

// listsMembers reports whether the size of an operation's result depends on the set.
func listsMembers(op item.Operation) bool {
	return op.Kind == item.Pop || op.Kind == item.List || op.Kind == item.Scan
}

func writesSet(op item.Operation) bool { return op.Kind.Writes() }

// replyBytes returns an upper bound of the reply to results of the given size.
func replyBytes(size item.ResultSize) int { return int(size.NameBytes + size.Members*entryOverhead) }

// scoresBytes returns an upper bound of the reply to operations, without the members that they list.
func scoresBytes(operations []item.Operation) int {
	n := len(operations)
	for i := range operations {
		if operations[i].Kind == item.Scores {
			n += len(operations[i].Members)
		}
	}
	return n * entryOverhead
}

// measureResults returns the limit to put on the results of operations, as in item.SetCommand, and the bytes that
// their reply may then take. Both leave a margin for other clients' writes, which doubles each time that the results
// have outgrown it.
func (s *session) measureResults(key []byte, operations []item.Operation, outgrown int) (room int64, reply int, err error) {
	limit := s.maxResult()
	if !slices.ContainsFunc(operations, listsMembers) {
		return limit, scoresBytes(operations), nil
	}
	size, err := s.server.opts.Broker.Items.MeasureOnSet(s.itemKey(key), operations, limit)
	margin := min((size.NameBytes/8+budget.Allowance/4)<<outgrown, limit-size.Bytes())
	return size.Bytes() + margin, replyBytes(size) + int(margin) + len(operations)*entryOverhead, err
}

// maxResult returns the highest limit on results, as in item.SetCommand.
func (s *session) maxResult() int64 {
	return int64(min(max(s.maxReply()-len(s.B), 0), item.MaxResultBytes))
}

// reserveReply blocks until the replies may grow by n bytes. It fails if the client has disconnected meanwhile, and
// then ends the session.
func (s *session) reserveReply(n int) error {
	if s.reserveAtOnce(n) {
		return nil
	}
	// The pipeline's earlier replies may hold popped members, and must not wait for this one.
	if s.mayWriteInPieces() && !s.peer.flush() {
		return budget.ErrClosed
	}
	if s.memory.Try(s.cost(n)) {
		return nil
	}
	if s.memory.Await(s.cost(n)) != nil || s.client() != nil && s.peer.hungUp() {
		s.over = true
		return budget.ErrClosed
	}
	return nil
}

// reserveAtOnce is reserveReply without waiting, and reports whether it succeeded. A transaction that has removed
// members may overdraw the budget.
func (s *session) reserveAtOnce(n int) bool {
	return s.memory.Try(s.cost(n)) || s.multi.removed && s.memory.Overdraw(s.cost(n))
}

// reserveTransaction reserves the replies of all commands on sorted sets before a transaction starts, if it both
// lists and changes members.
func (s *session) reserveTransaction(queue []queued) error {
	var keys [][]byte
	var groups [][]item.Operation
	var lists, writes bool
	total := len(queue) * entryOverhead
	for len(queue) > 0 {
		n := setCommandsAt(queue)
		var operations []item.Operation
		for _, q := range queue[:n] {
			if c := q.command.onSet(q.args); c.refused == "" {
				operations = append(operations, c.Operation)
				lists, writes = lists || listsMembers(c.Operation), writes || writesSet(c.Operation)
			}
		}
		if n > 0 {
			keys, groups = append(keys, queue[0].args[1]), append(groups, operations)
		}
		queue = queue[max(n, 1):]
	}
	if !lists || !writes {
		return nil
	}
	for i, operations := range groups {
		// An error recurs when the commands run, and is their reply.
		if _, reply, err := s.measureResults(keys[i], operations, 0); err == nil {
			total += reply
		}
	}
	return s.reserveReply(min(total, s.maxReply()))
}
