package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// TopicID implements route.Topics.
func (f *Draft) TopicID(tenant, name string) record.TopicID {
	id := objectName{tenant, name}
	if f.topicIDs[id] == 0 && f.TopicOf(tenant, name) != nil {
		f.topicIDs[id] = record.TopicID(len(f.topicIDs) + 1)
	}
	return f.topicIDs[id]
}

// exchange returns an exchange that exists or would be created, or nil. It copies one of the server.
func (f *Draft) exchange(vhost, name string) *metadata.Exchange {
	tenant := shard.TenantKey(vhost)
	if x := f.routes.Snapshot().Exchange(tenant, name); x != nil || name == "" {
		return x
	}
	x := f.broker.Metadata.Exchange(vhost, name)
	if x == nil {
		return nil
	}
	r, _ := f.routes.Apply(&route.DeclareExchange{ // fails only if the vhost is newer than the draft
		Tenant: tenant, Name: name, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal, Arguments: x.Arguments,
	}, f)
	return r.Exchange
}

// DeclareExchange validates the declaration of an exchange.
func (f *Draft) DeclareExchange(s *metadata.ExchangeSpec) (created bool, err error) {
	var difference error
	if len(s.Arguments.SNSAttributes()) > 0 {
		var exists bool
		exists, difference = f.broker.SNS.CompareExchange(s)
		if !exists && difference != nil {
			return false, difference
		}
	}
	created, err = f.applyExchange(s)
	return created, cmp.Or(err, difference)
}

// CreateSNSTopic validates a new SNS topic, or compares it with the existing one.
func (f *Draft) CreateSNSTopic(s *sns.TopicSpec) (created bool, err error) {
	exists, difference := f.broker.SNS.CompareTopic(s)
	if !exists && difference != nil {
		return false, difference
	}
	created, err = f.applyExchange(&metadata.ExchangeSpec{
		Tenant: s.Tenant, Name: s.Name, Type: route.Fanout.String(), Durable: true, Arguments: route.Table(nil).WithSNSAttributes(s.Attributes),
	})
	return created, cmp.Or(err, difference)
}

func (f *Draft) applyExchange(s *metadata.ExchangeSpec) (created bool, err error) {
	f.exchange(s.Tenant, s.Name)
	r, err := f.routes.Apply(&route.DeclareExchange{
		Tenant:     shard.TenantKey(s.Tenant),
		Name:       s.Name,
		Type:       s.Type,
		Durable:    s.Durable,
		AutoDelete: s.AutoDelete,
		Internal:   s.Internal,
		Arguments:  s.Arguments,
	}, f)
	f.record(f.broker.Metadata.Exchange(s.Tenant, s.Name) != nil, true)
	return r.Created, err
}

// ends returns the ends of a binding, after copying the exchanges among them.
func (f *Draft) ends(b *metadata.Binding) route.Ends {
	f.exchange(b.Tenant, b.Source)
	if b.ToExchange {
		f.exchange(b.Tenant, b.Destination)
	}
	return route.Ends{
		Tenant:      shard.TenantKey(b.Tenant),
		Source:      b.Source,
		Destination: b.Destination,
		ToExchange:  b.ToExchange,
		Key:         b.Key,
		Arguments:   b.Arguments,
	}
}

// copyBindings copies the bindings of one of the server's exchanges, once.
func (f *Draft) copyBindings(ctx context.Context, vhost, source string) error {
	if f.copied[nameIn(vhost, source)] {
		return nil
	}
	all, err := broker.AwaitValueContext(ctx, func(done func(iter.Seq[metadata.Binding], error)) {
		f.broker.Metadata.BindingsFrom(vhost, source, func(all iter.Seq[metadata.Binding]) { done(all, nil) })
	})
	if err != nil {
		return err
	}
	f.copied[nameIn(vhost, source)] = true
	for b := range all {
		var cmd route.Command = &route.Bind{Ends: f.ends(&b)}
		if b.ByName {
			cmd = &route.PutSubscription{Ends: f.ends(&b), ByName: true}
		}
		_, _ = f.routes.Apply(cmd, f) // fails only if an end was deleted meanwhile
	}
	return nil
}

