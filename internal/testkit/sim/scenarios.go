package sim

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// A scenario is a short run of three nodes with few clients. Instead of random faults
// it has scripted ones, for a situation that random runs reach too rarely.
type scenario struct {
	name   string
	adjust func(*Options)
	script func(*world)
}

var scenarios = []scenario{
	{"reattach", func(*Options) {}, func(w *world) { w.every(2*time.Second, w.transferAndDisconnect) }},
	{"stalled-consumer", func(o *Options) { o.Safety = 2 * time.Minute }, func(w *world) { w.every(9*time.Second, w.stallConsumer) }},
	{"paused-coordinator", func(o *Options) { o.Queues, o.Safety = 0, 90*time.Second }, (*world).pauseCoordinators},
	{"full-leader", func(o *Options) { o.Safety = 20 * time.Second }, func(w *world) { w.after(11*time.Second, w.fillLeader) }},
	{"full-follower", fillingDisks, (*world).relieveFullFollower},
	{"full-majority", fillingDisks, (*world).relieveFullMajority},
	{"full-until-tiered", tiered(0, fillingDisks, func(o *Options) { o.Safety, o.ObjectBytes = time.Minute, 128<<10 }), (*world).relieveByTiering},
	{"full-among-four", manualMoves, (*world).evacuateFullNode},
	{"slow-disk", func(o *Options) { fillingDisks(o); o.Pace, o.Safety = time.Second, 4*time.Minute }, (*world).demoteSlowDisk},
	{"deposed-leader", func(o *Options) { o.Safety = 25 * time.Second }, func(w *world) { w.after(11*time.Second, w.declareBehindLeader) }},
	{"leader-without-metadata", func(o *Options) { o.Safety = 70 * time.Second }, (*world).leadWithoutMetadata},
	{"abandoned-write", withoutQueues, (*world).abandonWrites},
	{"abandoned-in-stall", withoutQueues, (*world).abandonInStall},
	{"abandoned-changes", withoutQueues, (*world).abandonChanges},
	{"prompt-creation", func(o *Options) { o.Queues, o.Shards, o.NetDelay = 0, 4, 10*time.Millisecond }, (*world).createPromptly},
	{"split-confirmation", func(o *Options) { o.Queues, o.Shards, o.Safety = 0, 2, 30*time.Second }, (*world).splitConfirmation},
	{"abandoned-commit", withoutQueues, (*world).abandonCommit},
	{"minority-clock", timersOnly(3, 150*time.Second), (*world).setMinorityWrong},
	{"start-with-wrong-clock", timersOnly(3, 45*time.Second), (*world).startWithWrongClock},
	{"start-with-clock-behind", timersOnly(3, 15*time.Second), (*world).startWithClockBehind},
	{"clocks-ahead", timersOnly(3, 70*time.Second), (*world).runAhead},
	{"single-clock-ahead", timersOnly(1, 70*time.Second), (*world).runAhead},
	{"transfer-after-rewind", timersOnly(3, 25*time.Second), (*world).transferAfterRewind},
	{"rewind-under-load", withAllTimers, (*world).rewindUnderLoad},
	{"clocks-behind", timersOnly(3, 55*time.Second), (*world).runBehind},
	{"long-stop", timersOnly(3, 55*time.Second), (*world).stopForLong},
	{"single-long-stop", timersOnly(1, 55*time.Second), (*world).stopForLong},
	{"restored-rewind", tiered(60*time.Second, oneNode), (*world).restoreRewound},
	{"trash", func(o *Options) { o.Queues, o.Shards, o.KeepLog = 0, 2, 1 }, (*world).useTrash},
	{"conditional-deletions", func(o *Options) { o.Queues, o.Shards = 0, 2 }, (*world).deleteConditionally},
	{"trash-on-full-disk", func(o *Options) { o.Queues, o.Safety = 0, 20*time.Second }, (*world).fillDiskWithTrash},
	{"forgotten-removals", func(o *Options) { o.Queues, o.Pace, o.Safety = 0, 10*time.Millisecond, 30*time.Second }, (*world).overflowHistories},
	{"redis-transactions", busyTransactions(3), (*world).interruptTransactions},
	{"single-redis-transactions", busyTransactions(1), (*world).interruptTransactions},
	{"mqtt-takeover", withDevices, (*world).cutOffDevices},
	{"mqtt-resume", withDevices, (*world).killUnderDevices},
	{"schema-ids", withoutQueues, (*world).registerSchemas},
	{"sns", func(o *Options) { o.Queues, o.Shards, o.Safety = 0, 3, 40*time.Second }, (*world).notifyOverPowerCuts},
	{"legacy-query", func(o *Options) { o.Queues, o.Jobs, o.Safety = 0, true, 25*time.Second }, (*world).continueLegacyQuery},
	{scarceMemory, func(o *Options) { o.Queues, o.Shards, o.Jobs, o.Safety = 0, 3, true, 30*time.Second }, (*world).squeezeQueries},
	{scarceMemorySlowCommits, withSlowCommits, (*world).squeezeUncommittedRows},
	{"moving-jobs", func(o *Options) { o.Queues, o.Shards, o.Jobs, o.NetDelay = 0, 3, true, 30*time.Millisecond }, (*world).moveBusyJobs},
	{"moving-queries", func(o *Options) { o.Queues, o.Shards, o.Jobs, o.Safety = 0, 3, true, 40*time.Second }, (*world).moveQueries},
	{"skewed-backfill", func(o *Options) { o.Queues, o.Shards, o.Jobs, o.Safety = 0, 3, true, 40*time.Second }, (*world).backfillJoin},
	{"cut-queries", func(o *Options) { o.Queues, o.Nodes, o.Jobs, o.Survival = 0, 1, true, 0 }, (*world).cutQueries},
	{"lost-majority", withoutQueues, (*world).loseMajority},
	{"restored-majority", restoring, restoreMajority(0)},
	{"restored-terms", restoring, restoreMajority(4)},
	{"restored-behind-frozen", restoring, (*world).restoreBehindFrozen},
	{"bit-rot", smallFiles(30 * time.Second), (*world).rot},
	{"bit-rot-uncompacted", smallFiles(150 * time.Second), (*world).rotUncompacted},
	{"busy-leader", busy, func(w *world) { w.after(11*time.Second, w.floodLeader) }},
	{"lost-resend", busy, func(w *world) { w.after(11*time.Second, w.floodUnheard) }},
	{"busy-shrink", busy, func(w *world) {
		w.after(11*time.Second, w.floodLeader)
		w.after(12*time.Second, w.shrinkToLeader)
	}},
	{"replaced-node", changingMembers, (*world).replaceUnderLoad},
	{"quiet-hand-overs", func(o *Options) { changingMembers(o); o.Safety = 15 * time.Second }, (*world).watchHandOvers},
	{"old-folder", changingMembers, (*world).restoreOldFolder},
	{"lagging-newcomer", changingMembers, (*world).lagNewcomer},
	{"stale-placement", changingMembers, (*world).leadWithStalePlacement},
	{"interrupted-founding", func(o *Options) { changingMembers(o); o.Nodes = 1 }, (*world).interruptFounding},
	{"slow-upgrade", oldPrograms, (*world).upgradeSlowly},
	{"alarm-before-upgrade", func(o *Options) { oldPrograms(o); o.Safety = 15 * time.Second }, (*world).alarmBeforeUpgrade},
	{"grow-and-shrink", sized(3, 0, 25*time.Second), (*world).growAndShrink},
	{"repair", sized(6, 4, 15*time.Second), (*world).loseOneOfSix},
	{"lone-topic", growingToSix, (*world).spreadLoneTopic},
	{"skewed-load", withSkewedLoad, (*world).skewLoad},
	{"steady-load", loaded(3, 4, 65*time.Second), (*world).keepSteadyLoad},
	{"missed-records", withRemoteCoordinator, (*world).overtakeGroup},
	{"away-and-back", manualMoves, (*world).moveAwayAndBack},
	{"lost-target", manualMoves, (*world).loseTargetOfMove},
	{"returning-replica", manualMoves, (*world).restartWhileAway},
	{"dropped-replica", manualMoves, (*world).useDroppedReplica},
	{"gateway-leases", withGateway(time.Minute), (*world).moveUnderGateway},
	{"gateway-results", withGateway(20 * time.Second), (*world).loseResults},
	{"gateway-undefined", withGateway(20 * time.Second), (*world).publishToUndefined},
	{"gateway-reads", func(o *Options) { withGateway(30 * time.Second)(o); o.Queues = 0 }, (*world).readBehindLeader},
	{"gateway-status", withGateway(18 * time.Second), (*world).askGatewayToStop},
	{"gateway-churn", withGateway(50 * time.Second), (*world).churnGateways},
	{"distant-gateway", withSickGateway, (*world).delayGateway},
	{"full-gateway", withSickGateway, (*world).fillGateway},
	{"far-gateway", withSickGateway, (*world).slowGatewayReads},
	{"mirror-promote", withMirror, moveUnderMirror(mirror.Promote)},
	{"mirror-added-shards", withMirrorAndGrowth, (*world).growUnderMirror},
	{"mirror-deposed-copier", withLongMirror, (*world).deposeCopier},
	{"mirror-slow-first-copy", withLongMirror, (*world).slowFirstCopy},
	{"mirror-failover", withMirror, moveUnderMirror(mirror.Failover)},
	{"connectors", onlyConnectors(3, time.Minute), (*world).cutOffConnectors},
	{"frozen-connectors", onlyConnectors(1, 55*time.Second), (*world).freezeConnectors},
	{"failing-bucket", tiered(70 * time.Second), (*world).failBucket},
	{"tiered-snapshot", tiered(time.Minute, withoutEviction), (*world).returnAfterUploads},
	{"aborted-upload", tiered(85 * time.Second), (*world).returnDuringUpload},
	{"tiered-tombstones", tiered(90*time.Second, oneNode), (*world).compactTiered},
	{"tiered-queries", tiered(50*time.Second, withQueries), (*world).queryTiered},
	{"oldest-cut", tiered(70*time.Second, oneNode), (*world).restoreOldest},
	{"delayed-cuts", tiered(50*time.Second, withTransactions), (*world).delayCuts},
	{"recover-shard", losing(5), recoverShards(false)},
	{"recover-metadata", losing(6), recoverShards(true)},
	{"slow-base", tiered(90*time.Second, oneNode, withoutCheckpoints), (*world).copyBaseSlowly},
	{"restored-copy", tiered(70*time.Second, oneNode), (*world).runRestoredCopy},
	{"folder-copy", tiered(70*time.Second, oneNode), runFolderCopy(0)},
	{"old-folder-copy", tiered(80*time.Second, oneNode), runFolderCopy(10 * time.Second)},
}

