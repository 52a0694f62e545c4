package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// This file checks, while a run goes on, that the bucket has everything that the indexes and the
// kept cuts name.

// partitions returns the partitions of all topics, queues and streams that the process knows.
func (p *process) partitions() (all []*shard.Partition) {
	for t := range p.broker.Metadata.TopicsOf("") {
		for _, part := range t.Partitions {
			if !part.Deleted() && !part.Undefined() {
				all = append(all, part)
			}
		}
	}
	return all
}

// partition returns the process's handle of a partition, or nil.
func (p *process) partition(id record.PartitionID) *shard.Partition {
	all := p.partitions()
	if i := slices.IndexFunc(all, func(part *shard.Partition) bool { return part.ID() == id }); i >= 0 {
		return all[i]
	}
	return nil
}

// eachPartition visits every running node's replicas of partitions.
func (w *world) eachPartition(visit func(*node, *shard.Partition)) {
	w.alive(func(n *node) {
		if n.over() {
			return
		}
		for _, p := range n.partitions() {
			if p.Replica() != nil {
				visit(n, p)
			}
		}
	})
}

// progress is what the cluster had committed at one moment. A later cut must include all of it.
type progress struct {
	at time.Time
	// lastCut is the sequence number of the last cut that a running node had applied.
	lastCut uint64
	// high holds each partition's highest high watermark on any node.
	high map[record.PartitionID]record.Offset
	// accepted counts each queue's settled messages.
	accepted map[*queuePlan]int64
	jobs     []job.ID
	schemas  []int32
	// auditStreams checks the Redis streams. It is nil until they are set up.
	auditStreams streamStep
}

// noteProgress records the present progress.
func (t *tiering) noteProgress() {
	w := t.w
	now := progress{at: w.clock.Now(), high: map[record.PartitionID]record.Offset{}, accepted: map[*queuePlan]int64{}}
	w.alive(func(n *node) {
		if m := n.broker.Metadata; m.HasObjectStorage() {
			now.lastCut = max(now.lastCut, m.Backup().Sequence)
		}
	})
	w.eachPartition(func(_ *node, p *shard.Partition) {
		now.high[p.ID()] = max(now.high[p.ID()], p.Replica().HighWatermark())
	})
	for i := range w.queues.messages {
		if m := &w.queues.messages[i]; m.accepted {
			now.accepted[m.queue]++
		}
	}
	for _, a := range w.actors {
		switch a := a.(type) {
		case *jobClient:
			if a.id != 0 {
				now.jobs = append(now.jobs, a.id)
			}
		case *registrar:
			now.schemas = a.kept
		case *streamClient:
			if a.h.ready() {
				now.auditStreams = a.h.audit()
			}
		}
	}
	t.progress = append(t.progress, now)
}

// progressBefore returns the latest progress that certainly precedes a cut. After a jump of a clock
// the cut's time says little, but its leader had applied the preceding cut.
func (t *tiering) progressBefore(c *writtenCut) progress {
	for _, p := range slices.Backward(t.progress) {
		if p.at.Add(t.w.fastest).UnixMilli() < c.time || p.lastCut+1 < c.sequence {
			return p
		}
	}
	return progress{}
}

// auditEviction checks that leaders have evicted only tiered records. A follower may be ahead of its
// index after a snapshot. It also checks that no compacted partition has tiered records.
func (t *tiering) auditEviction() {
	t.w.eachPartition(func(n *node, p *shard.Partition) {
		if st := p.Replica().State(); st != nil && st.Settings().Compact && p.Replica().TieredEnd() > 0 {
			t.w.fail("partition %d is compacted at node %d, and tiered up to offset %d", p.ID(), n.id, p.Replica().TieredEnd())
		}
		end := max(p.Replica().TieredEnd(), p.Replica().LogStartOffset())
		if p.Replica().LocalStart() > end && n.host.Group(p.Shard()).IsLeader() {
			t.w.fail("node %d has evicted offsets %d to %d of partition %d, which are not tiered", n.id, end, p.Replica().LocalStart(), p.ID())
		}
	})
}

// auditObjects checks that the bucket has the objects in each node's index.
func (t *tiering) auditObjects() {
	t.w.eachPartition(func(n *node, p *shard.Partition) {
		for _, o := range p.Replica().Tiered() {
			key := t.keys[o]
			if key == "" {
				key = o.Key()
				t.keys[o] = key
			}
			if !t.bucket.Has(key) && !t.lags(n, p, key) {
				t.w.fail("the bucket lacks %s, in which node %d expects offsets %d to %d", key, n.id, o.First, o.Last)
			}
		}
	})
}

