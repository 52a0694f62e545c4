package federation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// exchangeEnd implements a federated exchange. Its upstream queue is bound to an
// internal exchange, the relay, which mirrors the local bindings. Each session creates
// a new relay, so that no stale binding survives, and deletes the old one once the new
// one is complete.
type exchangeEnd struct {
	*member
	// plain is set if the upstream lacks the exchange type x-federation-upstream.
	plain bool
	// contested is set if a successor's last look at the link's queue has found a consumer.
	contested bool

	mirroring sync.Mutex
	relay     *relay // the last session's relay; nil before the first session
}

// relay is the internal exchange at the upstream that mirrors the local bindings.
type relay struct {
	to           link.End
	name, source string
	reach        route.Reach // selects the bindings to propagate
	info         field.Table // this server's entry for x-bound-from
	bound        map[binding]struct{}
	made         time.Time // when all bindings were last sent
}

// binding is a binding at the upstream.
type binding struct{ key, arguments string }

// internal returns the argument with which RabbitMQ marks federation's internal queues and
// exchanges.
func internal() field.Table {
	return field.Table(nil).AppendString("x-internal-purpose", "federation")
}

func (x *exchangeEnd) prepare(ctx context.Context, s *link.Session) (link.Publisher, error) {
	queue := x.queue(s.Source)
	if len(queue) > maxName-len(" A") {
		return nil, fmt.Errorf("the upstream's queue would have a name of %d bytes: %s", len(queue), queue)
	}
	outdated, spare, err := x.declare(ctx, s, queue)
	if err != nil {
		return nil, err
	}
	if err := x.relayTo(ctx, s.Source, queue); err != nil {
		if closed, is := errors.AsType[*client.ClosedError](err); is && !x.plain && strings.Contains(closed.Text, "unknown exchange type") {
			x.plain = true
			return nil, errAgain // that error closed the connection
		}
		return nil, err
	}
	if spare {
		if err := x.empty(ctx, s, spareOf(queue)); err != nil {
			return nil, err
		}
	}
	if len(x.inherited) > 0 { // only now, so that the new queue collects the messages meanwhile
		return nil, cmp.Or(x.takeOver(ctx, s, queue), errAgain)
	}
	x.reportOutdated(ctx, queue, outdated)
	return x.publish(s), x.consume(s, queue)
}

func (x *exchangeEnd) consume(s *link.Session, queue string) error {
	if err := s.Prefetch(x.up.prefetch); err != nil {
		return err
	}
	if err := s.Source.Call(&wire.BasicConsume{Queue: []byte(queue), NoAck: s.Ack == link.NoAck}, &wire.BasicConsumeOk{}); err != nil {
		return fmt.Errorf("consuming: %w", err)
	}
	return nil
}

// queue returns the name of the upstream queue, following RabbitMQ's naming.
func (x *exchangeEnd) queue(up link.End) string {
	name := route.LinkName(x.key.remote, x.key.cluster)
	switch {
	case up.URI.Vhost != x.key.vhost:
		name += ":" + x.key.vhost + ":" + x.key.name
	case x.key.remote != x.key.name:
		name += ":" + x.key.name
	}
	return name
}

// declare declares the upstream exchange if it is missing, and then the upstream queue. In the other order, the queue
// would prevent the creation of an SNS topic with a denial. The results are those of declareQueue.
func (x *exchangeEnd) declare(ctx context.Context, s *link.Session, queue string) (outdated, spare bool, _ error) {
	c, arguments := s.Source, internal()
	for _, a := range []struct {
		name string
		ms   int64
	}{{"x-expires", x.up.expires}, {"x-message-ttl", x.up.ttl}} {
		if a.ms > 0 {
			arguments = arguments.AppendInt(a.name, a.ms)
		}
	}
	if x.up.queueType != "" {
		arguments = arguments.AppendString("x-queue-type", x.up.queueType)
	}
	there, err := exists(c, x.key.remote)
	if here := x.opts.Broker.Metadata.Exchange(x.key.vhost, x.key.name); err == nil && !there && here != nil {
		err = c.Call(&wire.ExchangeDeclare{
			Exchange:   []byte(x.key.remote),
			Type:       []byte(here.Type),
			Durable:    here.Durable,
			AutoDelete: here.AutoDelete,
			Arguments:  field.Table(here.Arguments),
		}, &wire.ExchangeDeclareOk{})
	}
	if err != nil {
		return false, false, fmt.Errorf("declaring the upstream's exchange: %w", err)
	}
	outdated, spare, err = x.declareQueue(ctx, s, &wire.QueueDeclare{Queue: []byte(queue), Durable: true, Arguments: arguments})
	if err != nil {
		return false, false, fmt.Errorf("declaring the upstream's queue: %w", err)
	}
	return outdated, spare, nil
}

