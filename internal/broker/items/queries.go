package items

import (
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// This file has the queries that read items; see shard.Query.

func (x *Items) registerQueries() {
	x.node.RegisterQuery(func() shard.Query { return &itemQuery{items: x} })
	x.node.RegisterQuery(func() shard.Query { return &tableQuery{items: x} })
	x.node.RegisterQuery(func() shard.Query { return &orderQuery{items: x} })
	x.node.RegisterQuery(func() shard.Query { return &roomQuery{items: x} })
	x.node.RegisterQuery(func() shard.Query { return &tenantQuery{items: x} })
	x.node.RegisterQuery(func() shard.Query { return &mirrorQuery{items: x} })
	x.node.RegisterQuery(func() shard.Query { return &setQuery{items: x} })
	x.node.RegisterQuery(func() shard.Query { return &setsQuery{items: x} })
	x.node.RegisterQuery(func() shard.Query { return &sizeQuery{setQuery: setQuery{items: x}} })
	x.node.RegisterQuery(func() shard.Query { return &historyQuery{items: x} })
}

func keyFields(f *codec.Fields, k *item.Key) {
	f.String(&k.Tenant)
	f.String(&k.Table)
	f.String(&k.Name)
}

func itemFields(f *codec.Fields, i *item.Item) {
	codec.Uint(f, &i.Version)
	codec.Int(f, &i.Ends)
	f.Bytes(&i.Value)
	codec.Uint(f, &i.Mirror)
	codec.Uint(f, &i.Set.Revision)
	codec.Int(f, &i.Set.Len)
	codec.Int(f, &i.Set.Bytes)
}

func positionFields(f *codec.Fields, p *item.Position) {
	codec.Uint(f, &p.Hash)
	f.String(&p.Name)
}

// itemQuery asks for one item.
type itemQuery struct {
	items *Items
	key   item.Key
	found *item.Item
}

func (*itemQuery) Kind() shard.QueryKind     { return shard.QueryItem }
func (q *itemQuery) Request(f *codec.Fields) { keyFields(f, &q.key) }
func (q *itemQuery) Reply(f *codec.Fields)   { codec.Optional(f, &q.found, itemFields) }

func (q *itemQuery) Answer(s *shard.Shard, done func(error)) {
	q.found = q.items.component(s.ID()).get(q.key, q.items.now())
	done(nil)
}

// Named is an item with its name.
type Named struct {
	Name string
	*item.Item
}

// tableQuery asks for the size of a table in one shard and, with list, for its items.
type tableQuery struct {
	items *Items
	table tableID
	list  bool

	count, bytes int
	found        []Named
}

func (*tableQuery) Kind() shard.QueryKind { return shard.QueryTable }

func (q *tableQuery) Request(f *codec.Fields) {
	f.String(&q.table.tenant)
	f.String(&q.table.name)
	f.Bool(&q.list)
}

func (q *tableQuery) Reply(f *codec.Fields) {
	codec.Int(f, &q.count)
	codec.Int(f, &q.bytes)
	codec.List(f, &q.found, item.MaxItems, func(f *codec.Fields, n *Named) {
		f.String(&n.Name)
		if f.Reading() {
			n.Item = new(item.Item)
		}
		itemFields(f, n.Item)
	})
}

func (q *tableQuery) Answer(s *shard.Shard, done func(error)) {
	c, now := q.items.component(s.ID()), q.items.now()
	c.mu.RLock()
	q.count, q.bytes = c.state.Size(q.table.tenant, q.table.name)
	if q.list {
		c.state.Each(q.table.tenant, q.table.name, func(name string, i *item.Item) {
			if i.Live(now) {
				q.found = append(q.found, Named{name, i})
			}
		})
	}
	c.mu.RUnlock()
	done(nil)
}

// orderQuery looks at a page of a table's items in one shard, in the order of their positions.
type orderQuery struct {
	items *Items
	table tableID
	from  item.Position
	size  int

	// found has the items of the page that have not expired. next is nil after the last page.
	found []Listed
	next  *item.Position
}

func (*orderQuery) Kind() shard.QueryKind { return shard.QueryItemOrder }

func (q *orderQuery) Request(f *codec.Fields) {
	f.String(&q.table.tenant)
	f.String(&q.table.name)
	positionFields(f, &q.from)
	codec.Int(f, &q.size)
	f.Require(q.size > 0 && q.size <= maxPage, "size of a page")
}

func (q *orderQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.found, q.size, func(f *codec.Fields, l *Listed) {
		positionFields(f, &l.Position)
		f.Bool(&l.IsSet)
	})
	codec.Optional(f, &q.next, positionFields)
}

func (q *orderQuery) Answer(s *shard.Shard, done func(error)) {
	c, now := q.items.component(s.ID()), q.items.now()
	c.mu.RLock()
	order := c.state.Order(q.table.tenant, q.table.name)
	rank := btree.Rank(order, q.from)
	for end := min(rank+q.size, btree.Len(order)); rank < end; rank++ {
		p := btree.At(order, rank)
		if i := c.state.Get(item.Key{Tenant: q.table.tenant, Table: q.table.name, Name: p.Name}); i.Live(now) {
			q.found = append(q.found, Listed{p, i.IsSet()})
		}
	}
	c.mu.RUnlock()
	if rank < btree.Len(order) {
		q.next = new(btree.At(order, rank))
	}
	done(nil)
}

// roomQuery asks whether the answering node would accept an item of a given size in bytes.
type roomQuery struct {
	items *Items
	key   item.Key
	size  int64
	// full is set in place of ErrFull.
	full *fullError
}

func (*roomQuery) Kind() shard.QueryKind { return shard.QueryItemRoom }

func (q *roomQuery) Request(f *codec.Fields) {
	keyFields(f, &q.key)
	codec.Int(f, &q.size)
	f.Require(q.size >= 0 && q.size <= math.MaxInt32, "size of an item")
}

func (q *roomQuery) Reply(f *codec.Fields) {
	codec.Optional(f, &q.full, func(f *codec.Fields, e *fullError) {
		codec.Int(f, &e.used)
		codec.Int(f, &e.limit)
	})
}

func (q *roomQuery) Answer(s *shard.Shard, done func(error)) {
	growth, err := q.items.reserve(s.ID(), q.key, q.size)
	q.items.growing.Add(-growth)
	if full, ok := errors.AsType[*fullError](err); ok {
		q.full, err = full, nil
	}
	done(err)
}

// tenantQuery asks for the commands that delete a tenant's items in one shard.
type tenantQuery struct {
	items     *Items
	tenant    string
	deletions []item.Put
}

func (*tenantQuery) Kind() shard.QueryKind     { return shard.QueryTenantItems }
func (q *tenantQuery) Request(f *codec.Fields) { f.String(&q.tenant) }

func (q *tenantQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.deletions, item.MaxItems, func(f *codec.Fields, p *item.Put) {
		keyFields(f, &p.Key)
		codec.Uint(f, &p.Was)
		f.Bool(&p.Delete)
	})
}

func (q *tenantQuery) Answer(s *shard.Shard, done func(error)) {
	c := q.items.component(s.ID())
	c.mu.RLock()
	q.deletions = c.state.Deletions(q.tenant)
	c.mu.RUnlock()
	done(nil)
}
