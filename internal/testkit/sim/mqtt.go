package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// mqttBugs names the scenario that is written to catch each planted bug of MQTT sessions.
var mqttBugs = map[fault.Bug]string{
	fault.TakeoverDropsWill: "mqtt-takeover", fault.ResendGetsNewKey: "mqtt-resume", fault.ReleaseNotSaved: "mqtt-resume",
}

// OnlyMQTT returns the options with MQTT devices in place of all other clients.
func (o Options) OnlyMQTT() Options {
	o.MQTT, o.Multi, o.Queues, o.Putters, o.Jobs, o.Connectors = true, false, 0, 0, false, false
	return o
}

// device is an MQTT client that keeps moving to a random node. It retains "online N" after its Nth CONNECT, whose will
// retains "offline N". If its session is persistent, a publisher sends it numbered messages, and the device itself
// publishes with QoS 2.
type device struct {
	w             *world
	id            string
	expiry, delay time.Duration
	// stay is about how long a connection lasts.
	stay        time.Duration
	connections []*deviceConn
	// online is the connection that has completed its setup, or nil.
	online *deviceConn
	// unreceived holds the acknowledged messages that are not in received.
	unreceived, received map[string]bool
	sent                 int
	subscribed           bool
	ending, ended        bool
	exact                exactSender
}

func (w *world) startDevices(stay time.Duration) {
	w.every(500*time.Millisecond, w.resetBroken)
	for i := range 6 {
		d := &device{w: w, id: fmt.Sprint("device-", i), stay: stay, unreceived: map[string]bool{}, received: map[string]bool{}}
		if i%3 > 0 {
			d.expiry, d.delay = 100*365*24*time.Hour, time.Duration(i%3-1)*2*time.Second
		}
		w.devices, w.actors = append(w.devices, d), append(w.actors, d)
		d.begin()
	}
}

func (d *device) begin() {
	d.connect()
	if d.expiry > 0 {
		d.w.every(300*time.Millisecond, d.publish)
	}
}

func (d *device) finish()       { d.ending = true }
func (d *device) queue() string { return mqttstore.QueueName(d.id, 1) }

func (d *device) busy() string {
	if !d.ended {
		return fmt.Sprintf("%s is locked out, has not finished with QoS 2, or lacks %d acknowledged messages", d.id, len(d.unreceived))
	}
	for _, c := range d.connections {
		switch {
		case c.session != nil && !c.closed && !c.p.over():
			return fmt.Sprint(c, " was never evicted")
		case c.owesWill() && (d.delay == 0 || c.number == len(d.connections)-1):
			return fmt.Sprint("the will of ", c, " is lost")
		}
	}
	return ""
}

func (d *device) publish() {
	if d.ending || !d.subscribed {
		return
	}
	d.sent++
	value := strconv.Itoa(d.sent)
	d.w.ask(d.w.servingNode(), 0, func(b *broker.Broker, reply func(func())) {
		q := b.Queue("", d.queue())
		if q == nil {
			return
		}
		b.Queues.Publish(&queues.Publish{
			Batch:   batchWith(record.Template(record.None), value),
			Targets: []*queues.Queue{q},
			Done: func(p *queues.Publish) {
				if p.Err == nil && !d.received[value] {
					d.unreceived[value] = true
				}
				reply(func() {})
			},
		})
	}, func() {})
}

func (d *device) connect() {
	w, n := d.w, d.w.servingNode()
	c := &deviceConn{d: d, number: len(d.connections), began: w.clock.Mono()}
	d.connections = append(d.connections, c)
	w.ask(n, 8*time.Second, func(_ *broker.Broker, reply func(func())) {
		c.p = n.process
		c.open(func(err error) {
			reply(func() {
				w.note("%v at node %d: %v", c, n.id, err)
				if err != nil {
					d.leave(c)
					return
				}
				d.online, d.subscribed = c, true
				w.cover.DeviceConnections++
				d.sendExact(c)
				until := w.clock.Mono() + around(w.clients, d.stay)
				w.when(func() bool { return w.clock.Mono() > until || d.ending || c.closed || c.p.over() }, func() { d.checkStatus(c) })
			})
		})
	}, func() { d.leave(c) })
}