func exists(c link.End, exchange string) (bool, error) {
	err := c.Call(&wire.ExchangeDeclare{Exchange: []byte(exchange), Passive: true}, &wire.ExchangeDeclareOk{})
	if link.NotFound(err) {
		return false, c.Reopen()
	}
	return err == nil, err
}

// relaysOf returns the two names that a queue's relay has in turn.
func relaysOf(queue string) [2]string { return [...]string{queue + " B", queue + " A"} }

// relayTo creates a new relay to the queue, with the current bindings, and deletes the old
// relay.
func (x *exchangeEnd) relayTo(ctx context.Context, c link.End, queue string) error {
	relays := relaysOf(queue)
	old, next := relays[0], relays[1]
	first, err := exists(c, old)
	if err != nil {
		return err
	}
	if !first {
		old, next = next, old
	} else if second, err := exists(c, next); err != nil {
		return err
	} else if second { // after an interrupted session, both relays may lack bindings
		x.mirror(ctx, c, old)
	}
	if err := c.Call(&wire.ExchangeDelete{Exchange: []byte(next)}, &wire.ExchangeDeleteOk{}); err != nil {
		return fmt.Errorf("deleting an exchange at the upstream: %w", err)
	}
	m := &wire.ExchangeDeclare{
		Exchange:   []byte(next),
		Type:       []byte("fanout"),
		Durable:    true,
		AutoDelete: true,
		Internal:   true,
		Arguments:  internal(),
	}
	if !x.plain {
		m.Type = []byte(route.Federation.String())
		m.Arguments = m.Arguments.AppendInt("x-max-hops", x.up.hops)
		m.Arguments = m.Arguments.AppendString("x-downstream-name", x.key.cluster).AppendString("x-downstream-vhost", x.key.vhost)
	}
	if err := c.Call(m, &wire.ExchangeDeclareOk{}); err != nil {
		return fmt.Errorf("declaring an exchange at the upstream: %w", err)
	}
	if err := c.Call(&wire.QueueBind{Queue: []byte(queue), Exchange: []byte(next)}, &wire.QueueBindOk{}); err != nil {
		return fmt.Errorf("binding the upstream's queue: %w", err)
	}
	x.mirror(ctx, c, next)
	if ctx.Err() != nil { // the new relay may still lack bindings
		return ctx.Err()
	}
	// The reply also shows that the earlier binds succeeded.
	if err := c.Call(&wire.ExchangeDelete{Exchange: []byte(old)}, &wire.ExchangeDeleteOk{}); err != nil {
		return fmt.Errorf("mirroring the bindings: %w", err)
	}
	return nil
}

// mirror starts mirroring the local bindings to the named relay.
func (x *exchangeEnd) mirror(ctx context.Context, c link.End, name string) {
	r := &relay{to: c, name: name, source: x.key.remote, reach: route.Reach{Hops: math.MaxInt64, Tenant: c.URI.Vhost}}
	r.reach.Cluster = clusterOf(c)
	r.info = field.Table(nil).AppendString("cluster-name", x.key.cluster).AppendString("vhost", x.key.vhost)
	r.info = r.info.AppendString("exchange", x.key.vhost+":"+x.key.name+name[len(name)-len(" A"):])
	x.mirroring.Lock()
	x.relay = r
	x.mirroring.Unlock()
	x.reconcile(ctx)
}

