package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
)

// multiBugs are the planted bugs that the clients of Redis transactions catch.
var multiBugs = []fault.Bug{fault.StepAppliedTwice, fault.StepAfterFence, fault.IntentClearedEarly, fault.LateRemovalUnbounded}

// multiRestTime is how long the cluster has to finish interrupted transactions, once it is healed and no connection is left.
const multiRestTime = 15 * time.Second

// multiClient is a client of Redis transactions.
type multiClient interface {
	// step sends the next request. It calls next when the client is ready for another.
	step(next func())
	// audit returns the commands that read the client's keys at rest, and a function that checks their replies.
	audit() (commands []string, check func([]reply))
}

// multiClients runs the clients of Redis transactions, and their audits once all is at rest.
type multiClients struct {
	w       *world
	clients []multiClient
	// conns has the connections that may not be over yet.
	conns []*redisConn
	// running counts the clients that have not stopped, and unaudited those whose keys have not been checked.
	running, unaudited int
	ending             bool
}

// OnlyMulti returns the options with clients of Redis transactions in place of all others, and frequent faults.
func (o Options) OnlyMulti() Options {
	o.Multi, o.MultiOnly, o.Queues, o.Putters, o.Jobs, o.Connectors = true, true, 0, 0, false, false
	o.Shards, o.Pace, o.FaultEvery = o.Shards+1, o.Pace/4, min(o.FaultEvery, 8*time.Second)
	return o
}

func (w *world) makeMultiClients() *multiClients {
	m := &multiClients{w: w}
	for i := range 3 {
		m.clients = append(m.clients, newIncrementer(w, fmt.Sprint("incrementer-", i)))
	}
	if w.o.MultiOnly {
		m.clients = append(m.clients, newIncrementer(w, "incrementer-wide").withManyStrings())
	}
	for i := range drainKinds {
		d := newDrainer(w, i)
		m.clients = append(m.clients, d, &drainProducer{redisClient: redisClient{w: w}, d: d})
	}
	m.clients = append(m.clients, &overwriter{redisClient: redisClient{w: w}})
	m.running, m.unaudited = len(m.clients), len(m.clients)
	w.every(500*time.Millisecond, w.resetBroken)
	w.multi, w.actors = m, append(w.actors, m)
	return m
}

func (m *multiClients) begin() {
	for _, c := range m.clients {
		m.repeat(c)
	}
}

func (m *multiClients) repeat(c multiClient) {
	m.w.after(around(m.w.clients, 3*m.w.o.Pace), func() {
		if m.ending {
			m.running--
			return
		}
		c.step(func() { m.repeat(c) })
	})
}

func (m *multiClients) finish() {
	m.ending = true
	m.w.when(func() bool { return m.running == 0 && m.closeAll() }, func() { m.w.after(multiRestTime, m.audit) })
}

// closeAll disconnects the clients, and reports whether the servers have ended all connections.
func (m *multiClients) closeAll() bool {
	m.conns = slices.DeleteFunc(m.conns, (*redisConn).over)
	for _, c := range m.conns {
		c.p.run(func() { c.hungUp = true })
	}
	return len(m.conns) == 0
}

func (m *multiClients) audit() {
	for _, c := range m.clients {
		commands, check := c.audit()
		if len(commands) == 0 {
			m.unaudited--
			continue
		}
		// One pipeline of all reads would outlast a client's timeout on a slow network.
		const perConnection = 6
		all, missing := make([]reply, len(commands)), len(commands)
		for at := 0; at < len(commands); at += perConnection {
			(&redisClient{w: m.w}).read(commands[at:min(at+perConnection, len(commands))], func(replies []reply) {
				missing -= copy(all[at:], replies)
				if missing == 0 {
					check(all)
					m.unaudited--
				}
			})
		}
	}
}

func (m *multiClients) busy() string {
	if m.unaudited > 0 {
		return fmt.Sprintf("the keys of Redis transactions are not checked yet: %d clients run, and %d connections may be open", m.running, len(m.conns))
	}
	return ""
}

// count notes the outcome of a transaction.
func (m *multiClients) count(client string, number int, exec reply) {
	m.w.note("%s, transaction %d: %s", client, number, exec.outcome())
	if exec.succeeded() {
		m.w.cover.Multis++
	} else {
		m.w.cover.MultisInDoubt++
	}
}

// busyTransactions makes a scenario's Redis clients pause so briefly that most faults find them within a transaction.
func busyTransactions(nodes int) func(*Options) {
	return func(o *Options) {
		*o = o.OnlyMulti()
		o.Nodes, o.Shards, o.Safety = nodes, 3, 80*time.Second
		o.Pace, o.SyncTime, o.NetDelay = 15*time.Millisecond, 30*time.Millisecond, 10*time.Millisecond
	}
}

// interruptTransactions mostly crashes nodes. Some stay away for so long that the others must finish their transactions.
func (w *world) interruptTransactions() {
	w.makeMultiClients().begin()
	kinds, period := []faultKind{killed, powerCut, cutAtOperation, stopped}, 2*time.Second
	if len(w.nodes) > 1 {
		kinds, period = []faultKind{killed, powerCut, pause, killed, isolate, killed, cutAtOperation, everybodyDown}, 5*time.Second
	}
	w.every(period, func() {
		if w.healed {
			return
		}
		f := &plannedFault{
			number: w.cover.Faults, kind: kinds[w.cover.Faults%len(kinds)], node: w.faults.IntN(len(w.nodes)),
			lasts: period/4 + upTo(w.faults, period/2), a: 1 + w.faults.IntN(20), b: 1,
		}
		if w.inject(f, w.nodes[f.node]) {
			w.note("%v", f)
			w.cover.Faults++
		}
	})
	w.expect("transactions have succeeded, and others were interrupted", func() bool {
		return w.cover.Multis > 200 && w.cover.MultisInDoubt > 20
	})
}