// busy makes groups slow and gives them small proposal queues.
func busy(o *Options) {
	o.GroupBytes, o.SyncTime, o.NetDelay, o.Safety = 12<<10, 30*time.Millisecond, 30*time.Millisecond, 20*time.Second
}

// RunScenario runs the scenario with the given name, and returns false if there is none. trace is
// Options.Trace, and progress is Options.Progress of the scenario that takes minutes.
func RunScenario(name string, trace, progress io.Writer) (Result, bool) {
	all := append(slices.Clone(scenarios), lostRack(progress))
	i := slices.IndexFunc(all, func(s scenario) bool { return s.name == name })
	if i < 0 {
		return Result{}, false
	}
	return all[i].run(trace), true
}

func (s *scenario) run(trace io.Writer) Result {
	o := Derive(1, 3) // with seed 1, the second queue has message groups
	o.scenario, o.Mute, o.Safety, o.Trace = s.name, true, time.Minute, trace
	o.Queues, o.Shards, o.Loss, o.GroupBytes, o.Pinned = 1, 1, 0, 0, true
	s.adjust(&o)
	w := newWorld(o)
	w.variant.cast = func() {
		if o.scales() && !o.withoutClients { // moves concern all kinds of clients
			w.makeActors()
		} else {
			w.makeQueueActors()
			for _, a := range w.actors {
				a.begin()
			}
		}
		s.script(w)
	}
	return w.run()
}

