package queues

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// StartAccounting implements shard.Accountant.
func (q *shardQueues) StartAccounting() { q.state.StartAccounting() }

// AddAccounts implements shard.Accountant.
func (q *shardQueues) AddAccounts(_ record.LogTime, id record.PartitionID, a *shard.Accounts) {
	if set := q.state.Lookup(id); set != nil {
		if account, ok := q.state.Account(set); ok {
			a.Queue = &account
		}
	}
}

// trimReason returns the queue's reason for the records that its log has removed.
func (q *Queue) trimReason(why removal.Reason) removal.Reason {
	switch {
	case why == removal.Mirrored:
		return why
	case why != removal.Request:
		return removal.Retention
	case q.declared(): // see Broker.EmptyQueue
		return removal.Purged
	}
	return removal.Deleted
}
