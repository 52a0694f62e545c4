package brokertest

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// mirrorTask is the task in whose name tests append to mirror topics.
var mirrorTask = job.Key{Job: 1}

// CreateMirror creates a mirror topic, and claims the mirror's task in the shard of its first partition.
func (n *Node) CreateMirror(t metadata.NewTopic) *shard.Topic {
	n.tb.Helper()
	t.Partitions, t.Replication = max(t.Partitions, 1), -1
	t.Mirror.Job, t.Mirror.Phase = uint64(mirrorTask.Job), topic.Copying
	created, err := n.one(func(done func([]metadata.TopicResult)) {
		n.Metadata.CreateTopics(shard.NoClient, []metadata.NewTopic{t}, false, done)
	})
	if err != nil {
		n.tb.Fatalf("creating the mirror topic %q: %v", t.Name, err)
	}
	n.ClaimMirror(created.Partitions[0])
	return created
}

// ClaimMirror raises the epoch of the mirror's task in a partition's shard.
func (n *Node) ClaimMirror(p *shard.Partition) {
	n.tb.Helper()
	err := n.Ask(func(done func(error)) {
		n.Jobs.Propose(p.Shard(), (&job.Claim{Key: mirrorTask}).AppendTo(nil), func(_ job.Result, err error) { done(err) })
	})
	if err != nil {
		n.tb.Fatalf("claiming the mirror's task: %v", err)
	}
}

// Position returns how far a partition is copied.
func (n *Node) Position(p *shard.Partition) (at mirrors.Position) {
	n.tb.Helper()
	err := n.Ask(func(done func(error)) {
		n.Mirrors.Positions([]*shard.Partition{p}, func(found []mirrors.Position, err error) { at = found[0]; done(err) })
	})
	if err != nil {
		n.tb.Fatalf("the position of partition %d: %v", p.ID(), err)
	}
	return at
}

// NextCopy returns the append that continues a mirror partition with batches from Placed.
func (n *Node) NextCopy(p *shard.Partition, batches ...[]byte) *mirrors.Append {
	n.tb.Helper()
	end := n.Position(p).End
	a := &mirrors.Append{
		Task:      mirrorTask,
		Epoch:     n.Jobs.Published(p.Shard(), mirrorTask).Epoch,
		Partition: p,
		Expected:  end,
		End:       end,
		Batches:   slices.Concat(batches...),
	}
	if len(batches) > 0 {
		h, _ := record.ParseHeader(batches[len(batches)-1]) // AppendAt reports a bad batch
		a.End = h.LastOffset() + 1
	}
	return a
}

// AppendAt appends to a mirror partition and waits.
func (n *Node) AppendAt(a *mirrors.Append) error {
	n.tb.Helper()
	return n.Ask(func(done func(error)) { n.Mirrors.AppendAt(a, done) })
}

// Copy appends batches from Placed to a mirror partition, and fails the test on an error.
func (n *Node) Copy(p *shard.Partition, batches ...[]byte) {
	n.tb.Helper()
	if err := n.AppendAt(n.NextCopy(p, batches...)); err != nil {
		n.tb.Fatalf("copying to partition %d: %v", p.ID(), err)
	}
}

// Placed gives a batch the offset and the leader epoch that it has at a source.
func Placed(base record.Offset, batch []byte) []byte {
	record.SetBaseOffset(batch, base)
	record.SetEpoch(batch, 77)
	return batch
}