// lags reports whether the cluster has deleted an object, and a node has applied less than the
// deleting node had. The node may then still name the object.
func (t *tiering) lags(n *node, p *shard.Partition, key string) bool {
	applied := t.deleted[key]
	return int(p.Shard()) < len(applied) && n.host.Group(p.Shard()).Applied() < applied[p.Shard()]
}

// excusesRead reports whether object storage explains the error of a read: the bucket has failed,
// or the node's index is out of date.
func (t *tiering) excusesRead(n *node, p *shard.Partition, from record.Offset, err error) bool {
	objects := p.Replica().Tiered()
	switch i := tier.Find(objects, from); {
	case is(err, errBucketFault):
		return is(err, broker.ErrBucket)
	case i == len(objects):
		return is(err, broker.ErrBucket) && !n.host.Group(p.Shard()).IsLeader()
	default:
		return is(err, bucket.ErrNotFound) && t.lags(n, p, objects[i].Key())
	}
}

// writtenCut is a cut whose manifest the cluster has written. time is in ms on its leader's clock.
type writtenCut struct {
	key                string
	timeline, sequence uint64
	time               int64
	// before is progress that the cut must include.
	before progress
	// settling says for each message of a queue whether a client had asked to accept or cancel it when
	// the manifest arrived.
	settling []bool
}

// addCut notes a manifest that has just arrived in time. One that arrives late, or after its
// successor, is not checked: the cluster may have deleted its objects before it could list it.
func (t *tiering) addCut(key string) {
	c := writtenCut{key: key}
	if _, err := fmt.Sscanf(key, "%16x/cut/%16x-%16x-", &c.timeline, &c.sequence, &c.time); err != nil {
		t.w.fail("the key of the manifest %s: %v", key, err)
	}
	if n := len(t.cuts); n > 0 && t.cuts[n-1].sequence >= c.sequence {
		return
	}
	t.w.cover.Cuts++
	c.before, c.settling = t.progressBefore(&c), make([]bool, len(t.w.queues.messages))
	for i := range c.settling {
		m := &t.w.queues.messages[i]
		c.settling[i] = m.accepting || m.cancelling
	}
	t.cuts = append(t.cuts, c)
	if t.drillsAll {
		t.planDrill(c)
	}
}

// keptCuts returns the cuts whose manifests are in the bucket, oldest first.
func (t *tiering) keptCuts() []writtenCut {
	return slices.DeleteFunc(slices.Clone(t.cuts), func(c writtenCut) bool { return !t.bucket.Has(c.key) })
}

// auditCuts reads the bases and logs of all kept cuts. Only a drill can tell which tiered objects a
// cut names.
func (t *tiering) auditCuts() {
	w := t.w
	n := w.leader(record.MetadataShard)
	if n == nil || n.over() {
		return
	}
	if len(n.broker.Metadata.Backup().Former) > 0 && !t.rivaled {
		w.fail("the cluster has left its timeline, in which no other cluster writes")
	}
	t.auditing = true
	defer func() { t.auditing = false }()
	for _, c := range t.keptCuts() {
		if c.timeline != n.backup.Status().Timeline {
			continue
		}
		// After a jump of a clock, the time may select a later cut.
		r, err := n.backup.Verify(context.Background(), time.UnixMilli(c.time))
		if err != nil {
			w.fail("verifying cut %d: %v", c.sequence, err)
		} else if r.Cut.Sequence == c.sequence && len(r.Problems) > 0 {
			w.fail("cut %d is kept and is not whole: %v", c.sequence, r.Problems[0])
		}
	}
}

// auditLeaks checks that an index names each tiered object in the bucket, unless the cluster has
// deleted the object and a late put has created it again.
func (t *tiering) auditLeaks() {
	if t.rivaled {
		return // the other cluster's objects are in the same timeline
	}
	t.w.insist("comparing the indexes with the bucket", func(b *broker.Broker, done func(error)) {
		b.Tiers.Verify(func(r *tiers.Report, err error) {
			done(err)
			if err != nil {
				return
			}
			for _, o := range r.Missing {
				t.w.fail("the bucket lacks %s, or has it with another size", o.Key())
			}
			for _, o := range r.Unknown {
				if t.deleted[o.Key] == nil {
					t.w.fail("%s has leaked: no index names it, and nobody has deleted it", o.Key)
				}
			}
		})
	})
}
