package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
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

// eachPartition visits every running node's handle of every partition.
func (w *world) eachPartition(visit func(*node, *shard.Partition)) {
	w.alive(func(n *node) {
		if n.over() {
			return
		}
		for _, p := range n.partitions() {
			visit(n, p)
		}
	})
}

// watermarks holds each partition's highest high watermark on any node at one moment. A later cut
// must include those records.
type watermarks struct {
	at   time.Time
	high map[record.PartitionID]record.Offset
}

// auditOffsets notes the high watermarks, and checks that leaders have evicted only tiered records.
// A follower may be ahead of its index after a snapshot.
func (t *tiering) auditOffsets() {
	marks := watermarks{t.w.clock.Now(), map[record.PartitionID]record.Offset{}}
	t.w.eachPartition(func(n *node, p *shard.Partition) {
		marks.high[p.ID()] = max(marks.high[p.ID()], p.HighWatermark())
		if end := max(p.TieredEnd(), p.LogStartOffset()); p.LocalStart() > end && n.host.Group(p.Shard()).IsLeader() {
			t.w.fail("node %d has evicted offsets %d to %d of partition %d, which are not tiered", n.id, end, p.LocalStart(), p.ID())
		}
	})
	t.watermarks = append(t.watermarks, marks)
}

// auditObjects checks that the bucket has the objects in each node's index.
func (t *tiering) auditObjects() {
	t.w.eachPartition(func(n *node, p *shard.Partition) {
		for _, o := range p.Tiered() {
			if key := o.Key(); !t.bucket.has(key) && !t.lags(n, p, key) {
				t.w.fail("the bucket lacks %s, in which node %d expects offsets %d to %d", key, n.id, o.First, o.Last)
			}
		}
	})
}

// lags reports whether the cluster has deleted an object, and a node has applied less than the
// deleting node had. The node may then still name the object.
func (t *tiering) lags(n *node, p *shard.Partition, key string) bool {
	applied := t.deleted[key]
	return applied != nil && n.host.Group(p.Shard()).Applied() < applied[p.Shard()]
}

// excusesRead reports whether object storage explains the error of a read: the bucket has failed,
// or the node's index is out of date.
func (t *tiering) excusesRead(n *node, p *shard.Partition, from record.Offset, err error) bool {
	objects := p.Tiered()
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
	if t.cuts = append(t.cuts, c); t.drillsAll {
		t.planDrill(c)
	}
}

// keptCuts returns the cuts whose manifests are in the bucket, oldest first.
func (t *tiering) keptCuts() []writtenCut {
	return slices.DeleteFunc(slices.Clone(t.cuts), func(c writtenCut) bool { return !t.bucket.has(c.key) })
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