// transferAndDisconnect moves all leaders to one node and resets its connections several
// times, while deliveries of strict queues wait for the grace period to end.
func (w *world) transferAndDisconnect() {
	if w.healed {
		return
	}
	successor := w.randomNode()
	w.transfer(successor.id)
	for _, other := range w.nodes {
		for _, at := range []time.Duration{0, 200 * time.Millisecond, 400 * time.Millisecond} {
			w.after(at, func() {
				if x := w.connections[[2]record.NodeID{successor.id, other.id}]; x != nil && x.session != 0 {
					x.reset(200 * time.Millisecond)
				}
			})
		}
	}
}

// stallConsumer has a consumer of a strict queue wake up to deliveries of a deposed leader.
func (w *world) stallConsumer() {
	if n := w.strictConsumer(); n != nil && !w.healed {
		f := &plannedFault{lasts: 3 * time.Second, b: 1}
		w.disturb(f.lasts)
		w.stall(f, n)
	}
}

// pauseCoordinators adds a consumer group and repeatedly pauses its coordinator, long enough
// for the group to commit at another node. On resuming, the old coordinator is asked for
// offsets before it learns that it was deposed.
func (w *world) pauseCoordinators() {
	log := w.topicPlans()[0]
	creator := &topicCreator{w: w, todo: []*topicPlan{log}}
	w.actors = append(w.actors, creator, &member{w: w, name: "member", group: groupName(0), topic: log}, &watcher{w: w, topic: log})
	for part := range log.partitions {
		w.actors = append(w.actors, &producer{w: w, name: fmt.Sprint("producer-", part), topic: log, part: part, id: -1, window: 1})
	}
	creator.begin()
	w.every(12*time.Second, func() {
		if n := w.leader(1); n != nil && !w.healed {
			n.paused, n.deafTo = true, []record.ShardID{1}
			w.after(8*time.Second, n.resume)
			w.after(9*time.Second, func() { n.deafTo = nil })
		}
	})
}

