package items

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// History returns item.State.History for a key that is spread by name. It is as fresh as Item.
func (x *Items) History(k item.Key) (item.History, error) {
	q := &historyQuery{items: x, key: k}
	err := x.node.AwaitQuery(x.home(k, true), q, shard.Recent)
	return q.history, err
}

// historyQuery asks for the history of one key.
type historyQuery struct {
	items   *Items
	key     item.Key
	history item.History
}

func (*historyQuery) Kind() shard.QueryKind     { return shard.QueryItemHistory }
func (q *historyQuery) Request(f *codec.Fields) { keyFields(f, &q.key) }

func (q *historyQuery) Reply(f *codec.Fields) {
	codec.Uint(f, &q.history.Now)
	codec.Uint(f, &q.history.Written)
}

func (q *historyQuery) Answer(s *shard.Shard, done func(error)) {
	c := q.items.component(s.ID())
	c.mu.RLock()
	q.history = c.state.History(q.key)
	c.mu.RUnlock()
	done(nil)
}
