package sim

import (
	"fmt"
	"time"
)

// makeActors creates and starts the clients.
func (w *world) makeActors() {
	switch {
	case w.o.SQL:
		w.makeSQLActors()
	case w.o.Mirror:
		w.makeMirrorActors()
	case w.o.Connect:
		w.makeQueueActors()
		w.makeConnectClient().begin()
	case w.o.Accounting:
		w.makeAccountingActors()
	case w.o.MQTT:
		w.makeQueueActors()
		w.startDevices(3 * time.Second)
	case w.o.MultiOnly:
		w.makeQueueActors()
		w.makeMultiClients().begin()
	case w.o.Lasting > 0:
		w.makeQueueActors()
		w.writeTo("log")
	default:
		w.makeUsualActors()
	}
}

// makeUsualActors creates the clients that the seed has chosen. The first client creates the topics and
// then starts the others.
func (w *world) makeUsualActors() {
	plans := w.topicPlans()
	first := &topicCreator{w: w, todo: plans}
	w.actors = append(w.actors, first)
	pick := func(i int) (*topicPlan, int32) {
		t := plans[i%3] // the topics shared by all producers
		return t, w.clients.Int32N(t.partitions)
	}
	for i := range w.o.Producers + w.o.Plain {
		s := &producer{w: w, plain: i >= w.o.Producers, id: -1, window: 1 + w.clients.IntN(5)}
		s.name = fmt.Sprintf("producer-%d", i)
		s.topic, s.part = pick(i)
		w.actors = append(w.actors, s)
	}
	for i := range w.o.Keyed {
		s := &producer{w: w, name: fmt.Sprintf("keyed-%d", i), topic: planOf(plans, "latest"), id: -1, window: 1 + w.clients.IntN(5)}
		w.actors = append(w.actors, s, &reader{w: w, name: s.name + "-reader", topic: s.topic})
	}
	for i := range w.o.Readers {
		r := &reader{w: w, name: fmt.Sprintf("reader-%d", i)}
		r.topic, r.part = pick(i)
		if i%2 == 0 {
			s := w.actors[1+w.clients.IntN(w.o.Producers+w.o.Plain)].(*producer)
			r.topic, r.part = s.topic, s.part
		}
		w.actors = append(w.actors, r)
	}
	for i := range w.o.Members {
		m := &member{w: w, name: fmt.Sprintf("member-%d", i), group: groupName(i), topic: plans[0]}
		if w.clients.IntN(3) == 0 {
			m.static = staticPrefix + m.name
		}
		w.actors = append(w.actors, m)
	}
	if w.o.Members > 0 {
		w.actors = append(w.actors, &watcher{w: w, topic: plans[0]})
	}
	if w.o.MixedMembers > 0 {
		w.actors = append(w.actors, newMixedMembers(w, plans[0]))
	}
	for i := range w.o.Admins {
		a := &admin{w: w, name: fmt.Sprintf("admin-%d", i), short: plans[1]}
		a.own = &producer{w: w, name: a.name, plain: true}
		w.actors = append(w.actors, a)
	}
	w.makeTxnActors(plans)
	w.makeStreamActors()
	w.makeQueueActors()
	w.makeShareActors(plans[0])
	if w.o.Putters > 0 {
		w.reshards = &resharding{w: w}
		w.actors = append(w.actors, w.reshards)
	}
	w.makeOptionalActors()
	w.makeProbingActors()
	first.begin()
}

// makeOptionalActors creates the clients that only some seeds have.
func (w *world) makeOptionalActors() {
	if w.o.Jobs {
		w.makeJobActors()
	}
	if w.o.Connectors {
		w.makeConnectClient()
	}
	if w.o.Schemas {
		w.actors = append(w.actors, newRegistrar(w))
	}
	w.makeKeyActors()
	if w.o.Trash {
		w.actors = append(w.actors, &trashClient{w: w})
	}
	if w.o.IfEmpty {
		w.actors = append(w.actors, &emptyDeleter{w: w})
	}
}

// makeKeyActors creates the clients of a sorted set and of Redis transactions.
func (w *world) makeKeyActors() {
	if w.o.SortedSets {
		w.actors = append(w.actors, &delayQueue{w: w})
	}
	if w.o.Multi {
		w.makeMultiClients()
	}
}

// makeProbingActors creates the clients that give up early, watch bounds or send invalid requests.
func (w *world) makeProbingActors() {
	if w.o.Nodes > 1 {
		w.actors = append(w.actors, &impatientClient{w: w})
	}
	if w.o.scales() {
		w.actors = append(w.actors, &viewer{w: w})
	}
	for range w.o.Fuzzers {
		w.actors = append(w.actors, &fuzzer{w: w})
	}
}

// makeTxnActors creates the transactional producers and their readers.
func (w *world) makeTxnActors(plans []*topicPlan) {
	for i := range w.o.TxnProducers {
		t := planOf(plans, []string{"ledger", "balances"}[w.clients.IntN(2)])
		w.actors = append(w.actors, &txnProducer{
			w: w, id: fmt.Sprintf("txn-%d", i), topic: t, input: plans[0], bumps: w.clients.IntN(2) == 0,
			timeout: []time.Duration{3 * time.Second, 7 * time.Second}[(w.o.Seed+uint64(i))%2],
		}, &committedReader{w: w, topic: t})
	}
}

// makeQueueActors creates the queue clients.
func (w *world) makeQueueActors() {
	w.queues = newQueueHistory(w)
	if w.o.Queues == 0 {
		return
	}
	w.queues.plans = queuePlans(w.o.Seed, w.o.Queues)
	w.actors = append(w.actors, &queueCreator{w: w}, &expiryClient{w: w})
	for i, p := range w.queues.plans {
		for j := range 2 {
			name := fmt.Sprintf("%s-%d", p.name, j)
			if j == 0 || p.keys == 0 { // queues with message groups drain slowly
				w.actors = append(w.actors, &publisher{w: w, queue: p, number: 2*i + j})
			}
			if p.leaseTime > 0 {
				w.actors = append(w.actors, &receiver{w: w, queue: p, name: name})
			} else {
				w.actors = append(w.actors, &worker{w: w, queue: p, name: name, patient: j == 0})
			}
		}
		if p.delays {
			w.actors = append(w.actors, &scheduler{w: w, queue: p})
		}
	}
}

func planOf(plans []*topicPlan, name string) *topicPlan {
	for _, t := range plans {
		if t.name == name {
			return t
		}
	}
	panic("no such topic: " + name)
}
