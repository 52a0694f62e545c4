package sim

import (
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// mirrorBugs names the scenario that is written to catch each planted bug of mirrors.
var mirrorBugs = map[fault.Bug]string{
	fault.MirrorClosesGaps:             "mirror-promote",
	fault.MirrorKeepsEpoch:             "mirror-promote",
	fault.ForeignProducerInDedup:       "mirror-promote",
	fault.OverwriteMovedGroup:          "mirror-promote",
	fault.PromoteBeforeDrained:         "mirror-promote",
	fault.OffsetsBeforeRecords:         "mirror-failover",
	fault.OffsetsBeforeMarker:          "mirror-failover",
	fault.OpenTransactionAfterFailover: "mirror-failover",
}

// OnlyMirror returns the options with a mirror in place of all other clients. It is promoted in even seeds, and
// fails over in odd ones.
func (o Options) OnlyMirror() Options {
	o.Mirror, o.Jobs, o.Queues, o.Putters, o.Multi = true, true, 0, 0, false
	return o
}

func (w *world) makeMirrorActors() {
	w.makeQueueActors()
	w.startMirror([]mirror.Switch{mirror.Promote, mirror.Failover}[w.o.Seed%2])
}

func withMirror(o *Options) { o.Queues, o.Shards, o.Jobs, o.Safety = 0, 3, true, 50*time.Second }

// moveUnderMirror runs a mirror while the leaders move.
func moveUnderMirror(how mirror.Switch) func(*world) {
	return func(w *world) {
		w.startMirror(how)
		w.every(7*time.Second, func() {
			if !w.healed {
				w.transfer(w.randomNode().id)
			}
		})
	}
}

func withMirrorAndGrowth(o *Options) {
	sized(3, 0, time.Minute)(o)
	o.Queues, o.Shards, o.Jobs, o.withoutClients = 0, 1, true, true
}

// growUnderMirror lets a mirror reach its source only after the cluster has added shards, so that its
// topics lie in those.
func (w *world) growUnderMirror() {
	w.startMirror(mirror.Promote)
	m := w.mirror
	m.from.cutUntil = math.MaxInt64
	w.when(func() bool { return m.id != 0 }, func() { w.addNodes(1) })
	w.when(func() bool { return w.groupCount() > 2 && w.changing == "" }, func() { m.from.cutUntil = 0 })
}

func withLongMirror(o *Options) {
	withMirror(o)
	o.Safety = 90 * time.Second
}

// deposeCopier pauses a copier's node until the source has removed the records that the copier would fetch next. Its
// successor has copied them, so the old copier must not stop the topic.
func (w *world) deposeCopier() {
	w.startMirror(mirror.Promote)
	w.after(20*time.Second, func() {
		home := mirrorPartitions(w.nodes[0].broker)[1].Shard()
		old, log := w.leader(home), w.mirror.from.logs[mirrorInput][1]
		end := log.next
		old.paused, old.deafTo = true, []record.ShardID{home}
		w.when(func() bool {
			return log.start > end && w.clock.Mono() > max(w.mirror.from.cutUntil, w.mirror.from.stalledUntil)
		}, func() {
			old.resume()
			w.after(5*time.Second, func() { old.deafTo = nil })
		})
	})
}

// slowFirstCopy lets the output reach the end that it had at the start only after the offsets of later input have been
// applied. Its first copy must not count as complete then.
func (w *world) slowFirstCopy() {
	w.startMirror(mirror.Failover)
	log := w.mirror.from.logs[mirrorOutput][0]
	log.fetchable, w.mirror.from.cutUntil = 0, 5*time.Second // so that there is something to copy first
	w.every(time.Second, func() {
		log.fetchable = max(len(log.batches)-14, 0)
		if w.clock.Mono() > time.Minute {
			log.fetchable = math.MaxInt
		}
	})
}

// mirrorKind returns the kind of job that copies the world's foreignCluster.
func (p *process) mirrorKind(c clock.Clock, logger *slog.Logger) job.Kind {
	return &mirror.Kind{Broker: p.broker, Clock: c, Logger: logger, Dial: func(*mirror.Spec) (source.Source, error) {
		if m := p.n.w.mirror; m != nil {
			return foreignLink{m.from, p}, nil
		}
		return nil, errForeignDown // in a restored cluster
	}}
}

// movedOffset is what movingGroup commits here. The source never has such an offset.
const movedOffset = 1 << 50

// mirrorClient is an operator who creates a mirror and switches to it, with the clients that move.
type mirrorClient struct {
	w    *world
	from *foreignCluster
	spec mirror.Spec
	how  mirror.Switch
	id   job.ID
	// The operator switches from switchAt on, once the topics are synced. asking counts the open requests.
	switchAt time.Duration
	asking   int
	// The steps, in order. moved is set once movingGroup has committed here.
	synced, moved, switching, switched, opened bool
	// wrote is the offset that this cluster's producer has got in the input's first partition, or 0.
	wrote record.Offset
	// ends are the recorded ends, in the order of mirrorPartitions.
	ends []mirrors.Position
}

func (w *world) startMirror(how mirror.Switch) {
	m := &mirrorClient{w: w, from: newForeignCluster(w), how: how, spec: mirror.Spec{Topics: ".*", Groups: ".*", IntervalMs: 500}}
	w.mirror, w.actors = m, append(w.actors, m)
	m.begin()
}

func (m *mirrorClient) begin() {
	m.switchAt = m.w.clock.Mono() + m.w.o.Safety*2/3
	m.from.begin()
	m.w.every(250*time.Millisecond, func() {
		if m.asking == 0 && m.busy() != "" {
			m.step()
		}
		if m.synced && m.busy() != "" {
			m.checkOffsets()
		}
	})
}

func (*mirrorClient) finish() {}

func (m *mirrorClient) busy() string {
	switch {
	case !m.synced:
		return "the mirror's first copy is not complete"
	case !m.opened:
		return "the mirror's topics have not opened"
	case m.ends == nil:
		return "the opened topics take no records"
	}
	return ""
}

// ask runs a request at a node. The function that it passes to done runs at the client.
func (m *mirrorClient) ask(n *node, do func(b *broker.Broker, done func(func()))) {
	m.asking++
	m.w.ask(n, 5*time.Second, func(b *broker.Broker, reply func(func())) {
		do(b, func(f func()) { reply(func() { m.asking--; f() }) })
	}, func() { m.asking-- })
}

func (m *mirrorClient) step() {
	w := m.w
	switch {
	case m.id == 0:
		m.ask(w.randomNode(), m.create)
	case m.synced && !m.moved && w.clock.Mono() > m.switchAt-w.o.Safety/3:
		m.ask(w.randomNode(), m.moveGroup)
	case m.moved && !m.switching && w.clock.Mono() > m.switchAt:
		m.leaveSource()
	case m.spec.Switch != mirror.NoSwitch && !m.switched:
		m.ask(w.randomNode(), func(b *broker.Broker, done func(func())) {
			b.Metadata.ChangeJob(nil, &jobstate.Replace{ID: m.id, Spec: m.spec.Encode()}, func(_ *job.Job, err error) {
				done(func() { m.switched = err == nil })
			})
		})
	case m.wrote != 0:
		m.ask(w.randomNode(), func(b *broker.Broker, done func(func())) {
			withPositions(b, func(found []mirrors.Position) { done(func() { m.ends = found }) })
		})
	default:
		m.ask(w.randomNode(), m.watch)
	}
}

func (m *mirrorClient) create(b *broker.Broker, done func(func())) {
	b.Metadata.ChangeJob(nil, mirror.Define(b, "old", jobstate.Owner{Loopback: true}, &m.spec), func(*job.Job, error) {
		j := b.Metadata.Jobs().Jobs.Named("", mirror.KindName, "old")
		done(func() {
			if j != nil {
				m.id = j.ID
			}
		})
	})
}

func (m *mirrorClient) moveGroup(b *broker.Broker, done func(func())) {
	t := b.Metadata.Topic(mirrorInput)
	if t == nil {
		done(func() {})
		return
	}
	c := &group.Commit{Group: movingGroup, Generation: -1, Retention: -1, Topics: []group.CommitTopic{
		{Topic: t.ID, Name: t.Name, Partitions: []group.CommitPartition{{Offset: movedOffset, Epoch: -1}}},
	}}
	b.Groups.ResetOffsets(nil, c, func(err error) { done(func() { m.moved = err == nil }) })
}

// leaveSource prepares the switch. Before a promotion the last records cannot be fetched for a while. Before a
// failover a transaction stays open, and then the source dies.
func (m *mirrorClient) leaveSource() {
	c, now := m.from, m.w.clock.Mono()
	m.switching = true
	if m.how == mirror.Promote {
		c.stalledUntil = now + 30*time.Second
	} else {
		c.lingers = true
	}
	m.w.after(2*time.Second+upTo(c.rng, 3*time.Second), func() {
		c.stopped, m.spec.Switch = true, m.how
		if m.how == mirror.Failover {
			c.cutUntil = math.MaxInt64
		}
	})
}

// watch looks at the topics, and tries to write as a producer whose id the source has used too.
func (m *mirrorClient) watch(b *broker.Broker, done func(func())) {
	if j := b.Metadata.Jobs().Jobs.Job(m.id); j != nil && j.State == jobstate.Failed {
		m.w.fail("the mirror has failed: %s", j.Failure)
	}
	topics := mirror.TopicsOf(b, m.id)
	synced, opened := len(topics) == len(m.from.logs), len(topics) == len(m.from.logs)
	for _, t := range topics {
		synced, opened = synced && t.Note.Synced, opened && t.Mirror.Phase == topic.Opened
		if t.Note.Stopped != "" {
			m.w.fail("the mirror has stopped %s: %s", t.Name, t.Note.Stopped)
		}
	}
	if !synced {
		done(func() {})
		return
	}
	h := record.Template(record.None)
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = foreignProducer, 0, 0
	var batch record.Builder
	batch.Reset(h)
	batch.Add(record.Record{Timestamp: record.NoTimestamp, Value: []byte(ownValue)})
	data, _ := batch.Batch() // it is small
	topics[0].Partitions[0].AppendAnywhere(&shard.Append{Batch: data, Done: func(a *shard.Append) {
		done(func() { m.synced, m.opened = true, m.opened || opened; m.written(a) })
	}})
}

// ownValue is the value that this cluster's producer writes.
const ownValue = "written here"

func (m *mirrorClient) written(a *shard.Append) {
	switch {
	case a.Err == nil && m.spec.Switch == mirror.NoSwitch:
		m.w.fail("a mirror topic has accepted a client's record at offset %d", a.Base)
	case is(a.Err, broker.ErrOutOfOrderSequence, broker.ErrProducerEpoch), a.Err == nil && a.Base == 0:
		m.w.fail("this cluster's producer is taken for the source's: offset %d, error %v", a.Base, a.Err)
	case a.Err == nil && m.opened:
		m.wrote = a.Base
	}
}

// mirrorPartitions returns the partitions of the input and then those of the output, or nil if a topic is missing.
func mirrorPartitions(b *broker.Broker) []*shard.Partition {
	input, output := b.Metadata.Topic(mirrorInput), b.Metadata.Topic(mirrorOutput)
	if input == nil || output == nil {
		return nil
	}
	return slices.Concat(input.Partitions, output.Partitions)
}

// withPositions passes done the positions of mirrorPartitions, or nil.
func withPositions(b *broker.Broker, done func([]mirrors.Position)) {
	b.Mirrors.Positions(mirrorPartitions(b), func(found []mirrors.Position, err error) {
		if err != nil || len(found) == 0 {
			found = nil
		}
		done(found)
	})
}

// checkOffsets reads a group's offset, and then the positions. A failover at that moment would have to keep the
// output of every input below the offset.
func (m *mirrorClient) checkOffsets() {
	name, moved := []string{processorGroup, movingGroup}[m.w.clients.IntN(2)], m.moved
	m.w.ask(m.w.randomNode(), 0, func(b *broker.Broker, _ func(func())) {
		t := b.Metadata.Topic(mirrorInput)
		if t == nil {
			return
		}
		b.Groups.FetchOffsets(name, []coordinator.GroupPartition{{Topic: t.ID}}, func(found []group.Offset, err error) {
			switch {
			case err != nil:
			case name == movingGroup && moved && found[0].Offset != movedOffset:
				m.w.fail("the offset of a group that has moved here was overwritten with %d", found[0].Offset)
			case name == processorGroup:
				withPositions(b, func(here []mirrors.Position) { m.checkProcessed(found[0], here) })
			}
		})
	}, func() {})
}

func (m *mirrorClient) checkProcessed(o group.Offset, here []mirrors.Position) {
	i := slices.IndexFunc(m.from.needs, func(n outputNeed) bool { return n.below == o.Offset })
	if here == nil || o.Offset <= 0 {
		return
	}
	if i < 0 || o.Epoch != -1 || here[0].End < o.Offset {
		m.w.fail("the copied offset is %d with epoch %d, and the input ends at %d", o.Offset, o.Epoch, here[0].End)
		return
	}
	m.w.cover.MirroredOffsets++
	inputs := m.from.logs[mirrorInput]
	for n, end := range m.from.needs[i].ends {
		if stable := here[len(inputs)+n].Stable; stable < end {
			m.w.fail("the inputs below %d count as processed, and %s/%d is stable only below %d of %d", o.Offset, mirrorOutput, n, stable, end)
		}
	}
	if l := inputs[1]; here[1].End > l.start+20 { // the source's retention, which stays behind the copy
		l.start = here[1].End - 20
	}
}
