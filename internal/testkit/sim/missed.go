package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/ops/lag"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// lagBugs names the scenario that catches each planted bug.
var lagBugs = map[fault.Bug]string{fault.CommitClearsMissed: "missed-records", fault.UncommittedPartitionHidden: "missed-records"}

// The topic of the scenario missed-records. The group commits in all partitions but the last.
const (
	overtakenTopic      = "overtaken"
	overtakenPartitions = 5
	overtakenRecords    = 10 // in each partition
)

func withRemoteCoordinator(o *Options) {
	manualMoves(o)
	o.Shards, o.Queues, o.Safety, o.Pinned, o.withoutClients = 2, 0, time.Minute, true, true
}

// overtakenGroup is a group in shard 2 whose records are deleted before it commits them. Its coordinator has
// no replica of shard 1, so some of its partitions are local and some are remote.
type overtakenGroup struct {
	w    *world
	name string
}

// overtakeGroup checks the lag and the missed records after each step in the life of an overtakenGroup.
func (w *world) overtakeGroup() {
	g, finished := &overtakenGroup{w: w}, false
	const committed = overtakenPartitions - 1
	steps := []func(next func()){
		g.placeCoordinator, g.createTopic, g.fill,
		g.commit(1), g.expect(committed*9, 0),
		g.deleteBelow(6), g.expect(committed*4, committed*5),
		g.commit(7), g.expect(committed*3, committed*5),
		g.commit(8), g.deleteBelow(8), g.expect(committed*2, committed*5), // a deletion after the commit loses nothing
		g.join, g.expect(overtakenPartitions*2, committed*5),
		g.restartCoordinator, g.expect(overtakenPartitions*2, committed*5),
	}
	var run func()
	run = func() {
		finished = len(steps) == 0
		if !finished {
			step := steps[0]
			steps = steps[1:]
			step(func() { w.after(100*time.Millisecond, run) })
		}
	}
	w.after(2*time.Second, run)
	w.expect("the group has gone through all steps", func() bool { return finished })
}

func (g *overtakenGroup) placeCoordinator(next func()) {
	w := g.w
	from, to := w.moveEnds()
	for i := 0; g.name == "" || from.broker.Groups.HomeOf(g.name) != 2; i++ {
		g.name = fmt.Sprint("overtaken-", i)
	}
	remote := func() bool { return w.leader(2) != nil && w.leader(2).broker.Remote(1) }
	w.moveReplica(from, to, func() {
		w.transfer(from.id)
		w.when(remote, next)
	})
}

// ask sends a request that must succeed to the coordinator. The request has the given number of parts.
func (g *overtakenGroup) ask(what string, parts int, do func(b *broker.Broker, done func(error)), next func()) {
	w := g.w
	w.ask(w.leader(2), 0, func(b *broker.Broker, reply func(func())) {
		do(b, shard.Gather(parts, func(err error) {
			reply(func() {
				if err != nil {
					w.fail("%s: %v", what, err)
					return
				}
				next()
			})
		}))
	}, func() { w.fail("%s: no answer", what) })
}

func (g *overtakenGroup) createTopic(next func()) {
	g.ask("creating the topic", 1, func(b *broker.Broker, done func(error)) {
		topics := []metadata.NewTopic{{Name: overtakenTopic, Partitions: overtakenPartitions, Replication: -1}}
		b.Metadata.CreateTopics(nil, topics, false, func(r []metadata.TopicResult) { done(r[0].Err) })
	}, next)
}

func (g *overtakenGroup) fill(next func()) {
	g.ask("producing", overtakenPartitions*overtakenRecords, func(b *broker.Broker, done func(error)) {
		for _, p := range b.Metadata.Topic(overtakenTopic).Partitions {
			for range overtakenRecords {
				p.AppendAnywhere(&shard.Append{Batch: batchOfOne(), Done: func(a *shard.Append) { done(a.Err) }})
			}
		}
	}, next)
}

func (g *overtakenGroup) commit(to record.Offset) func(next func()) {
	return func(next func()) {
		g.ask("committing", 1, func(b *broker.Broker, done func(error)) {
			t := b.Metadata.Topic(overtakenTopic)
			offsets, remote := group.CommitTopic{Topic: t.ID, Name: t.Name}, 0
			for _, p := range t.Partitions[:overtakenPartitions-1] {
				offsets.Partitions = append(offsets.Partitions, group.CommitPartition{Partition: p.Number(), Offset: to, Epoch: -1})
				if p.Replica() == nil {
					remote++
				}
			}
			if remote == 0 || remote == len(offsets.Partitions) {
				g.w.fail("the scenario proves nothing: %d partitions are remote", remote)
			}
			b.Groups.CommitOffsets(&group.Commit{Group: g.name, Generation: -1, Retention: -1, Topics: []group.CommitTopic{offsets}}, done)
		}, next)
	}
}

