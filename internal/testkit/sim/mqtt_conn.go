package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// deviceConn is a device's connection. At its node it does what the protocol does, except that only an eviction
// closes it, and not the end of its consumer.
type deviceConn struct {
	d      *device
	p      *process
	number int
	// accepted is when Connect succeeded, which also sets session.
	began, accepted time.Duration
	session         *mqttstore.Session
	leases          *queues.Session
	// latest is the lease of the latest delivery.
	latest queues.LeaseID
	// left is set by the device, and closed by the node.
	left, closed bool
	// normal is set by a DISCONNECT, and endStored once the session was seen without its will afterwards.
	normal, endStored, willPublished bool
}

func (c *deviceConn) String() string { return fmt.Sprintf("connection %d of %s", c.number, c.d.id) }

// Gone implements shard.Client.
func (c *deviceConn) Gone() bool { return c.left }

func (c *deviceConn) owesWill() bool { return c.session != nil && !c.normal && !c.willPublished }

func (c *deviceConn) precedes(later *deviceConn) bool {
	return c.session != nil && c.accepted < later.began
}

// open connects, subscribes and retains the status.
func (c *deviceConn) open(done func(error)) {
	d, w, b := c.d, c.d.w, c.p.broker
	resumes := d.subscribed && d.expiry > 0
	b.MQTT.Connect(c, &mqttstore.Claim{
		ClientID: d.id, CleanStart: d.expiry == 0, Expiry: d.expiry,
		Will:      &mqttstore.Will{Delay: d.delay, Topic: d.id + "/status", Data: fmt.Append(nil, "offline ", c.number)},
		Authorize: func(access.Action, string) error { return nil },
		Evict:     func(error) { c.p.later(0, func() { c.close(true, func() {}) }) },
	}, func(s *mqttstore.Session, err error) {
		if err != nil {
			done(err)
			return
		}
		c.session, c.accepted, c.leases = s, w.clock.Mono(), b.Queues.OpenSession()
		if resumes && !s.Present {
			w.fail("%v finds no session", c)
		}
		for _, earlier := range d.connections {
			if d.delay == 0 && earlier.precedes(c) && earlier.owesWill() {
				w.fail("%v is accepted before the will of %v is published", c, earlier)
			}
		}
		if c.left {
			c.close(true, func() {})
			return
		}
		c.subscribe(func(err error) {
			if err != nil || c.left || c.closed {
				done(cmp.Or(err, broker.ErrClosed))
				return
			}
			status := &mqttstore.Retained{Topic: d.id + "/status", ClientID: d.id, Payload: fmt.Append(nil, "online ", c.number)}
			c.declareLog(then(done, func() { b.MQTT.Retain(c, "", status, done) }))
		})
	})
}

func (c *deviceConn) subscribe(done func(error)) {
	spec := plainQueue(c.d.queue())
	spec.Settings.Expires = min(c.d.expiry.Milliseconds(), lease.MaxTime)
	if c.d.expiry == 0 {
		spec.Exclusive = c.leases
	}
	c.p.broker.DeclareQueue(c, &spec, func(q *queues.Queue, _ bool, err error) {
		if c.closed && spec.Exclusive != nil {
			c.p.broker.EndExclusive(c.leases, func() {})
		}
		if err != nil {
			done(err)
			return
		}
		q.Consume(&queues.ConsumerSpec{Session: c.leases, Exclusive: true, Credit: -1, Deliver: c.deliver}, func(_ *queues.Consumer, err error) {
			overtaken := slices.ContainsFunc(c.d.connections, func(o *deviceConn) bool { return o != c && o.session != nil && !o.precedes(c) })
			if is(err, queues.ErrExclusive) && !overtaken {
				c.d.w.fail("%v is locked out by a former owner's consumer", c)
			}
			done(err)
		})
	})
}

// deliver passes messages to the device. A half-open connection keeps them unacknowledged.
func (c *deviceConn) deliver(ds []queues.Delivery) {
	d := c.d
	for _, x := range ds {
		if o := d.online; o != nil && c.precedes(o) && !o.closed && !o.p.over() && !o.p.n.silent(o.began) &&
			x.Lease.Term == o.latest.Term && x.Lease.Compare(o.latest) > 0 {
			d.w.fail("one leader delivers to %v after %v", c, o)
		}
		c.latest = x.Lease
		if !c.left {
			d.received[string(x.Record.Value)] = true
			delete(d.unreceived, string(x.Record.Value))
			c.p.broker.Queues.Settle(c.leases, queues.Accept, []queues.LeaseID{x.Lease}, nil)
		}
	}
}

func (c *deviceConn) close(publishWill bool, done func()) {
	if c.closed {
		return
	}
	c.closed, c.normal = true, !publishWill
	end := func() { c.session.End(c.d.expiry, publishWill, done) }
	c.leases.Close(func() {
		if c.d.expiry > 0 {
			end()
			return
		}
		c.p.broker.EndExclusive(c.leases, end)
	})
}

func (c *deviceConn) closeNormally() {
	c.close(false, func() {
		c.p.broker.MQTT.ListSessions("", c.d.id, func(page []mqttstore.SessionInfo, _ string, err error) {
			c.endStored = err == nil && (len(page) == 0 || page[0].ClientID != c.d.id || page[0].Will == nil)
		})
	})
}
