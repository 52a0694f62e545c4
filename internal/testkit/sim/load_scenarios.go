package sim

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
)

// loadBugs names the scenario that is written to catch each planted bug of placement and balancing.
var loadBugs = map[fault.Bug]string{
	fault.UnknownLoadIsZero: "steady-load", fault.BalanceWithoutMargin: "steady-load",
}

// quickLoadRules let the few kilobytes and minutes of a run count as load.
var quickLoadRules = membership.LoadRules{
	Window:      15 * time.Second,
	LeaderRest:  2 * time.Second,
	ReplicaRest: 5 * time.Second,
	Least:       1 << 10,
}

// loaded adjusts a scenario for a cluster of the given size, whose only clients are those of the script.
func loaded(nodes, shards int, lasts time.Duration) func(*Options) {
	return func(o *Options) {
		o.Safety, o.Pinned = lasts, false
		if nodes > memberstate.Replicas {
			sized(nodes, 0, lasts)(o)
		}
		o.Shards, o.Queues, o.withoutClients, o.load = shards, 0, true, quickLoadRules
		o.NetDelay, o.SyncTime, o.Checkpoint = time.Millisecond, time.Millisecond, 64<<20
	}
}

// withSkewedLoad has a seed whose topics can be spread evenly. With many others the busiest node ends at the
// planner's margin, where noise can start a further move.
func withSkewedLoad(o *Options) {
	loaded(6, 16, 80*time.Second)(o)
	o.Seed = 2
}

func growingToSix(o *Options) {
	loaded(6, 16, 30*time.Second)(o)
	o.Start = memberstate.Replicas
}

// createThen creates topics in one request, and passes them on.
func (w *world) createThen(then func([]*shard.Topic), topics ...metadata.NewTopic) {
	w.ask(w.leader(record.MetadataShard), 0, func(b *broker.Broker, reply func(func())) {
		b.Metadata.CreateTopics(nil, topics, false, func(results []metadata.TopicResult) {
			var created []*shard.Topic
			for _, r := range results {
				created = append(created, r.Topic)
				if r.Err != nil {
					w.fail("creating %s: %v", r.Name, r.Err)
					return
				}
			}
			reply(func() { then(created) })
		})
	}, func() { w.fail("%s is not created", topics[0].Name) })
}

func topicOf(name string, partitions int32) metadata.NewTopic {
	return metadata.NewTopic{Name: name, Partitions: partitions, Replication: -1}
}

// numberedTopics returns topics with one partition.
func numberedTopics(count int) (topics []metadata.NewTopic) {
	for i := range count {
		topics = append(topics, topicOf(fmt.Sprint("topic-", i), 1))
	}
	return topics
}

// writeSteadily appends a batch to a topic's first partition at a rate that swings by 5 % around the given one,
// and passes acked the offset and size of each that is acknowledged.
func (w *world) writeSteadily(t *shard.Topic, perSecond float64, acked func(at record.Offset, bytes int)) {
	if w.healed {
		return
	}
	swing := 1 + 0.05*math.Sin(w.clock.Mono().Seconds()/10+2*float64(t.ID))
	w.after(time.Duration(float64(time.Second)/perSecond/swing), func() { w.writeSteadily(t, perSecond, acked) })
	var builder record.Builder
	builder.Reset(record.Template(record.None))
	builder.Add(record.Record{Timestamp: w.clock.Now().UnixMilli(), Value: make([]byte, 100)})
	batch, err := builder.AppendTo(nil)
	if err != nil {
		panic(err)
	}
	w.ask(w.leader(t.Partitions[0].Shard()), 0, func(b *broker.Broker, reply func(func())) {
		if p := partitionAt(b, t.Name, 0); p != nil {
			p.Append(&shard.Append{Batch: batch, Done: func(a *shard.Append) {
				if base := a.Base; a.Err == nil {
					reply(func() { acked(base, len(batch)) })
				}
			}})
		}
	}, func() {})
}

// readBack reads the batch at an offset of a topic's first partition from the leader.
func (w *world) readBack(t *shard.Topic, at record.Offset) {
	w.ask(w.leader(t.Partitions[0].Shard()), 0, func(b *broker.Broker, reply func(func())) {
		if p := replicaAt(b, t.Name, 0); p != nil {
			var res shard.Result
			err := p.Replica().Read(&res, at, at+1, 1, true)
			res.Release()
			reply(func() { w.note("%s is read at %d: %v", t.Name, at, err) })
		}
	}, func() {})
}

