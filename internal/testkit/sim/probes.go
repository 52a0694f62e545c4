package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
)

const (
	// silenceTimeout is how long a probe waits for a node that sends nothing at all, not even heartbeats.
	silenceTimeout = 10 * time.Second
	// probePace is the mean pause after a completed operation, and retryPause the one after an error.
	probePace  = 2 * time.Second
	retryPause = 500 * time.Millisecond
	// returnAfter is how long a probe stays away from its home before it tries that node again.
	returnAfter = 20 * time.Second
	// longWait is the wait from which Coverage counts an operation as slow.
	longWait = 10 * time.Second
)

var errDisconnected = errors.New("the connection is closed")

// probe is a client of the phase of lasting faults. It repeats each operation until that succeeds, which must
// take at most promisedWait.
//
// Like a real client, a probe stays at its node through errors, and has no timeout for a request. It leaves
// only if the node sheds it, dies, or is silent for silenceTimeout. It then reconnects through a load balancer,
// which knows the nodes that are ready.
type probe struct {
	l    *lastingPhase
	name string
	work workload
	// home is the node at which the probe starts. It returns there between operations whenever that node is
	// ready, and so also stands for the new clients that the load balancer sends to a sick node.
	home *node
	// at is the process to which the probe is connected, or nil. The connection began at connectedAt.
	at          *process
	conn        *clientConnection
	connectedAt time.Duration
	// pending is the request that awaits its answer, or nil.
	pending *probeRequest
	// dueAt is when the current operation was first tried, and lastErr is its latest error.
	dueAt   time.Duration
	lastErr error
	stopped bool
}

// workload is the sequence of operations of a probe.
type workload interface {
	// try tries the current operation once, on a probe that is connected. It ends with probe.served or probe.retry.
	try(c *probe)
	// disconnect discards the state that belongs to the probe's connection, which is closing.
	disconnect(c *probe)
	// String describes the current operation.
	String() string
}

// probeRequest is a request to a process, which for Kafka's clients need not be that of the probe's connection.
type probeRequest struct {
	to     *process
	sentAt time.Duration
}

// startProbes starts a probe with each workload at every member.
func (l *lastingPhase) startProbes() {
	w := l.w
	plan := &topicPlan{name: "probes", partitions: int32(w.groupCount()) - 1}
	for _, n := range w.members() {
		name := func(kind string) string { return fmt.Sprintf("%s-%d", kind, n.id) }
		writer := func(kind string) *producer { return &producer{w: w, name: name(kind), topic: plan, plain: true} }
		for _, c := range []*probe{
			{name: name("kafka-probe"), work: &logWorkload{writer: writer("kafka-probe")}},
			{name: name("forwarding-probe"), work: &logWorkload{writer: writer("forwarding-probe"), forwards: true}},
			{name: name("queue-probe"), work: &queueWorkload{queue: name("probe-queue")}},
			{name: name("admin-probe"), work: &adminWorkload{topic: name("probe-topic")}},
		} {
			c.l, c.home = l, n
			if n.accepts() { // whether it is ready or not: the client may have connected long ago
				c.connect(n)
			}
			l.probes = append(l.probes, c)
			c.pauseBeforeNext()
		}
	}
}

// accepts reports whether a node has a process that takes connections.
func (n *node) accepts() bool { return n.runs() && n.serving && !n.sheds() }

// sheds reports whether the process closes its clients' connections. A frozen process closes nothing.
func (p *process) sheds() bool { return !p.members.Fitness().Serves() && !p.n.paused }

// isReady reports whether a node passes the load balancer's health check.
func (n *node) isReady() bool {
	return n.runs() && n.serving && !n.paused && n.members.NotReady() == ""
}

func (c *probe) connect(n *node) {
	c.at, c.conn, c.connectedAt = n.process, &clientConnection{}, c.l.w.clock.Mono()
	c.l.w.note("%s connects to node %d", c.name, n.id)
}

