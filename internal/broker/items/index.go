package items

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/state/item"
)

const (
	// maxIndexes bounds a node's indexes per table. Creating one more discards all of them.
	maxIndexes = 32
	// An index is discarded when the number of items changed since its last lookup exceeds both
	// minStaleLimit and twice the number of items in the table.
	minStaleLimit = 1024
)

// Index describes a way to find the items of a table by a key that is part of their value.
type Index struct {
	Tenant, Table string
	// Name identifies the index within its table. Callers must always pass the same KeyOf with
	// the same Name.
	Name string
	// KeyOf returns the key of an item, "" if it has none.
	KeyOf func(*item.Item) string
}

type tableID struct{ tenant, name string }

// index is an Index in memory. It is not replicated: a node builds it on the first lookup.
// The shard's loop only notes which items changed, and the next lookup computes their keys.
type index struct {
	// stale holds the items changed since the last lookup, nil for deleted ones. The
	// component's mutex guards it.
	stale map[string]*item.Item

	mu    sync.Mutex // held during a lookup; acquired before component.mu
	keys  map[string]string
	items map[string]map[string]*item.Item // by key, then by name
}

// TableSize returns how many items a table has and the size of their values in bytes, in
// constant time. The table's items must share one shard. Expired items may still count.
func (x *Items) TableSize(tenant, table string) (count, bytes int, err error) {
	q, err := x.askTable(tableID{tenant, table}, false)
	return q.count, q.bytes, err
}

// FindItems returns the items that have a key in an index, in no order, as they are at one
// moment. The table's items must share one shard. The first call reads the whole table;
// later ones read only the items that were written in between. Without a replica, every call
// reads the whole table.
func (x *Items) FindItems(by Index, key string) (found []*item.Item, err error) {
	if home := x.home(item.Key{Tenant: by.Tenant, Table: by.Table}, false); x.isLocal(home) {
		if found := x.findInIndex(x.component(home), by, key); x.isLocal(home) { // the replica may have gone meanwhile
			return found, nil
		}
	}
	all, err := x.Table(by.Tenant, by.Table)
	for _, n := range all {
		if key != "" && by.KeyOf(n.Item) == key {
			found = append(found, n.Item)
		}
	}
	return found, err
}

func (x *Items) findInIndex(c *component, by Index, key string) (found []*item.Item) {
	ix := c.index(tableID{by.Tenant, by.Table}, by.Name)
	if ix == nil {
		return nil
	}
	ix.mu.Lock()
	defer ix.mu.Unlock()
	c.mu.Lock()
	stale := ix.stale
	ix.stale = map[string]*item.Item{}
	c.mu.Unlock()
	for name, i := range stale {
		ix.update(name, i, by.KeyOf)
	}
	now := x.now()
	for _, i := range ix.items[key] {
		if i.Live(now) {
			found = append(found, i)
		}
	}
	return found
}

// update replaces the item of a name; nil removes it.
func (ix *index) update(name string, i *item.Item, keyOf func(*item.Item) string) {
	if was, ok := ix.keys[name]; ok {
		delete(ix.keys, name)
		delete(ix.items[was], name)
		if len(ix.items[was]) == 0 {
			delete(ix.items, was)
		}
	}
	if i == nil {
		return
	}
	key := keyOf(i)
	if key == "" {
		return
	}
	if ix.items[key] == nil {
		ix.items[key] = map[string]*item.Item{}
	}
	ix.keys[name], ix.items[key][name] = key, i
}

// index returns an index of a table, which it creates if needed; nil if the table is empty.
func (c *component) index(t tableID, name string) *index {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ix := c.indexes[t][name]; ix != nil {
		return ix
	}
	count, _ := c.state.Size(t.tenant, t.name)
	if count == 0 {
		return nil
	}
	if c.indexes == nil {
		c.indexes = map[tableID]map[string]*index{}
	}
	if n := len(c.indexes[t]); n == 0 || n == maxIndexes {
		c.indexes[t] = map[string]*index{}
	}
	ix := &index{stale: make(map[string]*item.Item, count), keys: map[string]string{}, items: map[string]map[string]*item.Item{}}
	c.state.Each(t.tenant, t.name, func(name string, i *item.Item) { ix.stale[name] = i })
	c.indexes[t][name] = ix
	return ix
}

// markStale tells a table's indexes that an item may have changed. The caller holds mu.
func (c *component) markStale(k item.Key) {
	t := tableID{k.Tenant, k.Table}
	for name, ix := range c.indexes[t] {
		ix.stale[k.Name] = c.state.Get(k)
		if count, _ := c.state.Size(k.Tenant, k.Table); count > 0 && len(ix.stale) <= max(2*count, minStaleLimit) {
			continue
		}
		delete(c.indexes[t], name)
		if len(c.indexes[t]) == 0 {
			delete(c.indexes, t)
		}
	}
}
