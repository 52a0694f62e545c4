package redis

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// A delay queue moves a message with one transaction, which adds it to one key and removes it from another. If either
// is a sorted set, those are two commits, and the removal must not succeed while the addition is refused. So the limits
// are checked for the whole transaction before it starts, and no write follows a commit that has failed all the same.

// spansCommits reports whether a transaction writes to a sorted set, and also writes in another commit.
func spansCommits(queue []queued) bool {
	commits, toSet := 0, false
	for len(queue) > 0 {
		n := max(setCommandsAt(queue), 1)
		if slices.ContainsFunc(queue[:n], func(q queued) bool { return q.command.has(write) }) {
			commits, toSet = commits+1, toSet || queue[0].command.onSet != nil
		}
		queue = queue[n:]
	}
	return toSet && commits > 1
}

// admitTransaction returns nil if there is room for what a transaction adds. The caller then calls release after the
// last command.
func (s *session) admitTransaction(queue []queued) (release func(), err error) {
	writes, appends := map[item.Key][]item.Operation{}, false
	for _, q := range queue {
		if appends = appends || q.command.name == "xadd"; q.command.onSet == nil {
			continue
		}
		if c := q.command.onSet(q.args); c.refused == "" && writesSet(c.Operation) {
			key := s.itemKey(q.args[1])
			writes[key] = append(writes[key], c.Operation)
		}
	}
	b := s.server.opts.Broker
	if err := b.Alarm(); err != nil && appends {
		return nil, err
	}
	return b.Items.AdmitToSets(writes)
}

// noteFailure halts a running transaction after an error, which may be nil. As in Redis, it continues after a command
// that does not fit its key's type or ids.
func (t *transaction) noteFailure(err error) {
	if t.running && err != nil && !errors.Is(err, item.ErrWrongType) && !errors.Is(err, broker.ErrIDOrder) && !errors.Is(err, broker.ErrNoMoreIDs) {
		t.halt()
	}
}

// halt makes a running transaction skip its remaining writes.
func (t *transaction) halt() { t.halted = t.running }

// haltRefusal returns why a command of a transaction is skipped, "" if it is not.
func (t *transaction) haltRefusal(c *command) string {
	if t.halted && (c.has(write) || c.onChannels == access.Produce) {
		return "ERR not done, because an earlier command of the transaction has failed"
	}
	return ""
}
