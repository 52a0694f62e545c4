package route

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Result is what a command did.
type Result struct {
	// Created means that the object did not exist before.
	Created bool
	// Exchange is the exchange of a DeclareExchange.
	Exchange *Exchange
	// Binding is the new or existing binding of a Subscribe or PutSubscription.
	Binding *Binding
	// Incarnation is the new incarnation of a StartNode.
	Incarnation uint64
	// Queues selects the queues whose policy may have changed; nil if none.
	Queues *QueueScope
}

// Apply carries out a command, or changes nothing and returns one of the errors
// of this package.
func (s *State) Apply(cmd Command, topics Topics) (Result, error) {
	defer s.finish()
	switch cmd := cmd.(type) {
	case *PutTenant:
		return s.putTenant(cmd)
	case *DeleteTenant:
		return Result{}, s.deleteTenant(cmd)
	case *DeclareExchange:
		return s.declare(cmd)
	case *DeleteExchange:
		return Result{}, s.deleteExchange(cmd)
	case *Bind:
		return s.bind(&cmd.Ends, topics)
	case *Unbind:
		return Result{}, s.unbind(&cmd.Ends, topics)
	case *StartNode:
		return s.startNode(cmd)
	case *PutPolicy:
		return s.putPolicy(cmd)
	case *DeletePolicy:
		return s.deletePolicy(cmd)
	case *AlterExchange:
		return Result{}, s.alterExchange(cmd)
	case *Subscribe:
		return s.subscribe(&cmd.Ends, topics)
	case *PutSubscription:
		return s.putSubscription(cmd, topics)
	case *AlterBinding:
		return Result{}, s.alterBinding(cmd)
	case *DeleteBinding:
		s.deleteBinding(s.Binding(cmd.Number))
	}
	return Result{}, nil
}

// checkName validates the name of a tenant or exchange.
func checkName(name string) error {
	if name == "" || len(name) > MaxNameLen || !utf8.ValidString(name) {
		return fmt.Errorf("%w: it must be 1 to %d bytes of UTF-8", ErrInvalidName, MaxNameLen)
	}
	return nil
}

func (s *State) putTenant(cmd *PutTenant) (Result, error) {
	if cmd.Name == DefaultTenantName {
		return Result{}, fmt.Errorf("%w: '%s' is the default tenant", ErrInvalidName, cmd.Name)
	}
	if strings.ContainsRune(cmd.Name, 0) {
		return Result{}, fmt.Errorf("%w: it has a zero byte", ErrInvalidName)
	}
	if len(cmd.Info.Description)+len(cmd.Info.Tags)+len(cmd.Info.QueueType) > MaxTableLen {
		return Result{}, fmt.Errorf("%w: the description is too long", ErrInvalidArgument)
	}
	if old := s.tenants[cmd.Name]; old != nil {
		t := *old
		t.Info = cmd.Info
		page.Touch(s.pages, pageKey{kind: pageTenant, name: cmd.Name})
		s.tenants[cmd.Name] = &t
		if old.Info.QueueType == t.Info.QueueType {
			return Result{}, nil
		}
		s.show(s.snapshot.withTenant(t.Name, &t.Info))
		if s.MatchesPerQueue(t.Name) == 0 {
			return Result{}, nil
		}
		return Result{Queues: &QueueScope{tenant: t.Name}}, nil
	}
	if err := checkName(cmd.Name); err != nil {
		return Result{}, err
	}
	if err := s.room(len(predeclared)); err != nil {
		return Result{}, err
	}
	if len(s.tenants) >= MaxTenants {
		return Result{}, fmt.Errorf("%w: a cluster has at most %d tenants", ErrTooMany, MaxTenants)
	}
	page.Touch(s.pages, rootPage)
	page.Touch(s.pages, pageKey{kind: pageTenant, name: cmd.Name})
	s.addTenant(&Tenant{Name: cmd.Name, Info: cmd.Info, first: s.lastExchange + 1})
	s.lastExchange += ID(len(predeclared))
	return Result{Created: true}, nil
}

// reserved returns the error for modifying a predeclared exchange.
func reserved(exchange string) error {
	if exchange == "" {
		return refuse(ErrReserved, "operation not permitted on the default exchange")
	}
	return refuse(ErrReserved, "exchange name '%s' contains reserved prefix 'amq.*'", exchange)
}

// room returns ErrTooMany if n more exchanges would exceed the limit.
func (s *State) room(n int) error {
	if len(s.exchanges)+n > MaxExchanges {
		return fmt.Errorf("%w: a cluster has at most %d exchanges", ErrTooMany, MaxExchanges)
	}
	return nil
}

