package sim

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// accountingBugs are the planted bugs that runs with Options.Accounting catch.
var accountingBugs = []fault.Bug{fault.PurgeCountsAsAck, fault.UnroutableCountsAsDelivered, fault.UnsearchedMeansAbsent}

// OnlyAccounting returns the options with light clients, whose messages are removed for every reason, in place
// of all others.
func (o Options) OnlyAccounting() Options {
	o.Accounting, o.Pace = true, time.Second
	o.Producers, o.Plain, o.Readers, o.Members = 1, 0, 1, 1
	o.MixedMembers, o.Admins, o.Fuzzers, o.Putters, o.TxnProducers, o.Keyed, o.Queues = 0, 0, 0, 0, 0, 0, 0
	o.SortedSets, o.Schemas, o.Jobs, o.Connectors, o.Multi = false, false, false, false, false
	o.Streams = o.Seed%8 == 1
	o.ShareConsumers = 0
	if o.Seed%4 == 2 {
		o.ShareConsumers = 1
	}
	return o
}

// boundedTopic has retention by age and by size.
const boundedTopic = "bounded"

// makeAccountingActors creates the clients of a run with Options.Accounting. The first creates the topics and then
// starts the others.
func (w *world) makeAccountingActors() {
	const bytes = 6 << 10
	plans := w.topicPlans()
	log, bounded := plans[0], &topicPlan{name: boundedTopic, partitions: 1, retain: bytes, age: retainAge, config: []metadata.Config{
		{Name: "retention.ms", Value: fmt.Sprint(retainAge.Milliseconds())},
		{Name: "retention.bytes", Value: fmt.Sprint(bytes)},
		{Name: "segment.ms", Value: "3000"},
	}}
	first := &topicCreator{w: w, todo: slices.Concat([]*topicPlan{log, bounded}, plans[3:])}
	w.actors = append(w.actors, first,
		&producer{w: w, name: "producer", topic: bounded, id: -1, window: 1 + w.clients.IntN(5)},
		&reader{w: w, name: "reader", topic: bounded},
		&member{w: w, name: "member", group: groupName(0), topic: bounded},
		&accountant{w: w, queues: accountedQueues(), bounded: bounded},
		&trashClient{w: w},
	)
	if w.o.ShareConsumers > 0 {
		w.actors = append(w.actors, &producer{w: w, name: "share-producer", topic: log, id: -1, window: 1})
	}
	w.makeStreamActors()
	w.makeQueueActors()
	w.makeShareActors(log)
	first.begin()
}

// accountsAt returns a partition's accounts as one node sees them, and false if the node does not answer at once,
// as it does from its own replica.
func (w *world) accountsAt(n *node, p *shard.Partition) (a shard.Accounts, ok bool) {
	n.run(func() {
		n.broker.Accounts([]*shard.Partition{p}, shard.WithHistory, shard.Recent, func(all []shard.Accounts, err error) {
			a, ok = all[0], err == nil
		})
	})
	w.settle()
	return a, ok
}

// verifyAccounts checks at the end of a run that all replicas of each partition have the same accounts, and that
// these balance.
func (w *world) verifyAccounts() {
	if w.failure != nil {
		return
	}
	type seen struct {
		node *node
		shard.Accounts
	}
	first := map[string]seen{}
	w.alive(func(n *node) {
		for t := range n.broker.Metadata.Topics() {
			for _, p := range t.Partitions {
				if p.Replica() == nil || !w.shouldHold(n, p.Shard()) {
					continue
				}
				a, ok := w.accountsAt(n, p)
				key := fmt.Sprintf("%s-%d at index %d", t.Name, p.Number(), n.host.Group(p.Shard()).Applied())
				switch was, known := first[key]; {
				case !ok:
				case !known:
					first[key] = seen{n, a}
					w.verifyBalance(key, a)
				case !reflect.DeepEqual(was.Log, a.Log) || !reflect.DeepEqual(was.Queue, a.Queue) || !sameShares(was.Shares, a.Shares):
					w.fail("the accounts of %s differ: node %d has %+v %+v %+v, node %d has %+v %+v %+v",
						key, was.node.id, was.Log, was.Queue, was.Shares, n.id, a.Log, a.Queue, a.Shares)
				}
			}
		}
	})
}

// sameShares compares the counts only, because the time of a share's latest loss is that of the query.
func sameShares(a, b []shard.ShareAccount) bool {
	return slices.EqualFunc(a, b, func(x, y shard.ShareAccount) bool {
		return x.Group == y.Group && x.Received == y.Received && x.Held == y.Held && slices.Equal(x.Removed, y.Removed)
	})
}

// verifyBalance checks the equations: a log has no remainder, and no queue or share has removed more than it received.
func (w *world) verifyBalance(name string, a shard.Accounts) {
	negative := func(x *removal.Account) bool { return x != nil && (x.Acknowledged < 0 || x.Held < 0) }
	if a.Log != nil && a.Log.Acknowledged != 0 || negative(a.Queue) ||
		slices.ContainsFunc(a.Shares, func(s shard.ShareAccount) bool { return negative(&s.Account) }) {
		w.fail("the accounts of %s do not balance: %+v %+v %+v", name, a.Log, a.Queue, a.Shares)
	}
}
