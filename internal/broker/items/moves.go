package items

import (
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// A move is a Redis transaction that removes a message in one commit, without a hold, and adds one in a later commit.
// An item marks it meanwhile, so that health can report a crash in between (ADR 29).

// movesTable is spread over the shards. Its values are the Redis keys from which messages were removed.
const movesTable = "redis moves"

// Mark identifies the mark of a move.
type Mark struct {
	key     item.Key
	version uint64
}

// BeginMove durably marks a move from a key. id must be unique in the cluster. done runs on any goroutine, and must
// not block. Errors: those of ForceItem.
func (x *Items) BeginMove(client shard.Client, id uint64, from string, done func(*Mark, error)) {
	c := &item.Put{Key: item.Key{Table: movesTable, Name: strconv.FormatUint(id, 16)}, Value: []byte(from), Ends: x.now() + markLifetime}
	x.ForceItem(client, c, true, func(i *item.Item, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(&Mark{c.Key, i.Version}, nil)
	})
}

// EndMove deletes a mark. done and the errors are as for BeginMove.
func (x *Items) EndMove(m *Mark, done func(error)) {
	x.ForceItem(shard.NoClient, &item.Put{Key: m.key, Was: m.version, Delete: true}, true, func(_ *item.Item, err error) { done(err) })
}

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