func (s *State) deleteTenant(cmd *DeleteTenant) error {
	t := s.tenants[cmd.Name]
	switch {
	case cmd.Name == "":
		return ErrDefaultTenant
	case t == nil:
		return fmt.Errorf("%w: '%s'", ErrUnknownTenant, cmd.Name)
	}
	exchanges := s.snapshot.Exchanges(cmd.Name)
	for _, x := range exchanges { // bindings never cross tenants, so none is left dangling
		s.removeExchange(x)
	}
	s.dropPolicies(cmd.Name)
	page.Touch(s.pages, pageKey{kind: pageTenant, name: cmd.Name})
	delete(s.tenants, cmd.Name)
	s.show(s.snapshot.withoutTenant(cmd.Name))
	return nil
}

// CheckDeclare returns what applying the command would, except that a new exchange has no ID yet. It
// changes nothing.
func (s *State) CheckDeclare(cmd *DeclareExchange) (Result, error) {
	if s.tenants[cmd.Tenant] == nil {
		return Result{}, fmt.Errorf("%w: '%s'", ErrUnknownTenant, cmd.Tenant)
	}
	x := &Exchange{
		Tenant: cmd.Tenant, Name: cmd.Name, Type: cmd.Type,
		Durable: cmd.Durable, AutoDelete: cmd.AutoDelete, Internal: cmd.Internal, Arguments: cmd.Arguments,
	}
	if !x.Durable {
		x.Home = cmd.Home
	}
	if err := x.interpret(); err != nil {
		return Result{}, err
	}
	if old := s.snapshot.Exchange(cmd.Tenant, cmd.Name); old != nil {
		return Result{Exchange: old}, old.equivalent(x)
	}
	if Reserved(cmd.Name) {
		return Result{}, reserved(cmd.Name)
	}
	if err := checkName(cmd.Name); err != nil {
		return Result{}, err
	}
	if err := s.room(1); err != nil {
		return Result{}, err
	}
	return Result{Created: true, Exchange: x}, nil
}

func (s *State) declare(cmd *DeclareExchange) (Result, error) {
	r, err := s.CheckDeclare(cmd)
	if r.Created {
		page.Touch(s.pages, rootPage)
		s.lastExchange++
		r.Exchange.ID = s.lastExchange
		page.Touch(s.pages, pageKey{kind: pageExchange, number: uint64(r.Exchange.ID)})
		s.addExchange(r.Exchange)
	}
	return r, err
}

func (s *State) deleteExchange(cmd *DeleteExchange) error {
	if Reserved(cmd.Name) {
		return reserved(cmd.Name)
	}
	x := s.snapshot.Exchange(cmd.Tenant, cmd.Name)
	switch {
	case x == nil:
		return nil
	case cmd.IfUnused && s.used(x.ID):
		return refuse(ErrInUse, "exchange '%s' in vhost '%s' in use", cmd.Name, TenantName(cmd.Tenant))
	}
	s.drop(x)
	return nil
}

// drop deletes exchanges with their bindings, and then any auto-delete exchange that is left
// without bindings.
func (s *State) drop(list ...*Exchange) {
	for len(list) > 0 {
		x := list[0]
		list = list[1:]
		if s.exchanges[x.ID] == nil { // already deleted through another binding
			continue
		}
		s.removeExchange(x)
		list = append(list, s.release(Dest{Exchange: x.ID})...)
	}
}

// release removes the bindings to a destination, and returns the auto-delete exchanges that are
// left without bindings and must be deleted.
func (s *State) release(d Dest) (unused []*Exchange) {
	to := s.to[d]
	delete(s.to, d)
	for run := range runs(btree.All(to), func(b *Binding) ID { return b.Source }) {
		source := run[0].Source
		if s.exchanges[source] == nil {
			continue // the source is deleted; Sweep removes its bindings
		}
		t := s.edit(source)
		for _, b := range run {
			t.remove(b, s.forget(b, t.exchange.Kind))
		}
		leave(s.from, source, run...)
		if x := s.unused(source); x != nil {
			unused = append(unused, x)
		}
	}
	return unused
}

// used reports whether an exchange is the source of a binding.
func (s *State) used(id ID) bool {
	from := s.from[id]
	return btree.Len(from) > 0
}

// unused returns the exchange if it is auto-delete and no longer the source of a
// binding.
func (s *State) unused(id ID) *Exchange {
	if x := s.exchanges[id]; x != nil && x.AutoDelete && !s.used(id) {
		return x
	}
	return nil
}

// removeExchange removes an exchange and leaves its bindings for Sweep.
func (s *State) removeExchange(x *Exchange) {
	page.Touch(s.pages, pageKey{kind: pageExchange, number: uint64(x.ID)})
	if from := s.from[x.ID]; btree.Len(from) > 0 {
		s.leftovers = append(s.leftovers, leftover{kind: x.Kind, bindings: from})
		s.left += btree.Len(from)
		delete(s.from, x.ID)
	}
	s.dropExchange(x)
}

// leftover is the bindings of a deleted exchange.
type leftover struct {
	kind     Kind // of the exchange
	bindings btree.Set[*Binding]
	swept    int
}