// reconcile updates the relay to match the local bindings, without waiting for replies. If the
// upstream refuses a change, it closes the channel, and the next session creates a new relay.
func (x *exchangeEnd) reconcile(ctx context.Context) {
	x.mirroring.Lock()
	defer x.mirroring.Unlock()
	r := x.relay
	if r == nil {
		return
	}
	answered := make(chan []metadata.Binding, 1)
	x.opts.Broker.Metadata.BindingsFrom(x.key.vhost, x.key.name, func(all iter.Seq[metadata.Binding]) { answered <- slices.Collect(all) })
	wanted := map[binding]struct{}{}
	select {
	case all := <-answered:
		for i := range all {
			if b, ok := r.beyond(&all[i], x.up.hops); ok {
				wanted[b] = struct{}{}
			}
		}
	case <-ctx.Done():
		return
	}
	again := time.Since(r.made) >= checkEvery
	if again {
		r.made = time.Now()
	}
	for b := range wanted {
		if _, is := r.bound[b]; !is || again {
			r.to.Send(client.Channel, &wire.ExchangeBind{
				Destination: []byte(r.name), Source: []byte(r.source), RoutingKey: []byte(b.key), Arguments: field.Table(b.arguments), NoWait: true,
			})
		}
	}
	for b := range r.bound {
		if _, stays := wanted[b]; !stays {
			r.to.Send(client.Channel, &wire.ExchangeUnbind{
				Destination: []byte(r.name), Source: []byte(r.source), RoutingKey: []byte(b.key), Arguments: field.Table(b.arguments), NoWait: true,
			})
		}
	}
	r.bound = wanted
}

// boundFrom is the binding argument that lists the servers a binding has passed
// through, each with its remaining hops.
const boundFrom = "x-bound-from"

// beyond returns the upstream form of a local binding, or false if it is not
// propagated. A binding from another server is propagated only if it has hops left and
// did not come from this upstream.
func (r *relay) beyond(b *metadata.Binding, hops int64) (there binding, ok bool) {
	arguments := field.Table(b.Arguments.WithSNSAttributes(nil)) // filters and envelopes apply here, to what arrives
	before, _ := arguments.Get(boundFrom)
	for last := range before.Elements() {
		v, _ := field.Table(last.Raw).Get("hops")
		left, _ := v.Int()
		hops = min(hops, left-1)
		break
	}
	if hops <= 0 || !r.reach.Takes(b.Arguments, boundFrom) {
		return there, false
	}
	info := append(field.Table(nil), r.info...)
	return binding{b.Key, string(link.Through(arguments, boundFrom, info.AppendInt("hops", hops)))}, true
}

// publish publishes to the local exchange with the message's original routing key.
func (x *exchangeEnd) publish(s *link.Session) link.Publisher {
	name := []byte(x.key.name)
	reach := route.Reach{Hops: x.up.hops, Cluster: x.key.cluster, Tenant: x.key.vhost}
	var hops [2]field.Table // x-received-from entries: for redelivered messages, and for others
	for i, again := range []bool{true, false} {
		hops[i] = field.Table(nil).AppendString("uri", s.Source.URI.String()).
			AppendString("exchange", x.key.name).AppendBool("redelivered", again)
		if cluster, ok := s.Source.Server().Get("cluster_name"); ok {
			hops[i] = hops[i].AppendValue("cluster-name", cluster)
		}
		hops[i] = hops[i].AppendString("vhost", s.Source.URI.Vhost)
	}
	return x.publisher(s, func(to *wire.BasicPublish, d *wire.BasicDeliver, p *field.Properties) bool {
		if !reach.Takes(route.Table(p.Headers), route.ReceivedFrom) { // a plain fanout relay does not filter by hop count
			return false
		}
		to.Exchange, to.RoutingKey = name, d.RoutingKey
		hop := hops[1]
		if d.Redelivered {
			hop = hops[0]
		}
		p.Headers, p.Flags = link.Through(p.Headers, route.ReceivedFrom, hop), p.Flags|field.HasHeaders
		return true
	})
}

// tidy deletes the queue at the upstream, and with it the relay. It also deletes the inherited queues.
func (x *exchangeEnd) tidy(ctx context.Context) {
	x.deleteQueue(ctx)
	for _, former := range x.inherited {
		former.deleteQueue(ctx)
	}
}

func (x *exchangeEnd) deleteQueue(ctx context.Context) {
	c, err := x.opts.Dialer.Dial(ctx, x.up.uris, x.connection())
	if err == nil {
		defer context.AfterFunc(ctx, c.Abort)()
		for _, queue := range [...]string{x.queue(c), spareOf(x.queue(c))} {
			if err == nil {
				err = c.Call(&wire.QueueDelete{Queue: []byte(queue)}, &wire.QueueDeleteOk{})
			}
		}
		c.Close()
	}
	if err != nil {
		x.log.Warn("cannot delete the upstream queue of a removed link", "error", err)
	}
}
