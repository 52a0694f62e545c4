package route

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Topics finds topics by name: the catalog, as it is when a command is applied.
type Topics interface {
	// TopicID returns the topic of this name in a tenant, 0 if there is none.
	TopicID(tenant, name string) record.TopicID
}

// Tenant is a tenant, which RabbitMQ calls a vhost. It is immutable.
type Tenant struct {
	Name string // "" is the default one
	Info TenantInfo
	// first is the id of its first predeclared exchange.
	first ID
}

// State is the definitions of tenants, exchanges and bindings. It is not safe for
// concurrent use: it belongs to the loop of the metadata group. What Snapshot
// returns, and the exchanges and bindings themselves, never change and may be
// handed to any goroutine.
type State struct {
	lastExchange ID
	lastBinding  uint64
	tenants      map[string]*Tenant
	exchanges    map[ID]*Exchange
	bindings     map[uint64]*Binding
	policies     map[policyKey]*Policy
	// incarnations counts how often each node was started.
	incarnations map[record.NodeID]uint64
	pages        *page.Set[pageKey]

	// The following fields are derived from those above.
	byKey map[bindingKey]*Binding
	// ranked lists the policies in evaluation order.
	ranked map[policyList][]*Policy
	// s.from indexes the bindings by source, and s.to by destination.
	from map[ID]btree.Set[*Binding]
	to   map[Dest]btree.Set[*Binding]
	// pairs counts the bindings that share a table entry; see table.remove.
	pairs map[pair]int
	// transient holds the non-durable exchanges, by the node incarnation whose end deletes
	// them.
	transient map[Owner]map[ID]struct{}

	snapshot *Snapshot
	// s.edited holds the tables that the current command changes, and s.order lists them in the
	// order of their first change. State.publish puts them into a snapshot.
	edited map[ID]*table
	order  []*table

	// s.leftovers holds the bindings of deleted exchanges, which are invisible and wait for
	// Sweep. s.left counts those bindings.
	leftovers []leftover
	left      int
}

// pair identifies a table entry, which several bindings may share.
type pair struct {
	source ID
	dest   Dest
	key    string
}

// New returns the state of a new cluster: the default tenant, with its
// predeclared exchanges. The pages of a checkpoint may follow.
func New() *State {
	s := &State{
		tenants:      map[string]*Tenant{},
		exchanges:    map[ID]*Exchange{},
		bindings:     map[uint64]*Binding{},
		policies:     map[policyKey]*Policy{},
		incarnations: map[record.NodeID]uint64{},
		byKey:        map[bindingKey]*Binding{},
		ranked:       map[policyList][]*Policy{},
		from:         map[ID]btree.Set[*Binding]{},
		to:           map[Dest]btree.Set[*Binding]{},
		pairs:        map[pair]int{},
		transient:    map[Owner]map[ID]struct{}{},
		snapshot:     &Snapshot{},
		edited:       map[ID]*table{},
	}
	s.pages = page.New(s.encodePage)
	s.lastExchange = ID(len(predeclared))
	s.addTenant(&Tenant{first: 1})
	return s
}

// Snapshot returns the current routing snapshot.
func (s *State) Snapshot() *Snapshot { return s.snapshot }

// Tenants returns the tenants, sorted by name.
func (s *State) Tenants() []*Tenant {
	return slices.SortedFunc(maps.Values(s.tenants), func(a, b *Tenant) int { return cmp.Compare(a.Name, b.Name) })
}

// Tenant returns the tenant of this name, nil if there is none.
func (s *State) Tenant(name string) *Tenant { return s.tenants[name] }

// BindingsFrom returns the bindings that an exchange is the source of, in the order in
// which they were made.
func (s *State) BindingsFrom(id ID) btree.Set[*Binding] { return s.from[id] }

// BindingsTo returns the bindings to a destination, oldest first. The result may include
// bindings of deleted exchanges that have not been swept yet.
func (s *State) BindingsTo(d Dest) btree.Set[*Binding] { return s.to[d] }

// Binding returns the binding with a number, nil if there is none or its source is deleted.
func (s *State) Binding(number uint64) *Binding {
	if b := s.bindings[number]; b != nil && s.exchanges[b.Source] != nil {
		return b
	}
	return nil
}

