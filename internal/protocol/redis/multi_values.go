package redis

import (
	"bytes"
	"slices"

	"github.com/polylog-mq/polylog/internal/state/item"
)

// The strings and sorted sets of a transaction are in different shards. Without a connection between two nodes,
// locks do not keep the clients of other nodes from writing between its commands. This file closes that gap for two common
// cases: reading several keys, and updating a watched one.

// firstGuard returns the watched key that the transaction's first command writes as a string, or nil. That write can
// still abort the transaction, so it also notices a change that follows the check of the watched keys.
func (t *transaction) firstGuard() *watched {
	if len(t.queue) == 0 || t.queue[0].command.group != stringGroup || !t.queue[0].command.has(write) {
		return nil
	}
	i := slices.IndexFunc(t.watched, func(w watched) bool { return bytes.Equal(w.key, t.queue[0].args[1]) })
	if i < 0 {
		return nil
	}
	return &t.watched[i]
}

// conflicts reports whether the running command's key is guarded and has changed, and then aborts the transaction.
// now is the key's item, or nil.
func (t *transaction) conflicts(key []byte, now *item.Item) bool {
	if t.guard == nil || !bytes.Equal(t.guard.key, key) {
		return false
	}
	version := uint64(0)
	if now != nil {
		version = now.Version
	}
	t.conflict = version != t.guard.was.version
	return t.conflict
}

// readsValues reports whether a transaction has a few commands, each of which only reads one key and is not for streams.
func readsValues(queue []queued) bool {
	return len(queue) > 1 && len(queue) <= maxSnapshotCommands && !slices.ContainsFunc(queue, func(q queued) bool {
		return !q.command.has(readonly) || q.command.onlyForStreams() || len(q.command.keysOf(q.args)) != 1
	})
}

// runSnapshot runs a transaction for which readsValues is true, and again if a key has changed between its own command
// and the last one. The replies then describe one moment: arq takes a job for lost if it finds neither its result nor,
// after that, its place in the queue.
func (s *session) runSnapshot(queue []queued) {
	s.settle()
	mark, earlier := len(s.B), queue[:len(queue)-1]
	if setCommandsAt(queue) == len(queue) {
		earlier = nil // the set's shard answers them at once
	}
	for attempt := 1; ; attempt++ {
		before := s.statesOf(earlier, false)
		s.runTransaction(queue, nil) // a further attempt needs the locks
		if attempt == snapshotAttempts || s.over || slices.Equal(before, s.statesOf(earlier, true)) {
			return
		}
		s.B = s.B[:mark]
	}
}

// statesOf returns the versions of the values that commands read. It ignores errors, which the commands report.
func (s *session) statesOf(commands []queued, fresh bool) []state {
	keys, states := make([][]byte, len(commands)), make([]state, len(commands))
	for i, q := range commands {
		keys[i] = q.command.keysOf(q.args)[0]
	}
	if fresh {
		_ = s.refreshValues(keys)
	}
	for n, key := range keys {
		if i, _ := s.value(key); i != nil {
			states[n] = state{version: i.Version, revision: i.Set.Revision}
		}
	}
	return states
}