// fillLeader fills the disk of the queues' leader. Publishes at the other nodes must be
// refused, and not wait for room.
func (w *world) fillLeader() {
	leader := w.leaderOf(w.queues.plans[0])
	leader.disk.capacity = leader.disk.used + 16<<10
	w.after(8*time.Second, func() {
		refused := false
		for id, m := range w.queues.messages {
			if m.unanswered != nil && w.clock.Mono()-m.sent > 4*time.Second {
				w.fail("message %d is neither accepted nor refused by a leader with a full disk", id)
			}
			refused = refused || m.refused && m.via.n != leader
		}
		if !refused {
			w.fail("a leader with a full disk has refused no publish of another node")
		}
	})
}

// declareBehindLeader declares a queue while the shard's leader is paused. That node then
// learns of the queue before it learns that it was deposed, and must not report the queue as
// unknown.
func (w *world) declareBehindLeader() {
	old := w.leader(1)
	old.paused, old.deafTo = true, []record.ShardID{1}
	w.disturb(6 * time.Second)
	late := &queuePlan{name: "late", settings: queues.DefaultQueueSettings(), leaseTime: 4000}
	creator := &queueCreator{w: w, left: []metadata.NewTopic{{Name: late.name, Partitions: 1, Replication: -1, Queue: &late.settings}}}
	w.after(3*time.Second, func() { creator.createAt(w.leader(1)) })
	w.after(5*time.Second, old.resume)
	asked := false
	for at := 5 * time.Second; at < 6*time.Second; at += 20 * time.Millisecond {
		w.after(at, func() {
			asked = asked || old.broker.Queue("", late.name) != nil && old.host.Group(1).IsLeader()
			(&receiver{w: w, queue: late, name: "late-0"}).receiveAt(old)
		})
	}
	w.after(6*time.Second, func() {
		old.deafTo = nil
		if !asked {
			w.fail("the deposed leader was never asked for the new queue")
		}
	})
}

// leadWithoutMetadata lets a new node lead the data shard before it has any metadata. That
// lasts until an open transaction times out and its outcome must be sent to a consumer group.
func (w *world) leadWithoutMetadata() {
	s := &incarnation{x: &txnProducer{w: w, id: "txn"}}
	w.after(11*time.Second, func() {
		s.try("begins", func(b *broker.Broker, done answer) {
			c := &txn.Init{ID: s.x.id, Timeout: int32(txnTimeout.Milliseconds()), Producer: -1, Epoch: -1}
			b.Groups.InitTransactions(c, func(r txn.Reply, err error) { done(err, func() { s.producer, s.epoch = r.Producer, r.Epoch }) })
		}, func() { s.add(nil, true, func() {}) })
	})
	w.after(15*time.Second, func() {
		newcomer := w.replace(w.nodes[2], "it is lost")
		newcomer.deafTo = []record.ShardID{record.MetadataShard}
		led := time.Duration(0)
		w.every(100*time.Millisecond, func() {
			switch l := w.leader(1); {
			case l == newcomer:
				led += 100 * time.Millisecond
			case l != nil && newcomer.id != 0 && newcomer.deafTo != nil:
				l.broker.HandOver(1, newcomer.id, func(error) {})
				l.touch()
			}
		})
		w.after(40*time.Second, func() {
			newcomer.deafTo = nil
			if led <= txnTimeout {
				w.fail("the newcomer has led for only %v", led)
			}
		})
	})
}

// floodLeader publishes at the queues' leader faster than the leader can commit. The leader
// then refuses some commands from its own proposal queue while it accepts later ones.
func (w *world) floodLeader() {
	w.flood(w.leaderOf(w.queues.plans[0]), 5*time.Second)
}

