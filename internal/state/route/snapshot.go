package route

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
)

// Snapshot is what routing reads: the exchanges and their bindings at one
// moment. It never changes and may be used from any goroutine.
type Snapshot struct {
	// Version is unique to each snapshot.
	Version uint64

	tenants immutable.Map[string, *tenantTables]
	// byID holds the tables of all exchanges.
	byID           immutable.Map[ID, *table]
	targetPolicies []*Policy
}

// TargetPolicies returns the default tenant's policies that have a Target, in no order. The slice is shared.
func (s *Snapshot) TargetPolicies() []*Policy { return s.targetPolicies }

// tenantTables holds a tenant's exchanges by name and its default queue type.
type tenantTables struct {
	name      string
	queueType string
	byName    immutable.Map[string, *table]
}

// destSet is the destinations that a key leads to.
type destSet = btree.Set[Dest]

// table is one exchange with its outgoing bindings, indexed as its kind requires. It is
// immutable once it is in a snapshot.
type table struct {
	exchange *Exchange
	bindings int // number of bindings
	// outgoing holds the bindings in the order of their creation. selective counts those with a
	// filter policy or wrapped delivery.
	outgoing  btree.Set[*Binding]
	selective int

	keys    immutable.Map[string, destSet] // of kind Direct
	all     destSet                        // for kinds that ignore the key
	topics  *trie                          // of kind Topic
	headers btree.Set[*Binding]            // of kind Headers
	ring    ring                           // of kind Hash
}

// add adds a binding to a table that no snapshot has yet.
func (t *table) add(b *Binding) {
	t.bindings++
	if b.selective() {
		t.selective++
	}
	switch t.exchange.Kind {
	case Headers:
		t.headers = btree.With(t.headers, b)
	case Hash:
		t.ring = t.ring.add(b)
	case Direct:
		h := immutable.Hash(b.Key)
		dests, _ := immutable.Get(t.keys, h, b.Key)
		t.keys = immutable.Put(t.keys, h, b.Key, btree.With(dests, b.Dest))
	case Fanout, Random, Modulus, Federation:
		t.all = btree.With(t.all, b.Dest)
	case Topic:
		t.topics = t.topics.bind(words(b.Key), b.Dest)
	}
}

// remove removes a binding from a table that is not in a snapshot yet. The second argument is
// true if no other binding has the same destination and key; for a fanout, all keys count as
// the same.
func (t *table) remove(b *Binding, last bool) {
	t.bindings--
	if b.selective() {
		t.selective--
	}
	switch t.exchange.Kind {
	case Headers:
		t.headers = btree.Without(t.headers, b)
	case Hash:
		t.ring = t.ring.remove(b)
	case Direct:
		if last {
			t.removeKey(b)
		}
	case Fanout, Random, Modulus, Federation:
		if last {
			t.all = btree.Without(t.all, b.Dest)
		}
	case Topic:
		if last {
			t.topics = t.topics.unbind(words(b.Key), b.Dest)
		}
	}
}

func (t *table) removeKey(b *Binding) {
	h := immutable.Hash(b.Key)
	dests, _ := immutable.Get(t.keys, h, b.Key)
	dests = btree.Without(dests, b.Dest)
	if btree.Len(dests) == 0 {
		t.keys = immutable.Delete(t.keys, h, b.Key)
	} else {
		t.keys = immutable.Put(t.keys, h, b.Key, dests)
	}
}

func (s *Snapshot) tenant(name string) *tenantTables {
	t, _ := immutable.Get(s.tenants, immutable.Hash(name), name)
	return t
}

// with returns a copy of the snapshot with an exchange's table replaced.
func (s *Snapshot) with(t *table) *Snapshot {
	next := *s
	next.byID = immutable.Put(s.byID, immutable.HashNumber(uint64(t.exchange.ID)), t.exchange.ID, t)
	return next.withName(t.exchange, func(names immutable.Map[string, *table]) immutable.Map[string, *table] {
		return immutable.Put(names, immutable.Hash(t.exchange.Name), t.exchange.Name, t)
	})
}

// without returns the snapshot without an exchange.
func (s *Snapshot) without(x *Exchange) *Snapshot {
	next := *s
	next.byID = immutable.Delete(s.byID, immutable.HashNumber(uint64(x.ID)), x.ID)
	return next.withName(x, func(names immutable.Map[string, *table]) immutable.Map[string, *table] {
		return immutable.Delete(names, immutable.Hash(x.Name), x.Name)
	})
}

func (s *Snapshot) withName(x *Exchange, change func(immutable.Map[string, *table]) immutable.Map[string, *table]) *Snapshot {
	t := *s.tenant(x.Tenant)
	t.byName = change(t.byName)
	s.tenants = immutable.Put(s.tenants, immutable.Hash(x.Tenant), x.Tenant, &t)
	return s
}

// withTenant returns a copy of the snapshot in which the tenant is added or updated. An
// existing tenant keeps its exchanges.
func (s *Snapshot) withTenant(name string, info *TenantInfo) *Snapshot {
	t := tenantTables{name: name}
	if old := s.tenant(name); old != nil {
		t = *old
	}
	t.queueType, _ = ParseQueueType(info.QueueType) // older logs may have unvalidated values
	next := *s
	next.tenants = immutable.Put(s.tenants, immutable.Hash(name), name, &t)
	return &next
}

func (s *Snapshot) withoutTenant(name string) *Snapshot {
	next := *s
	next.tenants = immutable.Delete(s.tenants, immutable.Hash(name), name)
	return &next
}

// Tenant reports whether a tenant exists.
func (s *Snapshot) Tenant(name string) bool { return s.tenant(name) != nil }

// Tenants returns the names of the tenants, sorted.
func (s *Snapshot) Tenants() []string {
	var names []string
	for name := range immutable.All(s.tenants) {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// Exchange returns the exchange of a name, nil if there is none. (The default
// exchange is not among them.)
func (s *Snapshot) Exchange(tenant, name string) *Exchange {
	if t := s.tenant(tenant); t != nil {
		if x, ok := immutable.Get(t.byName, immutable.Hash(name), name); ok {
			return x.exchange
		}
	}
	return nil
}

// ExchangeByID returns the exchange with a number, nil if there is none.
func (s *Snapshot) ExchangeByID(id ID) *Exchange {
	t, ok := immutable.Get(s.byID, immutable.HashNumber(uint64(id)), id)
	if !ok {
		return nil
	}
	return t.exchange
}

// CountBindings returns how many bindings an exchange is the source of.
func (s *Snapshot) CountBindings(id ID) int {
	t, ok := immutable.Get(s.byID, immutable.HashNumber(uint64(id)), id)
	if !ok {
		return 0
	}
	return t.bindings
}

// BindingsFrom returns the bindings that an exchange is the source of, oldest first.
func (s *Snapshot) BindingsFrom(id ID) (from btree.Set[*Binding]) {
	if t, ok := immutable.Get(s.byID, immutable.HashNumber(uint64(id)), id); ok {
		from = t.outgoing
	}
	return from
}

// Exchanges returns a tenant's exchanges, sorted by name.
func (s *Snapshot) Exchanges(tenant string) []*Exchange {
	t := s.tenant(tenant)
	if t == nil {
		return nil
	}
	list := make([]*Exchange, 0, immutable.Len(t.byName))
	for _, x := range immutable.All(t.byName) {
		list = append(list, x.exchange)
	}
	slices.SortFunc(list, func(a, b *Exchange) int { return compareText(a.Name, b.Name) })
	return list
}