// deleteBelow sends its requests to the leader of shard 1, so that the coordinator does not see their results.
func (g *overtakenGroup) deleteBelow(start record.Offset) func(next func()) {
	return func(next func()) {
		w := g.w
		w.ask(w.leader(1), 0, func(b *broker.Broker, reply func(func())) {
			done := shard.Gather(overtakenPartitions, func(err error) {
				reply(next)
				if err != nil {
					w.fail("deleting records: %v", err)
				}
			})
			for _, p := range b.Metadata.Topic(overtakenTopic).Partitions {
				p.DeleteRecords(shard.NoClient, start, func(_ record.Offset, err error) { done(err) })
			}
		}, func() { w.fail("deleting records: no answer") })
	}
}

// join adds a member that owns all partitions. Its assignment has one byte for each.
func (g *overtakenGroup) join(next func()) {
	g.ask("joining", 1, func(b *broker.Broker, done func(error)) {
		b.Groups.JoinGroup(&group.Join{
			Group: g.name, ClientID: "slow", SessionTimeout: group.MaxSessionTimeout, RebalanceTimeout: 10_000,
			ProtocolType: "bytes", Protocols: []group.Protocol{{Name: "all"}},
		}, func(r group.JoinReply) {
			if r.Err != nil {
				done(r.Err)
				return
			}
			all := []group.Assignment{{Member: r.Member, Data: []byte{0, 1, 2, 3, 4}}}
			b.Groups.SyncGroup(
				&group.Sync{Group: g.name, Member: r.Member, Generation: r.Generation, Assignments: all},
				func(r group.SyncReply) { done(r.Err) },
			)
		})
	}, next)
}

func (g *overtakenGroup) restartCoordinator(next func()) {
	n := g.w.leader(2)
	n.powerOff()
	n.restart()
	g.w.after(8*time.Second, next)
}

// expect waits for the check of remote partitions, and then measures the group at the leader of shard 1.
func (g *overtakenGroup) expect(wantLag, wantMissed int64) func(next func()) {
	w := g.w
	measure := func(b *broker.Broker, reply func(func()), next func()) {
		b.Groups.SurveyGroups(2, g.name, func(found []coordinator.GroupSurvey, failed error) {
			b.Views(b.Metadata.Topic(overtakenTopic).Partitions, shard.Fresh, func(views []shard.View, err error) {
				reply(next)
				if failed != nil || err != nil || len(found) != 1 {
					w.fail("measuring the group: %v, %v, %d groups", failed, err, len(found))
				} else if got := sumProgress(&found[0], views); got.Lag != wantLag || got.Missed != wantMissed {
					w.fail("the group has a lag of %d and has missed %d records, not %d and %d", got.Lag, got.Missed, wantLag, wantMissed)
				}
			})
		})
	}
	return func(next func()) {
		w.after(2*time.Second, func() {
			w.ask(w.leader(1), 0, func(b *broker.Broker, reply func(func())) { measure(b, reply, next) }, func() {
				w.fail("measuring the group: no answer")
			})
		})
	}
}

func sumProgress(s *coordinator.GroupSurvey, views []shard.View) (sum lag.Progress) {
	parts := make([]lag.Partition, len(views))
	for i, v := range views {
		owns := func(m group.Member) bool { return slices.Contains(m.Assignment, byte(i)) }
		parts[i] = lag.Partition{
			Committed: lag.NoCommit,
			Assigned:  slices.ContainsFunc(s.Members, owns),
			Start:     int64(v.Start),
			End:       int64(v.High),
		}
	}
	for _, o := range s.Offsets {
		parts[o.Partition].Committed = int64(o.Offset)
	}
	for _, m := range s.Missed {
		parts[m.Partition].Counted, parts[m.Partition].CountedTo = m.Count, int64(m.CountedTo)
	}
	for _, p := range parts {
		if at := p.Progress(); p.Read() {
			sum.Lag, sum.Missed = sum.Lag+at.Lag, sum.Missed+at.Missed
		}
	}
	return sum
}
