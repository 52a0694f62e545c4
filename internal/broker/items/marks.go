package items

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// Feature level 3 did not finish an interrupted Redis transaction. It marked each one that a crash could tear with an
// item, and deleted the item after the last commit. This file reads the marks that are left, so that health also reports
// a crash that an upgrade has followed.
//
// A move is a transaction that removes a message in one commit, without a hold, and adds one in a later commit. A split
// transaction is any whose writes take several commits; all that a node began within a second share one mark.

// movesTable is spread over the shards. Its values are the Redis keys from which messages were removed.
const movesTable = "redis moves"

// splitsTable is spread over the shards. Its values are node ids, in decimal.
const splitsTable = "redis splits"

// InterruptedMoves passes done the keys of the moves that began in the last hour, and are too old to be still running.
// They are in no order. done and the errors are as for shard.Node.Query.
func (x *Items) InterruptedMoves(done func(from []string, err error)) {
	x.staleMarks(movesTable, func(marks []*item.Item, err error) {
		from := make([]string, len(marks))
		for i, mark := range marks {
			from[i] = string(mark.Value)
		}
		done(from, err)
	})
}

// Interruption is a moment at which split transactions of a node may have been left incomplete.
type Interruption struct {
	// Node is the node's id, in decimal.
	Node string
	// At is the start of the period in which those transactions began.
	At record.LogTime
}

// InterruptedSplits passes done the interruptions of the last hour that are at least a minute old, in no order. done
// and the errors are as for shard.Node.Query.
func (x *Items) InterruptedSplits(done func([]Interruption, error)) {
	x.staleMarks(splitsTable, func(marks []*item.Item, err error) {
		found := make([]Interruption, len(marks))
		for i, mark := range marks {
			found[i] = Interruption{string(mark.Value), mark.Ends - markLifetime}
		}
		done(found, err)
	})
}

// staleMarks passes done the marks of a table whose transactions cannot be running any more.
func (x *Items) staleMarks(table string, done func([]*item.Item, error)) {
	create := func() *tableQuery { return &tableQuery{items: x, table: tableID{name: table}, list: true} }
	shard.QueryAll(x.node, shard.Recent, create, func(replies []*tableQuery, err error) {
		var stale []*item.Item
		for _, q := range replies {
			for _, mark := range q.found {
				if began := mark.Ends - markLifetime; x.now()-began >= longestMulti {
					stale = append(stale, mark.Item)
				}
			}
		}
		done(stale, err)
	})
}