// ImportBinding validates a binding that is described completely; see metadata.Metadata.ImportBinding.
func (f *Draft) ImportBinding(ctx context.Context, b *metadata.Binding) error {
	m := f.broker.Metadata
	source, to := f.exchange(b.Tenant, b.Source), f.TopicOf(b.Tenant, b.Destination)
	if b.ToExchange {
		to = nil
	}
	if source != nil && source.AutoDelete && (to == nil || !to.Mirror.Phase.Closed()) { // the binding's loss would delete a copy
		if err := m.CopyRefusal(f.client, &route.DeleteExchange{Tenant: source.Tenant, Name: source.Name}); err != nil {
			return err
		}
	}
	attributes, subscribes := len(b.Arguments.SNSAttributes()) > 0, source != nil && isSNSTopic(source) && !b.ToExchange
	exists, difference := f.broker.SNS.CompareBinding(b)
	switch {
	case !exists && difference != nil:
		return difference
	case attributes && source == nil:
		return &route.NotFoundError{What: "exchange", Name: b.Source, Tenant: shard.TenantKey(b.Tenant)}
	case attributes && !subscribes:
		return fmt.Errorf("%w: x-sns- arguments are for the binding of a queue to an SNS topic", broker.ErrInvalidArgument)
	case to != nil && (!attributes || !b.ByName):
		if err := checkTarget(source, to, attributes); err != nil {
			return err
		}
	}
	if err := f.copyBindings(ctx, b.Tenant, b.Source); err != nil {
		return err
	}
	var cmd route.Command = &route.Bind{Ends: f.ends(b)}
	if attributes {
		cmd = &route.PutSubscription{Ends: f.ends(b), ByName: b.ByName}
	} else if subscribes {
		cmd = &route.Subscribe{Ends: f.ends(b)}
	}
	r, err := f.routes.Apply(cmd, f)
	f.record(!r.Created, true)
	if err == nil && subscribes {
		return difference
	}
	return err
}

// checkTarget returns nil if a queue or topic may be bound to an exchange, which may be nil. attributes is set for a
// binding with SNS attributes.
func checkTarget(source *metadata.Exchange, to *shard.Topic, attributes bool) error {
	if d := to.Definition; d != nil {
		if err := d.MayUse(route.Owner{}, shard.TenantKey(to.Tenant), to.Name); err != nil {
			return err
		}
		if s, err := lease.DecodeSettings(d.Settings); err == nil && s.Grouped && attributes && source != nil && !source.FIFO {
			return sns.ErrFIFOQueue
		}
	}
	if source != nil && source.FIFO {
		return sns.CheckFIFOPartitions(source.Name, to.Name, len(to.Partitions))
	}
	return nil
}

// ErrNoSNSTopic is the error of a subscription to a missing topic.
var ErrNoSNSTopic = errors.New("there is no SNS topic")

// Subscribe validates the subscription of a queue to an SNS topic.
func (f *Draft) Subscribe(vhost, topic, queue string, attributes map[string]string) error {
	source, to := f.exchange(vhost, topic), f.TopicOf(vhost, queue)
	if source == nil || !isSNSTopic(source) {
		return ErrNoSNSTopic
	}
	exists, difference := f.broker.SNS.CompareSubscription(vhost, topic, queue, attributes)
	switch {
	case !exists && difference != nil:
		return difference
	case to == nil:
		return &route.NotFoundError{What: "queue", Name: queue, Tenant: source.Tenant}
	}
	f.record(exists, true)
	return cmp.Or(checkTarget(source, to, true), sns.CheckEndpoint(queue, to.Definition, len(to.Partitions)), difference)
}

// isSNSTopic reports whether SNS would serve an exchange; see sns.Topic.
func isSNSTopic(x *metadata.Exchange) bool {
	return x.Type == route.Fanout.String() && x.Durable && !x.AutoDelete && !x.Internal &&
		metadata.IsSNSName(x.Name) && strings.HasSuffix(x.Name, ".fifo") == x.FIFO
}
