package route

import (
	"bytes"
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
	"github.com/polylog-mq/polylog/internal/lib/page"
)

// The commands of this file change SNS topics and subscriptions in place, so that no message is
// routed while a binding is missing.

// AlterExchange replaces the arguments of an exchange, if they still equal Was. Errors:
// ErrUnknownExchange, ErrStale, ErrInvalidArgument.
type AlterExchange struct {
	ID             ID
	Was, Arguments Table
}

// Subscribe is Bind, except that it adds nothing if FindSubscription finds a binding. Result.Binding
// is that binding, or the new one.
type Subscribe struct{ Ends }

// AlterBinding replaces the arguments of a binding, if they still equal Was. The binding keeps its
// number, unless it now equals another binding, which then stands for both. Errors:
// ErrUnknownBinding, ErrStale, ErrInvalidArgument.
type AlterBinding struct {
	Number         uint64
	Was, Arguments Table
}

// DeleteBinding removes a binding, whatever its arguments are; one that does not exist is no error.
type DeleteBinding struct{ Number uint64 }

func (*AlterExchange) command() {}
func (*Subscribe) command()     {}
func (*AlterBinding) command()  {}
func (*DeleteBinding) command() {}

// AppendTo implements Command.
func (c *AlterExchange) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(append(dst, kindAlterExchange), c.ID)
	return codec.AppendBytes(codec.AppendBytes(dst, c.Was), c.Arguments)
}

// AppendTo implements Command.
func (c *Subscribe) AppendTo(dst []byte) []byte { return c.Ends.appendTo(append(dst, kindSubscribe)) }

// AppendTo implements Command.
func (c *AlterBinding) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(append(dst, kindAlterBinding), c.Number)
	return codec.AppendBytes(codec.AppendBytes(dst, c.Was), c.Arguments)
}

// AppendTo implements Command.
func (c *DeleteBinding) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(append(dst, kindDeleteBinding), c.Number)
}

func (s *State) alterExchange(cmd *AlterExchange) error {
	old := s.exchanges[cmd.ID]
	switch {
	case old == nil:
		return ErrUnknownExchange
	case Reserved(old.Name):
		return reserved(old.Name)
	case !bytes.Equal(old.Arguments, cmd.Was):
		return ErrStale
	}
	x := &Exchange{
		ID: old.ID, Tenant: old.Tenant, Name: old.Name, Type: old.Type,
		Durable: old.Durable, AutoDelete: old.AutoDelete, Internal: old.Internal, Home: old.Home, Arguments: cmd.Arguments,
	}
	if err := x.interpret(); err != nil {
		return err
	}
	if x.Kind != old.Kind { // the bindings are indexed by kind
		return fmt.Errorf("%w: the type of an exchange cannot change", ErrInvalidArgument)
	}
	x.usePolicy(old.Policy)
	page.Touch(s.pages, pageKey{kind: pageExchange, number: uint64(x.ID)})
	s.exchanges[x.ID], s.edit(x.ID).exchange = x, x
	return nil
}

// CheckSubscribe returns the binding that a Subscribe would find, or else nil and the error that it
// would have. It changes nothing.
func (s *State) CheckSubscribe(e *Ends, topics Topics) (*Binding, error) {
	x, b, err := s.resolve(e, topics)
	if err == nil {
		err = b.interpret(x.Kind)
	}
	if err != nil {
		return nil, err
	}
	to := s.to[b.Dest]
	if old := FindSubscription(btree.All(to), b); old != nil {
		return old, nil
	}
	return nil, s.roomForBinding()
}

func (s *State) subscribe(e *Ends, topics Topics) (Result, error) {
	if old, err := s.CheckSubscribe(e, topics); old != nil || err != nil {
		return Result{Binding: old}, err
	}
	r, err := s.bind(e, topics)
	r.Binding = s.Binding(s.lastBinding)
	return r, err
}

func (s *State) alterBinding(cmd *AlterBinding) error {
	old := s.Binding(cmd.Number)
	switch {
	case old == nil:
		return ErrUnknownBinding
	case !bytes.Equal(old.Arguments, cmd.Was):
		return ErrStale
	}
	b := &Binding{
		Number: old.Number, Source: old.Source, Dest: old.Dest, Key: old.Key, Arguments: cmd.Arguments,
		Queue: old.Queue, Author: old.Author, HasAuthor: old.HasAuthor,
	}
	if err := b.interpret(s.exchanges[b.Source].Kind); err != nil {
		return err
	}
	s.replaceBinding(old, b)
	return nil
}

// replaceBinding replaces a binding by one with the same number, unless that equals another binding. It returns
// the binding that now stands for the old one.
func (s *State) replaceBinding(old, b *Binding) *Binding {
	s.removeBinding(old)
	if s.byKey[b.key()] == nil {
		s.addBinding(b)
	}
	return s.byKey[b.key()]
}
