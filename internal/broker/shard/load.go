package shard

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/record"
)

// This file supplies what the planner balances by (ADR 55). Work is counted for each entry and each read,
// never for each message.

// workCounters count the entries that a shard has applied as the leader, since the last TakeWork.
type workCounters struct{ bytes, commands atomic.Uint64 }

// Work is what a node has done for a shard in some time.
type Work struct {
	// Written is the bytes of the log entries that it has applied as the leader, and Commands the commands
	// in them. Read is the bytes of records that it has read for clients and jobs.
	Written, Read, Commands uint64
	// Partitions has the bytes written and read of each partition with any, except the hidden ones.
	Partitions map[record.PartitionID]uint64
}

// TakeWork returns the work since the last call, by shard. It visits every partition. Only one goroutine
// may call it.
func (n *Node) TakeWork() map[record.ShardID]*Work {
	all := map[record.ShardID]*Work{}
	for _, id := range n.Shards() {
		c := &n.Shard(id).work
		all[id] = &Work{Written: c.bytes.Swap(0), Commands: c.commands.Swap(0), Partitions: map[record.PartitionID]uint64{}}
	}
	n.handles.Lock()
	parts := slices.Collect(maps.Values(n.handles.byID))
	n.handles.Unlock()
	for _, p := range parts {
		w, written := all[p.shard.id], p.written.Load()
		if w == nil || written == p.writtenTaken && p.read.Load() == 0 {
			continue
		}
		read := p.read.Swap(0)
		w.Read += read
		if !p.id.Hidden() {
			w.Partitions[p.id] = uint64(written-p.writtenTaken) + read
		}
		p.writtenTaken = written
	}
	return all
}

// wideTopics indexes the topics with several partitions, which are few among many queues. It is safe for
// concurrent use.
type wideTopics struct {
	mu   sync.Mutex
	byID map[record.TopicID]*Topic
	// widest is the last result of Topics.Widest, which was for the given number of shards. That is 0 after a change.
	widest []map[record.ShardID]int
	shards int
}

func (w *wideTopics) add(t *Topic) {
	if len(t.Partitions) > 1 {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.byID[t.ID], w.shards = t, 0
	}
}

func (w *wideTopics) remove(t *Topic) {
	if len(t.Partitions) > 1 {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.byID, t.ID)
		w.shards = 0
	}
}

// Widest returns the partitions per shard of the widestTopics topics with the most partitions, given the number
// of data shards. It omits the topics that lie in one shard or in all. The result is shared: read only.
func (v *Topics) Widest(shards int) []map[record.ShardID]int {
	w := &v.wide
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.shards == shards {
		return w.widest
	}
	w.widest, w.shards = nil, shards
	order := func(a, b *Topic) int { return cmp.Or(len(b.Partitions)-len(a.Partitions), cmp.Compare(a.ID, b.ID)) }
	for _, t := range slices.SortedFunc(maps.Values(w.byID), order) {
		if len(w.widest) == widestTopics {
			break
		}
		in := map[record.ShardID]int{}
		for _, p := range t.Partitions {
			in[p.shard.id]++
		}
		if len(in) > 1 && len(in) < shards {
			w.widest = append(w.widest, in)
		}
	}
	return w.widest
}