func (c *probe) disconnect() {
	if c.at != nil {
		c.work.disconnect(c)
		c.at, c.conn.closed = nil, true
	}
}

func (c *probe) stop() {
	c.disconnect()
	c.stopped, c.pending = true, nil
}

// try connects if necessary, and tries the current operation.
func (c *probe) try() {
	if c.stopped {
		return
	}
	if c.at == nil {
		ready := slices.DeleteFunc(c.l.w.members(), func(n *node) bool { return !n.isReady() })
		if len(ready) == 0 {
			c.retry(errors.New("no node is ready"))
			return
		}
		c.connect(ready[c.l.w.clients.IntN(len(ready))])
	}
	c.work.try(c)
}

// retry tries the current operation again after a pause.
func (c *probe) retry(err error) {
	w := c.l.w
	w.note("%s: %v: %v", c.name, c.work, err)
	c.pending, c.lastErr = nil, err
	w.after(around(w.clients, retryPause), c.try)
}

// served records that the current operation has succeeded.
func (c *probe) served() {
	w := c.l.w
	w.cover.Served++
	if wait := w.clock.Mono() - c.dueAt; wait > longWait {
		w.note("%s has waited for %v", c.name, wait)
		w.cover.ServedLate++
	}
	if c.at != nil && c.at.n != c.home && w.clock.Mono()-c.connectedAt > returnAfter && c.home.isReady() {
		c.disconnect()
		c.connect(c.home)
	}
	c.pauseBeforeNext()
}

func (c *probe) pauseBeforeNext() {
	w := c.l.w
	pause := around(w.clients, probePace)
	c.pending, c.dueAt, c.lastErr = nil, w.clock.Mono()+pause, nil
	w.after(pause, c.try)
}

// request runs do on a process. If do reports success then runs at the probe, and otherwise the operation is retried.
func (c *probe) request(to *process, do func(b *broker.Broker, done func(error)), then func()) {
	w := c.l.w
	r := &probeRequest{to: to, sentAt: w.clock.Mono()}
	c.pending = r
	done := func(err error) {
		w.after(clientLatency, func() {
			switch {
			case c.pending != r || to.over():
			case err != nil:
				c.retry(err)
			default:
				then()
			}
		})
	}
	to.later(clientLatency, func() {
		if c.pending == r && !to.sheds() {
			do(to.broker, done)
		}
	})
}

// hasLost reports whether a connection to a process, last used at the given time, has been closed or has timed out.
func (c *probe) hasLost(p *process, used time.Duration) bool {
	return p.over() || p.sheds() || min(p.n.pausedFor(), c.l.w.clock.Mono()-used) >= silenceTimeout
}

// watch closes the connections that are lost, and fails the run if the probe has waited for too long.
func (c *probe) watch() {
	w := c.l.w
	lost := c.at != nil && c.hasLost(c.at, c.connectedAt)
	if lost {
		if !c.at.over() && c.at.sheds() {
			w.cover.Shed++
		}
		w.note("%s has lost its connection to node %d", c.name, c.at.n.id)
		c.disconnect()
	}
	if r := c.pending; r != nil && (lost || c.hasLost(r.to, r.sentAt)) {
		c.retry(errDisconnected)
	}
	if w.clock.Mono()-c.dueAt > promisedWait {
		c.l.fail("%s has waited for %v to %v: %s", c.name, promisedWait, c.work, c.describe())
	}
}

// describe says where the probe is stuck.
func (c *probe) describe() string {
	text := "it is not connected"
	if c.at != nil {
		text = fmt.Sprintf("it is at node %d", c.at.n.id)
	}
	if r := c.pending; r != nil {
		text += fmt.Sprintf(", and asked node %d at %v", r.to.n.id, r.sentAt.Round(time.Millisecond))
	}
	if c.lastErr != nil {
		text += fmt.Sprintf(", after the error %q", c.lastErr)
	}
	return text
}