// Sweep removes up to max bindings of deleted exchanges and reports whether more
// remain. An exchange with a million bindings thus disappears at once, and is cleaned
// up without blocking other commands.
func (s *State) Sweep(max int) (more bool) {
	for s.left > 0 && max > 0 {
		l := &s.leftovers[0]
		part := make([]*Binding, 0, min(max, btree.Len(l.bindings)-l.swept))
		for b := range btree.From(l.bindings, l.swept) {
			if len(part) == cap(part) {
				break
			}
			part = append(part, b)
		}
		for run := range runs(slices.Values(part), func(b *Binding) Dest { return b.Dest }) {
			for _, b := range run {
				s.forget(b, l.kind)
			}
			leave(s.to, run[0].Dest, run...)
		}
		s.left -= len(part)
		max -= len(part)
		l.swept += len(part)
		if l.swept == btree.Len(l.bindings) {
			s.leftovers = s.leftovers[1:]
		}
	}
	return s.left > 0
}

// finish completes a command: it publishes the new snapshot and sweeps some leftover bindings.
func (s *State) finish() {
	s.publish()
	s.Sweep(sweptAtOnce)
}

// TopicGone removes the bindings to a topic that was deleted. It reports whether
// there were any.
func (s *State) TopicGone(id record.TopicID) bool {
	d := Dest{Topic: id}
	if _, ok := s.to[d]; !ok {
		return false
	}
	s.drop(s.release(d)...)
	s.finish()
	return true
}

// resolve looks up a binding's source and destination by name.
func (s *State) resolve(e *Ends, topics Topics) (*Exchange, *Binding, error) {
	if s.tenants[e.Tenant] == nil {
		return nil, nil, fmt.Errorf("%w: '%s'", ErrUnknownTenant, e.Tenant)
	}
	if e.Source == "" || e.ToExchange && e.Destination == "" {
		return nil, nil, reserved("")
	}
	b := &Binding{Key: e.Key, Arguments: e.Arguments}
	x := s.snapshot.Exchange(e.Tenant, e.Source)
	if x == nil {
		return nil, nil, &NotFoundError{"exchange", e.Source, e.Tenant}
	}
	b.Source = x.ID
	if e.ToExchange {
		to := s.snapshot.Exchange(e.Tenant, e.Destination)
		if to == nil {
			return nil, nil, &NotFoundError{"exchange", e.Destination, e.Tenant}
		}
		b.Dest.Exchange = to.ID
		return x, b, nil
	}
	b.Dest.Topic = topics.TopicID(e.Tenant, e.Destination)
	if b.Dest.Topic == 0 {
		return nil, nil, &NotFoundError{"queue", e.Destination, e.Tenant}
	}
	return x, b, nil
}

func (s *State) bind(e *Ends, topics Topics) (Result, error) {
	x, b, err := s.resolve(e, topics)
	if err != nil {
		return Result{}, err
	}
	if err := b.interpret(x.Kind); err != nil {
		return Result{}, err
	}
	if s.byKey[b.key()] != nil {
		return Result{}, nil
	}
	return s.createBinding(b)
}

// createBinding gives a new binding its number, and adds it.
func (s *State) createBinding(b *Binding) (Result, error) {
	if err := s.roomForBinding(); err != nil {
		return Result{}, err
	}
	page.Touch(s.pages, rootPage)
	s.lastBinding++
	b.Number = s.lastBinding
	page.Touch(s.pages, bindingPage(b.Number))
	s.addBinding(b)
	return Result{Created: true}, nil
}

func (s *State) roomForBinding() error {
	if len(s.bindings)-s.left >= MaxBindings {
		return fmt.Errorf("%w: a cluster has at most %d bindings", ErrTooMany, MaxBindings)
	}
	return nil
}

func (s *State) unbind(e *Ends, topics Topics) error {
	_, b, err := s.resolve(e, topics)
	if err != nil {
		return err
	}
	s.deleteBinding(s.byKey[b.key()])
	return nil
}

// deleteBinding removes a binding, and its source if that is auto-delete and left unused. It does
// nothing if the binding is nil.
func (s *State) deleteBinding(b *Binding) {
	if b == nil {
		return
	}
	s.removeBinding(b)
	if x := s.unused(b.Source); x != nil {
		s.drop(x)
	}
}

// removeBinding is the inverse of addBinding.
func (s *State) removeBinding(b *Binding) {
	t := s.edit(b.Source)
	t.remove(b, s.forget(b, t.exchange.Kind))
	leave(s.from, b.Source, b)
	leave(s.to, b.Dest, b)
}

func (s *State) startNode(cmd *StartNode) (Result, error) {
	page.Touch(s.pages, rootPage)
	s.incarnations[cmd.Node]++
	now := s.incarnations[cmd.Node]
	var gone []*Exchange
	for home, ids := range s.transient {
		if home.Node == cmd.Node {
			for id := range ids {
				gone = append(gone, s.exchanges[id])
			}
		}
	}
	slices.SortFunc(gone, func(a, b *Exchange) int { return cmp.Compare(a.ID, b.ID) })
	s.drop(gone...)
	return Result{Incarnation: now}, nil
}
