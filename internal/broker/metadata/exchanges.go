package metadata

import (
	"iter"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Exchange is an immutable view of an exchange. (Its Tenant is "" if that is the
// default one.)
type Exchange = route.Exchange

// ExchangeSpec describes an exchange to declare.
type ExchangeSpec struct {
	Tenant, Name string
	// Type is direct, fanout, topic, headers, x-delayed-message or
	// x-consistent-hash.
	Type                          string
	Durable, AutoDelete, Internal bool
	// Arguments are kept byte for byte. Routing uses alternate-exchange, x-delayed-type and
	// hash-header. They must not be modified afterwards.
	Arguments route.Table
	// Trusts matters only for an exchange with SNS attributes.
	Trusts Trust
}

// Declaration returns the command that declares the exchange.
func (s *ExchangeSpec) Declaration() *route.DeclareExchange {
	return &route.DeclareExchange{
		Tenant: shard.TenantKey(s.Tenant), Name: s.Name, Type: s.Type,
		Durable: s.Durable, AutoDelete: s.AutoDelete, Internal: s.Internal, Arguments: s.Arguments,
	}
}

// defaultExchange is every tenant's default exchange, to which each queue is bound by its name.
var defaultExchange = &Exchange{Type: route.Direct.String(), Kind: route.Direct, Durable: true}

// DeclareExchange creates an exchange. If the exchange exists, the declaration must be
// equivalent to it, or the error is a *NotEquivalentError, which wraps ErrNotEquivalent. Other
// errors: ErrUnknownTenant, ErrUnknownExchangeType, ErrInvalidArgument, ErrReserved (names that
// begin with "amq.", and the default exchange), ErrPolicy. Arguments that are attributes of an SNS
// topic are checked and compared as by sns.Service.CreateTopic.
func (x *Metadata) DeclareExchange(client shard.Client, s *ExchangeSpec, done func(created bool, err error)) {
	cmd := s.Declaration()
	cmd.Home = x.transientOwner()
	if len(s.Arguments.SNSAttributes()) > 0 {
		x.sns.DeclareTopic(client, cmd, s.Trusts, done)
		return
	}
	x.machine.proposeRoute(client, cmd, func(r routeResult, err error) { done(r.Created, err) })
}

// DeleteExchange deletes an exchange and the bindings from and to it. A missing exchange is not
// an error. Errors: ErrReserved, and ErrInUse if ifUnused is set and the exchange is the source
// of a binding, ErrMirrored, and ErrInvalidArgument for a federated SNS topic.
func (x *Metadata) DeleteExchange(client shard.Client, tenant, name string, ifUnused bool, done func(err error)) {
	cmd := &route.DeleteExchange{Tenant: shard.TenantKey(tenant), Name: name, IfUnused: ifUnused}
	x.machine.proposeRoute(client, cmd, func(_ routeResult, err error) { done(err) })
}

// BoundExchanges returns the names of the exchanges that are bound to a source, sorted. It takes no lock.
func (x *Metadata) BoundExchanges(source *Exchange) (names []string) {
	routes := x.node.Routes.Snapshot()
	bindings := routes.BindingsFrom(source.ID)
	for b := range btree.All(bindings) {
		if to := routes.ExchangeByID(b.Dest.Exchange); to != nil {
			names = append(names, to.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Exchange returns the exchange of this name, nil if there is none. The default
// exchange is "". It takes no lock.
func (x *Metadata) Exchange(tenant, name string) *Exchange {
	s := x.node.Routes.Snapshot()
	if name == "" && s.Tenant(shard.TenantKey(tenant)) {
		return defaultExchange
	}
	return s.Exchange(shard.TenantKey(tenant), name)
}

// Exchanges iterates over a snapshot of a tenant's exchanges, including the default exchange,
// sorted by name.
func (x *Metadata) Exchanges(tenant string) iter.Seq[*Exchange] {
	list := x.node.Routes.Snapshot().Exchanges(shard.TenantKey(tenant))
	if len(list) > 0 {
		list = slices.Insert(list, 0, defaultExchange)
	}
	return slices.Values(list)
}

// Binding says that messages of an exchange go to a queue or to another
// exchange. Two bindings are the same if all of their fields are, apart from the attributes of an
// SNS subscription.
type Binding struct {
	Tenant, Source, Destination string
	// ToExchange means that Destination is an exchange; otherwise it is a queue, or a topic
	// that receives messages like a queue.
	ToExchange bool
	Key        string
	// Arguments are kept byte for byte; a headers exchange matches them.
	Arguments route.Table
	// Author and ByName describe an SNS subscription, as in route.PutSubscription. They are no part of its
	// identity, and only ImportBinding and CopySubscription store them.
	Author string
	ByName bool
}

// Ends returns the binding as commands name it.
func (x *Binding) Ends() route.Ends {
	return route.Ends{
		Tenant: shard.TenantKey(x.Tenant), Source: x.Source, Destination: x.Destination,
		ToExchange: x.ToExchange, Key: x.Key, Arguments: x.Arguments,
	}
}

// Bind adds a binding; an existing one is not an error. Source and destination must exist:
// ErrUnknownExchange, ErrUnknownQueue (a *NotFoundError tells which). ErrReserved for the
// default exchange, ErrInvalidArgument for a binding that the exchange's type rejects. An
// exclusive queue may be bound only by the session that owns it: ErrLocked. The argument "by"
// is the caller's session number, 0 for none. A copied auto-delete exchange can be bound only to a
// mirrored queue, which no client can delete: ErrMirrored. Arguments that are attributes of an SNS
// subscription are checked and compared as by sns.Service.Subscribe.
func (x *Metadata) Bind(client shard.Client, b *Binding, by uint64, done func(err error)) {
	x.bindAs(client, b, by, false, done)
}

// ImportBinding is Bind for a definition that describes a binding completely: the error also wraps
// ErrNotEquivalent if an existing SNS subscription has attributes that b lacks.
func (x *Metadata) ImportBinding(client shard.Client, b *Binding, done func(err error)) {
	x.bindAs(client, b, 0, true, done)
}

// bindAs is ImportBinding if exactly is set, and otherwise Bind.
func (x *Metadata) bindAs(client shard.Client, b *Binding, by uint64, exactly bool, done func(err error)) {
	if t := x.TopicOf(b.Tenant, b.Destination); b.ToExchange || t == nil || !t.Mirror.Phase.Closed() {
		if err := x.bindingRefusal(client, b); err != nil {
			done(err)
			return
		}
	}
	if len(b.Arguments.SNSAttributes()) > 0 {
		x.sns.Bind(client, b, by, exactly, done)
		return
	}
	x.machine.bind(client, &route.Bind{Ends: b.Ends()}, b, by, func(r routeResult, err error) {
		if err == nil && exactly && r.Binding != nil {
			err = x.sns.CheckPlain(r.Binding)
		}
		done(err)
	})
}

// Unbind removes a binding; a missing one is not an error. Errors as for Bind.
func (x *Metadata) Unbind(client shard.Client, b *Binding, by uint64, done func(err error)) {
	if err := x.bindingRefusal(client, b); err != nil {
		done(err)
		return
	}
	x.machine.bind(client, &route.Unbind{Ends: b.Ends()}, b, by, func(_ routeResult, err error) { done(err) })
}

// Bindings calls done with a tenant's bindings, in creation order, without the implicit ones of
// the default exchange. The sequence may be read later and by any goroutine.
func (x *Metadata) Bindings(tenant string, done func(iter.Seq[Binding])) {
	x.machine.Post(func() {
		routes := x.machine.routes
		var sets []btree.Set[*route.Binding]
		for _, from := range routes.Snapshot().Exchanges(shard.TenantKey(tenant)) {
			sets = append(sets, routes.BindingsFrom(from.ID))
		}
		done(x.bindingsOf(sets...))
	})
}

// BindingsFrom is like Bindings, but only for bindings whose source is the given exchange. A
// missing exchange has none.
func (x *Metadata) BindingsFrom(tenant, exchange string, done func(iter.Seq[Binding])) {
	x.machine.Post(func() {
		var from btree.Set[*route.Binding]
		if source := x.machine.routes.Snapshot().Exchange(shard.TenantKey(tenant), exchange); source != nil {
			from = x.machine.routes.BindingsFrom(source.ID)
		}
		done(x.bindingsOf(from))
	})
}

// BindingsTo is like Bindings, but only for bindings to the given queue or exchange. A missing
// destination has only the SNS subscriptions that name it.
func (x *Metadata) BindingsTo(tenant, destination string, toExchange bool, done func(iter.Seq[Binding])) {
	x.machine.Post(func() {
		var dest route.Dest
		if exchange := x.machine.routes.Snapshot().Exchange(shard.TenantKey(tenant), destination); toExchange && exchange != nil {
			dest.Exchange = exchange.ID
		} else if t := x.machine.catalog.Lookup(shard.TenantKey(tenant), destination); !toExchange && t != nil {
			dest.Topic = t.ID
		}
		var byID, byName btree.Set[*route.Binding]
		if dest != (route.Dest{}) {
			byID = x.machine.routes.BindingsTo(dest)
		}
		named := x.machine.routes.BindingsTo(route.Dest{})
		for b := range btree.All(named) {
			from := x.machine.routes.ExchangeByID(b.Source)
			if !toExchange && b.Queue == destination && from != nil && from.Tenant == shard.TenantKey(tenant) {
				byName = btree.With(byName, b)
			}
		}
		done(x.bindingsOf(byID, byName))
	})
}

// bindingsOf resolves the ids in bindings to names, skipping bindings whose source or
// destination is deleted. Only the metadata group's loop calls it.
func (x *Metadata) bindingsOf(sets ...btree.Set[*route.Binding]) iter.Seq[Binding] {
	routes := x.machine.routes.Snapshot()
	return func(yield func(Binding) bool) {
		var all []*route.Binding
		for i := range sets {
			all = slices.AppendSeq(all, btree.All(sets[i]))
		}
		if len(sets) > 1 {
			slices.SortFunc(all, (*route.Binding).Compare)
		}
		for _, b := range all {
			if shown, ok := x.describe(routes, b); ok && !yield(shown) {
				return
			}
		}
	}
}

func (x *Metadata) describe(routes *route.Snapshot, b *route.Binding) (shown Binding, ok bool) {
	source := routes.ExchangeByID(b.Source)
	if source == nil {
		return shown, false
	}
	shown = Binding{
		Tenant:     route.TenantName(source.Tenant),
		Source:     source.Name,
		ToExchange: b.Dest.Exchange != 0,
		Key:        b.Key,
		Arguments:  b.Arguments,
	}
	if shown.ToExchange {
		to := routes.ExchangeByID(b.Dest.Exchange)
		if to != nil {
			shown.Destination = to.Name
		}
		return shown, to != nil
	}
	shown.Destination, shown.Author, shown.ByName = x.QueueOf(b), b.Author, b.Queue != ""
	return shown, shown.Destination != ""
}

// QueueOf returns the name of a binding's queue, or "" if it leads to an exchange or to a deleted queue.
func (x *Metadata) QueueOf(b *route.Binding) string {
	if to := x.node.Topics.ByID(b.Dest.Topic); to != nil {
		return to.Name
	}
	return b.Queue
}

// CountBindings returns the number of bindings whose source is the exchange. It takes no lock.
func (x *Metadata) CountBindings(from *Exchange) int {
	return x.node.Routes.Snapshot().CountBindings(from.ID)
}