// spreadLoneTopic doubles a cluster that has one topic. Each node must get its part of that topic.
func (w *world) spreadLoneTopic() {
	var partitions []*shard.Partition
	w.after(3*time.Second, func() {
		w.createThen(func(t []*shard.Topic) {
			partitions = t[0].Partitions
			w.addNodes(3)
		}, topicOf("lone", 6))
	})
	w.expect("six nodes have two to four of the topic's replicas each", func() bool {
		replicas := map[record.NodeID]int{}
		for _, p := range partitions {
			for _, v := range w.roster.latest.Placement(p.Shard()).Voters {
				replicas[v]++
			}
		}
		w.note("the topic's replicas: %v", replicas)
		return len(w.nodes) == 6 && !slices.ContainsFunc(w.nodes, func(n *node) bool { return replicas[n.id] < 2 || replicas[n.id] > 4 })
	})
}

// skewLoad gives four fifths of the load to a fifth of the topics, which all have a replica on one node. The
// planner must even out what the nodes write, and then leave the cluster alone.
func (w *world) skewLoad() {
	const quietFrom = 50 * time.Second
	written := map[record.NodeID]int{}
	w.steady = true
	w.when(func() bool { return w.roster.misplaced() == "" && w.roster.unbalanced() == "" }, func() {
		w.createThen(func(topics []*shard.Topic) {
			hot := 0
			for _, t := range topics {
				id, rate := t.Partitions[0].Shard(), 0.5
				if hot < len(topics)/5 && w.roster.latest.Placement(id).Has(1) {
					hot, rate = hot+1, 16*rate
				}
				w.writeSteadily(t, rate, func(_ record.Offset, bytes int) {
					for _, v := range w.roster.latest.Placement(id).Voters {
						written[v] += bytes
					}
				})
			}
		}, numberedTopics(20)...)
	})
	var balanced *memberstate.Snapshot
	w.after(quietFrom, func() {
		clear(written)
		balanced = w.roster.latest
	})
	w.expect("the busiest node writes at most 1.25 times the mean, and nothing has moved lately", func() bool {
		sum, most := 0, 0
		for _, n := range w.nodes {
			sum, most = sum+written[n.id], max(most, written[n.id])
		}
		w.note("the nodes have written %v", written)
		return sum > 0 && 4*most*len(w.nodes) <= 5*sum && w.roster.samePlacements(balanced)
	})
}

// samePlacements reports whether no group has been placed anew since an older state.
func (r *roster) samePlacements(old *memberstate.Snapshot) bool {
	return !slices.ContainsFunc(r.latest.Shards(), func(g record.ShardID) bool {
		return r.latest.Placement(g).Revision != old.Placement(g).Revision
	})
}

// keepSteadyLoad loads four shards on three nodes so that only noise could change a preferred leader, which
// checkPlacement forbids. One node restarts. Every node must then still know the load, and where it comes from.
func (w *world) keepSteadyLoad() {
	rates := []float64{10, 10, 10, 5} // shards 1 and 4 have the same leader
	w.steady = true
	w.after(3*time.Second, func() {
		w.createThen(func(topics []*shard.Topic) {
			for _, t := range topics {
				w.writeSteadily(t, rates[t.Partitions[0].Shard()-1], func(at record.Offset, _ int) { w.readBack(t, at) })
			}
		}, numberedTopics(len(rates))...)
	})
	w.after(30*time.Second, func() { w.drain(w.leader(2), time.Second) })
	w.expect("every node knows the load", func() bool {
		return !slices.ContainsFunc(w.nodes, func(n *node) bool {
			return slices.ContainsFunc(n.members.Status().Shards[1:], func(s membership.ShardStatus) bool {
				w.note("node %d, shard %d: %+v, %+v", n.id, s.ID, s.Load, s.Busiest)
				return !s.Load.Complete || math.Abs(s.Load.Commands/rates[s.ID-1]-1) > 0.15 ||
					float64(min(s.Load.Written, s.Load.Read)) < 100*s.Load.Commands ||
					len(s.Busiest) != 1 || s.Busiest[0].Topic != fmt.Sprint("topic-", s.ID-1)
			})
		})
	})
}