// floodUnheard floods the queues' leader from another node while the leader's connection to
// that node keeps breaking, so that the leader's requests to resend are lost.
func (w *world) floodUnheard() {
	leader := w.leaderOf(w.queues.plans[0])
	other := w.nodes[(slices.Index(w.nodes, leader)+1)%len(w.nodes)]
	w.flood(other, 500*time.Millisecond)
	for at := 200 * time.Millisecond; at < time.Second; at += 10 * time.Millisecond {
		w.after(at, func() {
			if x := w.connections[[2]record.NodeID{leader.id, other.id}]; x != nil && x.session != 0 {
				x.reset(200 * time.Millisecond)
			}
		})
	}
	waiting := func() (n int) {
		for _, m := range w.queues.messages {
			if m.unanswered != nil && m.via.n == other {
				n++
			}
		}
		return n
	}
	w.after(1500*time.Millisecond, func() {
		before := waiting()
		w.after(2*time.Second, func() {
			if now := waiting(); now >= before && before > 10 {
				w.fail("the proposal queue stands still: %d publishes waited 2 s ago, and %d do now", before, now)
			}
		})
	})
}

// flood publishes to the first queue at a node, for a while.
func (w *world) flood(n *node, lasts time.Duration) {
	p := &publisher{w: w, queue: w.queues.plans[0], number: -1, at: n.process}
	for at := time.Duration(0); at < lasts; at += 5 * time.Millisecond {
		w.after(at, func() { p.publish(p.at.n) })
	}
}

// shrinkToLeader makes the queues' leader the only member. A single member appends without its
// proposal queue, and publishes must stay in order across that switch.
func (w *world) shrinkToLeader() {
	w.shrinkTo(w.leaderOf(w.queues.plans[0]), w.retire)
}

// createPromptly creates topics that span all shards. The shards confirm each topic at different
// moments, and no confirmation may be put off, so a creation takes a few round trips.
func (w *world) createPromptly() {
	w.steady = true // after a reset, a node can wait for a lost answer until its timeout
	for i := range 10 {
		topic := metadata.NewTopic{Name: fmt.Sprint("wide-", i), Partitions: 8, Replication: -1}
		w.after(time.Duration(11+2*i)*time.Second, func() {
			w.ask(w.randomNode(), 800*time.Millisecond, func(b *broker.Broker, reply func(func())) {
				b.Metadata.CreateTopics(nil, []metadata.NewTopic{topic}, false, func(r []metadata.TopicResult) {
					reply(func() {})
					if r[0].Err != nil {
						w.fail("creating %s: %v", topic.Name, r[0].Err)
					}
				})
			}, func() { w.fail("%s is not created promptly", topic.Name) })
		})
	}
}

// splitConfirmation creates a topic on two shards. The metadata leader gets the first shard's
// answer, and is deposed before it can log that. Its successor logs only the second shard's answer.
// The first node then leads again and logs the answer that it has kept; it must publish the topic.
func (w *world) splitConfirmation() {
	const name = "split"
	first := w.nodes[0]
	deafen := func(own, others []record.ShardID) {
		for _, n := range w.nodes {
			n.deafTo = others
		}
		first.deafTo = own
	}
	w.after(11*time.Second, func() { w.transfer(first.id) })
	w.after(13*time.Second, func() {
		deafen(nil, []record.ShardID{1, 2})
		w.ask(first, 0, func(b *broker.Broker, _ func(func())) {
			topics := []metadata.NewTopic{{Name: name, Partitions: 2, Replication: -1}}
			b.Metadata.CreateTopics(nil, topics, false, func([]metadata.TopicResult) {})
		}, func() {})
	})
	w.after(13200*time.Millisecond, func() { deafen(nil, []record.ShardID{record.MetadataShard, 2}) })
	w.after(13700*time.Millisecond, first.pause)
	w.after(14*time.Second, func() { deafen([]record.ShardID{1}, []record.ShardID{1}) })
	w.after(20*time.Second, first.resume)
	w.after(22*time.Second, func() { w.transfer(first.id) })
	w.after(24*time.Second, func() {
		// Shard 1 is still cut off, so only the kept answer can have confirmed the topic.
		w.alive(func(n *node) {
			if n.broker.Metadata.Topic(name) == nil {
				w.fail("node %d has not published a topic that both its shards have confirmed", n.id)
			}
		})
		deafen(nil, nil)
	})
}
