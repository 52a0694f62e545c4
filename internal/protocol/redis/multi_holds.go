package redis

import (
	"errors"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/immutable"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// This file and multi_splits.go serve a cluster without intents. Delete them when member.OldestLevel has those.
//
// A transaction that removes a message from one key and then adds it to another takes several commits. A failure
// between them may repeat the message, but must not lose it (ADR 29):
//
//   - Members that leave a sorted set go into a hold, from which they return unless the transaction completes.
//   - Acknowledgements and deletions of stream entries commit after the additions that follow them.
//
// Any other such removal is marked as a move until the transaction ends, so that a loss is reported.

// errSkipped fails the acknowledgements and deletions that have waited for an addition in vain.
var errSkipped = errors.New("not done, because a later command of the transaction has failed")

// addsMessage reports whether a command can store a message.
func (c *command) addsMessage() bool {
	return c.name == "xadd" || c.needs == access.Produce && c.isForValues()
}

// isForValues reports whether a command is for strings or sorted sets alone. It never writes to a bundle.
func (c *command) isForValues() bool { return c.onSet != nil || c.group == stringGroup }

// removesEntries reports whether a command only acknowledges or deletes entries that it names.
func (c *command) removesEntries() bool {
	return c.name == "xack" || c.name == "xdel" || c.name == "xdelex" || c.name == "xackdel"
}

// lastAddition returns the index of a transaction's last command that can store a message, or -1.
func lastAddition(queue []queued) int {
	for i, q := range slices.Backward(queue) {
		if q.command.addsMessage() {
			return i
		}
	}
	return -1
}

// holdFor returns the hold for the members that operations remove from a sorted set, or 0 if they need none.
func (s *session) holdFor(key []byte, operations []item.Operation) uint64 {
	t := &s.multi
	if !t.holding || !slices.ContainsFunc(operations, func(op item.Operation) bool { return writesSet(op) && !addsToSet(op) }) {
		return 0
	}
	if t.hold == 0 {
		t.hold, t.held = s.newHold(), map[string]bool{}
	}
	t.held[string(key)] = true
	return t.hold
}

// newHold returns a number other than 0 that no other transaction uses, on any node.
func (s *session) newHold() uint64 {
	o := &s.server.opts
	h := immutable.HashNumber(uint64(o.Clock.Now().UnixNano()))
	h = immutable.HashNumber(h + uint64(o.Broker.NodeID()))
	return immutable.HashNumber(h+uint64(s.about.id)) | 1
}

// deleteOrHold is delValue, but moves the members of a sorted set into a hold if the transaction needs one.
func (s *session) deleteOrHold(key []byte, is kind) (deleted bool, err error) {
	if is == isSortedSet && s.multi.holding {
		results, err := s.operate(key, []item.Operation{{Kind: item.RemoveRange, Range: allMembers}})
		if !errors.Is(err, item.ErrWrongType) {
			s.multi.noteFailure(err)
			return err == nil && results[0].N > 0, err
		}
	}
	return s.delValue(key)
}

// endHolds waits for the writes of a transaction that has holds. It then deletes the holds, or restores their members
// if a write has failed. If that fails too, they expire.
func (s *session) endHolds() {
	t := &s.multi
	if t.hold == 0 {
		return
	}
	s.settle()
	for _, key := range slices.Sorted(maps.Keys(t.held)) {
		c := &item.EndHold{Key: s.itemKey([]byte(key)), Hold: t.hold, Restore: t.halted || s.abandoned}
		if s.await(func(done func(error)) { s.server.opts.Broker.Items.EndHold(s.client(), c, done) }) != nil {
			return
		}
	}
}

// beginMove marks the transaction as a move from a key, unless it is marked already. After an error the transaction
// is halted, and the caller must not commit its removal.
func (s *session) beginMove(from []byte) error {
	t := &s.multi
	if t.move != nil {
		return nil
	}
	err := s.await(func(done func(error)) {
		s.server.opts.Broker.Items.BeginMove(s.client(), s.newHold(), cut(from), func(m *items.Mark, err error) {
			t.move = m
			done(err)
		})
	})
	t.noteFailure(err)
	return err
}

// beforeDeletion is beginMove if the running command of a transaction precedes an addition.
func (s *session) beforeDeletion(key []byte) error {
	if !s.multi.holding {
		return nil
	}
	return s.beginMove(key)
}

// endMove waits for the writes of a move, and deletes its mark. The reply tells the client of any that have failed, so
// the mark stays only if the client has gone.
func (s *session) endMove() {
	if s.multi.move == nil {
		return
	}
	if s.settle(); !s.abandoned {
		_ = s.await(func(done func(error)) { s.server.opts.Broker.Items.EndMove(s.multi.move, done) }) // health reports a mark that stays
	}
}

// overtakes reports whether a command of a transaction is an addition that runs before the earlier commands commit,
// and notes that. Those name entries by their ids, so the addition cannot change what they do.
func (s *session) overtakes(c *command) bool {
	t := &s.multi
	if len(t.bundles) == 0 || t.steps.enabled || t.keepsBundles || !c.addsMessage() {
		return false
	}
	t.overtaken = true
	return true
}

// noteAppend notes that a bundle adds entries.
func (t *transaction) noteAppend(b *shard.Bundle) {
	if !slices.Contains(t.appended, b.Shard()) {
		t.appended = append(t.appended, b.Shard())
	}
}

// commitRank orders the bundles that add entries before the others.
func (t *transaction) commitRank(b *shard.Bundle) int {
	if slices.Contains(t.appended, b.Shard()) {
		return 0
	}
	return 1
}

// commitInOrder commits a transaction's bundles in the order of their first write, but those with an XADD before the
// others, so that a failure never loses the XADD while keeping an XACK on another shard. err refuses them all.
func (s *session) commitInOrder(err error) {
	t := &s.multi
	if t.overtaken && t.halted {
		err = errSkipped
	}
	if err == nil && (len(t.bundles) > 1 || len(t.bundles) == 1 && t.writesLater) {
		err = s.beginSplit()
	}
	if t.entriesFrom != nil && t.addsLater && err == nil {
		err = s.beginMove(t.entriesFrom)
	}
	slices.SortStableFunc(t.bundles, func(a, b *shard.Bundle) int { return t.commitRank(a) - t.commitRank(b) })
	for i, b := range t.bundles {
		switch {
		case err != nil:
			b.Abandon(err)
		case i == len(t.bundles)-1:
			b.Commit(func(error) {})
		default:
			err = s.await(b.Commit)
		}
	}
	t.bundles, t.appended, t.entriesFrom, t.keepsBundles, t.overtaken = nil, nil, nil, false, false
}