// ExchangeByID returns the exchange with a number, nil if there is none.
func (s *State) ExchangeByID(id ID) *Exchange { return s.exchanges[id] }

// Incarnation returns the present incarnation of a node, 0 if it was never
// started.
func (s *State) Incarnation(n record.NodeID) uint64 { return s.incarnations[n] }

// show makes the given snapshot the current one.
func (s *State) show(next *Snapshot) {
	next.Version = s.snapshot.Version + 1
	s.snapshot = next
}

// addTenant adds a tenant with its predeclared exchanges.
func (s *State) addTenant(t *Tenant) {
	s.tenants[t.Name] = t
	s.show(s.snapshot.withTenant(t.Name, &t.Info))
	for i := range predeclared {
		s.addExchange(predeclaredExchange(t.Name, t.first, i))
	}
}

func (s *State) addExchange(x *Exchange) {
	s.assignPolicy(x)
	s.exchanges[x.ID] = x
	if x.Home != (Owner{}) {
		if s.transient[x.Home] == nil {
			s.transient[x.Home] = map[ID]struct{}{}
		}
		s.transient[x.Home][x.ID] = struct{}{}
	}
	s.show(s.snapshot.with(&table{exchange: x}))
}

// dropExchange removes an exchange without touching any bindings.
func (s *State) dropExchange(x *Exchange) {
	delete(s.exchanges, x.ID)
	delete(s.transient[x.Home], x.ID)
	if len(s.transient[x.Home]) == 0 {
		delete(s.transient, x.Home)
	}
	s.show(s.snapshot.without(x))
}

// edit returns the table of an exchange to be changed; publish must follow.
func (s *State) edit(id ID) *table {
	t := s.edited[id]
	if t == nil {
		old, _ := immutable.Get(s.snapshot.byID, immutable.HashNumber(uint64(id)), id)
		changed := *old
		t = &changed
		s.edited[id], s.order = t, append(s.order, t)
	}
	return t
}

// publish makes the edited tables visible in the snapshot, once per command however many
// bindings it added or removed.
func (s *State) publish() {
	for _, t := range s.order {
		if s.exchanges[t.exchange.ID] != nil { // unless it was auto-deleted
			t.outgoing = s.from[t.exchange.ID]
			s.show(s.snapshot.with(t))
		}
	}
	clear(s.edited)
	clear(s.order)
	s.order = s.order[:0]
}

func (b *Binding) pair(k Kind) pair {
	p := pair{b.Source, b.Dest, b.Key}
	if k.anyKey() {
		p.key = ""
	}
	return p
}

func (s *State) addBinding(b *Binding) {
	s.bindings[b.Number] = b
	s.byKey[b.key()] = b
	s.from[b.Source] = btree.With(s.from[b.Source], b)
	s.to[b.Dest] = btree.With(s.to[b.Dest], b)
	t := s.edit(b.Source)
	s.pairs[b.pair(t.exchange.Kind)]++
	t.add(b)
}

// forget removes a binding from all indexes except s.from, s.to and the table of its source
// exchange. It reports whether the binding was the last one with its pair, that is, its table
// entry.
func (s *State) forget(b *Binding, source Kind) (last bool) {
	page.Touch(s.pages, bindingPage(b.Number))
	delete(s.bindings, b.Number)
	delete(s.byKey, b.key())
	p := b.pair(source)
	s.pairs[p]--
	if s.pairs[p] > 0 {
		return false
	}
	delete(s.pairs, p)
	return true
}

// runs groups consecutive bindings that have the same source or the same destination, whichever
// the given function returns, so that each group can be removed from an index in one step.
func runs[K comparable](list iter.Seq[*Binding], end func(*Binding) K) iter.Seq[[]*Binding] {
	return func(yield func([]*Binding) bool) {
		var run []*Binding
		for b := range list {
			if len(run) > 0 && end(b) != end(run[0]) {
				if !yield(run) {
					return
				}
				run = run[:0]
			}
			run = append(run, b)
		}
		if len(run) > 0 {
			yield(run)
		}
	}
}

// leave removes bindings from the index of their source or destination.
func leave[K comparable](lists map[K]btree.Set[*Binding], end K, gone ...*Binding) {
	list := lists[end]
	if btree.Len(list) > len(gone) {
		lists[end] = btree.Without(list, gone...)
	} else {
		delete(lists, end)
	}
}
