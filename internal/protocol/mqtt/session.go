package mqtt

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// savedState is what a persistent session stores besides its queues and their bindings
// (docs/format/mqtt.md).
type savedState struct {
	queues uint8 // bit n: the session has had its queue for QoS n
	shared []subscription
	// owed has the hashes of the filters whose retained messages the client has not all acknowledged.
	owed []uint64
}

func (s *savedState) fields(f *codec.Fields) {
	codec.Uint(f, &s.queues)
	codec.List(f, &s.shared, maxShared, func(f *codec.Fields, x *subscription) {
		f.String(&x.group)
		f.String(&x.filter)
		codec.Uint(f, &x.qos)
		f.Bool(&x.retainAsPublished)
		codec.Uint(f, &x.id)
	})
	codec.List(f, &s.owed, maxSubscriptions, codec.Uint[uint64])
}

// openSession takes the session over, and consumes its queues with paused channels. It reports
// whether the session has resumed.
func (c *connection) openSession(claim *mqttstore.Claim) (present bool, err error) {
	claim.Tenant, claim.Who = c.Vhost(), c.Principal()
	if err := c.openPublisher(c); err != nil {
		return false, err
	}
	c.pause()
	if !claim.CleanStart { // before the takeover, so that a refused client disturbs nobody
		if err := c.Request(false, c.checkBindings); err != nil {
			return false, err
		}
	}
	c.session, err = broker.AwaitValue(func(done func(*mqttstore.Session, error)) { c.Broker().MQTT.Connect(c.Client, claim, done) })
	if err != nil || !c.session.Present {
		return false, err
	}
	present, err = c.resumeSession()
	if err != nil || present {
		return present, err
	}
	c.session.ReleaseAll() // the client discards its own packet identifiers too
	return false, broker.Await(c.session.SaveReceipts)
}

// checkBindings checks that the user may create the subscriptions that the session has.
func (c *connection) checkBindings() error {
	for qos := range byte(2) {
		for _, b := range c.bindingsOf(mqttstore.QueueName(c.clientID, qos)) {
			if err := c.CheckBinding(&b); err != nil {
				return err
			}
		}
	}
	return nil
}

// bindingsOf returns those bindings of a queue that are subscriptions.
func (c *connection) bindingsOf(queue string) []metadata.Binding {
	if c.Broker().Queue(c.Vhost(), queue) == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Collect(c.BindingsTo(queue, false)), func(b metadata.Binding) bool {
		return b.Source != c.server.opts.Exchange
	})
}

// resumeSession restores the subscriptions. If a queue has been deleted, it reports that the session is
// not present, so that the client subscribes again.
func (c *connection) resumeSession() (present bool, err error) {
	var state savedState
	c.saved = c.session.State
	if len(c.saved) > 0 {
		in := codec.NewReader(c.saved)
		in.Fields(state.fields)
		if in.Err() != nil {
			return false, fmt.Errorf("reading the session: %w", in.Err())
		}
	}
	present = true
	for qos := range byte(2) {
		if name := mqttstore.QueueName(c.clientID, qos); c.Broker().Queue(c.Vhost(), name) == nil {
			present = present && state.queues>>qos&1 == 0
		} else if err := c.resumeQueue(name, qos, state.owed); err != nil {
			return false, err
		}
	}
	for i := range state.shared {
		if err := c.join(&state.shared[i]); err != nil {
			return false, err
		}
	}
	return present, nil
}

// resumeQueue consumes one of the session's own queues. owed is savedState.owed.
func (c *connection) resumeQueue(name string, qos byte, owed []uint64) error {
	from, err := c.consume(name, qos, false)
	if err != nil {
		return err
	}
	for _, b := range c.bindingsOf(name) {
		if err := c.CheckBinding(&b); err != nil { // again, since the former owner may have added it
			return err
		}
		s := c.subscriptionOf(&b, qos)
		if _, err := c.unbind(from, s.filter); err != nil { // a replacement was interrupted
			return err
		}
		c.remember(from, s)
		if _, ok := slices.BinarySearch(owed, xxhash.Sum64String(s.filter)); ok {
			c.owe(s)
		}
	}
	return nil
}

// save stores the state of a persistent session, if that has changed.
func (c *connection) save() error {
	if c.expiry == 0 {
		return nil
	}
	c.settledDebts = false
	state := savedState{owed: c.owedHashes()}
	for _, name := range slices.Sorted(maps.Keys(c.sources)) {
		if from := c.sources[name]; from.member != nil {
			state.shared = append(state.shared, *from.member)
		} else {
			state.queues |= 1 << from.qos
		}
	}
	var encoded []byte
	if len(c.sources) > 0 {
		encoded = codec.AppendFields(nil, state.fields)
	}
	if bytes.Equal(encoded, c.saved) {
		return nil
	}
	c.saved = encoded
	return broker.Await(func(done func(error)) { c.session.Save(encoded, done) })
}

// evict closes the connection of a session's former owner. A client that reconnects at once may still
// have publishes and its DISCONNECT in transit, so these are read first. Any goroutine may call it.
func (c *connection) evict(reason error) {
	c.Post(func() { c.evicted = reason })
	c.Drain()
}

// Finish implements rabbit.Finisher. The will follows the client's last publishes.
func (c *connection) Finish() {
	if c.session == nil || c.finished {
		return
	}
	c.finished = true
	c.AwaitPending()
	c.channels[0].ReportLateConfirms() // End stores which messages of QoS 2 the queues have
	if c.accepted && c.settledDebts {
		_ = c.save() // at worst, retained messages are repeated
	}
	ended := make(chan struct{})
	c.session.End(c.expiry, c.accepted && !c.saidGoodbye, func() { close(ended) })
	<-ended
}
