package items

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// The finisher of an interrupted Redis transaction has no client to tell of a write that it must leave out. An item
// marks the key instead, so that health can report it (ADR 29).

// skippedTable is in one shard. Its names are Redis keys.
const skippedTable = "redis skipped"

// MarkSkippedStep durably marks a key, unless it is marked already. done runs on any goroutine, and must not block.
// Errors: those of ForceItem.
func (x *Items) MarkSkippedStep(key string, done func(error)) {
	c := &item.Put{Key: item.Key{Table: skippedTable, Name: key}, Ends: x.now() + markLifetime}
	x.ForceItem(shard.NoClient, c, false, func(_ *item.Item, err error) {
		if errors.Is(err, item.ErrChanged) {
			err = nil
		}
		done(err)
	})
}

// SkippedStep is a write that a finisher has left out.
type SkippedStep struct {
	Key string
	At  record.LogTime
}

// SkippedSteps passes done those of the last hour, one for each key and in no order. done and the errors are as for
// shard.Node.Query.
func (x *Items) SkippedSteps(done func([]SkippedStep, error)) {
	x.ListTable("", skippedTable, func(marks []Named, err error) {
		found := make([]SkippedStep, len(marks))
		for i, mark := range marks {
			found[i] = SkippedStep{mark.Name, mark.Ends - markLifetime}
		}
		done(found, err)
	})
}
