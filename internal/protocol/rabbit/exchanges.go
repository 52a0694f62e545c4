package rabbit

import (
	"cmp"
	"errors"
	"iter"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// FindExchange returns nil if an exchange exists.
func (s *Client) FindExchange(name string) error {
	if err := cmp.Or(s.allows(access.Describe, access.Exchange, name), declare.NotDefault(name)); err != nil {
		return err
	}
	if s.Broker().Metadata.Exchange(s.tenant, name) == nil {
		return refusal.NoExchange(name, s.tenant)
	}
	return nil
}

// DeclareExchange creates an exchange in the client's vhost, or checks an existing one. It keeps spec.
func (s *Client) DeclareExchange(spec *metadata.ExchangeSpec) error {
	spec.Tenant = s.tenant
	if err := cmp.Or(access.Require(spec.Needs(), s.allowsRight), declare.CheckExchange(s.Broker(), spec)); err != nil {
		return err
	}
	var created bool
	var err error
	s.await(func(done func()) {
		s.Broker().Metadata.DeclareExchange(s, spec, func(isNew bool, e error) { created, err = isNew, e; done() })
	})
	if errors.Is(err, broker.ErrUnknownExchangeType) {
		return refusal.New(refusal.PreconditionFailed, "unknown exchange type '%s'", spec.Type)
	}
	if err == nil && created {
		s.auditChange("exchange.declare", "exchange", spec.Name)
	}
	return err
}

// DeleteExchange deletes an exchange. Deleting a missing exchange succeeds.
func (s *Client) DeleteExchange(name string, ifUnused bool) error {
	if err := s.allows(access.Delete, access.Exchange, name); err != nil {
		return err
	}
	if err := declare.CheckExchangeDeletion(s.tenant, name); err != nil {
		return err
	}
	var err error
	s.AwaitPending()
	s.await(func(done func()) {
		s.server.opts.Broker.Metadata.DeleteExchange(s, s.tenant, name, ifUnused, func(e error) { err = e; done() })
	})
	switch {
	case errors.Is(err, broker.ErrInUse):
		return refusal.New(refusal.PreconditionFailed, "exchange '%s' in vhost '%s' in use", name, s.tenant)
	case err != nil:
		return err
	}
	s.auditChange("exchange.delete", "exchange", name)
	return nil
}

// CheckBinding places x in the client's vhost, and returns nil if the client may add or remove it.
func (s *Client) CheckBinding(x *metadata.Binding) error {
	x.Tenant = s.tenant
	return cmp.Or(access.Require(x.Needs(), s.allowsRight), declare.CheckBinding(s.server.opts.Broker, &s.principal, x))
}

// Bind adds a binding, and is idempotent.
func (s *Client) Bind(x *metadata.Binding) error {
	if err := s.CheckBinding(x); err != nil {
		return err
	}
	var err error
	s.await(func(done func()) {
		s.server.opts.Broker.Metadata.Bind(s, x, s.owner.Number(), func(e error) { err = e; done() })
	})
	return s.bindingDone("bind", x, err)
}

// Unbind removes a binding, and is idempotent.
func (s *Client) Unbind(x *metadata.Binding) error {
	if err := s.CheckBinding(x); err != nil {
		return err
	}
	s.AwaitPending()
	var err error
	s.await(func(done func()) {
		s.server.opts.Broker.Unbind(s, x, s.owner, func(e error) { err = e; done() })
	})
	if errors.Is(err, broker.ErrUnknownExchange) || errors.Is(err, broker.ErrUnknownQueue) {
		return nil // so the binding does not exist either
	}
	return s.bindingDone("unbind", x, err)
}

// bindingDone audits a change of a binding, or returns its error in the client's terms.
func (s *Client) bindingDone(operation string, x *metadata.Binding, err error) error {
	if err == nil {
		s.auditBinding(operation, x)
	}
	if errors.Is(err, broker.ErrLocked) {
		return refusal.Locked(x.Destination, s.tenant)
	}
	return err
}

// Bindings returns the bindings that differ from x only in their arguments. It needs the rights of Unbind.
func (s *Client) Bindings(x *metadata.Binding) (found []metadata.Binding, err error) {
	if err := s.CheckBinding(x); err != nil {
		return nil, err
	}
	for b := range s.BindingsTo(x.Destination, x.ToExchange) {
		if b.Source == x.Source && b.Key == x.Key {
			found = append(found, b)
		}
	}
	return found, nil
}

// BindingsTo returns the bindings of a queue or exchange. It checks no permission.
func (s *Client) BindingsTo(destination string, toExchange bool) (all iter.Seq[metadata.Binding]) {
	s.await(func(done func()) {
		s.Broker().Metadata.BindingsTo(s.tenant, destination, toExchange, func(seq iter.Seq[metadata.Binding]) { all = seq; done() })
	})
	return all
}