// checkStatus reads the retained message at any node, and then ends the connection.
func (d *device) checkStatus(c *deviceConn) {
	if c.p.over() {
		d.leave(c)
		return
	}
	d.w.ask(d.w.servingNode(), time.Second, func(b *broker.Broker, reply func(func())) {
		b.MQTT.FindRetained("", d.id+"/#", "", func(page []mqttstore.Retained, _ string, err error) {
			if err == nil && len(page) != 1 {
				d.w.fail("the retained message of %v is lost", c)
			} else if err == nil && d.connection(page[0].Payload).precedes(c) {
				d.w.fail("the retained message of %v is replaced by %q", c, page[0].Payload)
			}
			reply(func() { d.disconnect(c) })
		})
	}, func() { d.leave(c) })
}

// connection returns the connection that a status or will names.
func (d *device) connection(status []byte) *deviceConn {
	number, _ := strconv.Atoi(strings.Fields(string(status))[1])
	return d.connections[number]
}

// disconnect ends a connection normally, breaks it, or leaves it half open.
func (d *device) disconnect(c *deviceConn) {
	d.ended = d.ending && len(d.unreceived) == 0 && d.exact.step == exactIdle
	switch how := d.w.clients.IntN(3); {
	case how == 0 || d.ended:
		c.p.run(func() { c.close(true, func() {}) })
	case how == 1:
		c.p.run(c.closeNormally)
	}
	d.leave(c)
}

func (d *device) leave(c *deviceConn) {
	c.left, d.online = true, nil
	if !d.ended {
		d.w.after(upTo(d.w.clients, 400*time.Millisecond), d.connect)
	}
}

// publishWill is a node's publisher of wills.
func (p *process) publishWill(will *mqttstore.DueWill, done func(error)) {
	w := p.n.w
	d := w.devices[slices.IndexFunc(w.devices, func(d *device) bool { return d.id == will.ClientID })]
	c := d.connection(will.Data)
	w.note("node %d publishes the will of %v", p.n.id, c)
	if c.endStored && !c.willPublished {
		w.fail("the will of %v is published after its normal end", c)
	}
	p.broker.MQTT.Retain(nil, will.Tenant, &mqttstore.Retained{Topic: will.Topic, ClientID: d.id, Payload: will.Data}, func(err error) {
		if err == nil {
			c.willPublished = true
			w.cover.Wills++
		}
		done(err)
	})
}

func withDevices(o *Options) { o.MQTT, o.Queues, o.Shards, o.Safety = true, 0, 3, time.Minute }

// cutOffDevices cuts one node off after the other, while the devices move.
func (w *world) cutOffDevices() {
	w.startDevices(2 * time.Second)
	w.every(12*time.Second, func() {
		if !w.healed {
			w.cutOff(w.randomNode(), around(w.faults, 6*time.Second))
		}
	})
	w.expect("devices have moved, and wills were published", func() bool { return w.cover.DeviceConnections > 50 && w.cover.Wills > 20 })
	w.expect("messages of QoS 2 were completed", func() bool { return w.cover.ExactMessages > 100 })
}

// killUnderDevices kills one node after the other. Its devices must be back within five seconds.
func (w *world) killUnderDevices() {
	w.startDevices(time.Hour)
	for _, d := range w.devices {
		d.exact.pause = 40 * time.Millisecond // so that kills hit every step
	}
	w.every(12*time.Second, func() {
		c := w.devices[w.faults.IntN(len(w.devices))].online
		if w.healed || c == nil {
			return
		}
		n := c.p.n
		n.crash(n.disk.killed())
		w.after(6*time.Second, n.restart)
		w.after(5*time.Second, func() {
			for _, d := range w.devices {
				if !d.ending && (d.online == nil || d.online.p.over()) {
					w.fail("%s has not resumed five seconds after node %d was killed", d.id, n.id)
				}
			}
		})
	})
	w.expect("devices have lost their nodes", func() bool { return w.cover.DeviceConnections > len(w.devices)+3 })
}
