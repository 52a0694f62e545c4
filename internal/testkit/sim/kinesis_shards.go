package sim

import (
	"encoding/binary"
	"reflect"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

const (
	reshardedTopic = "resharded"
	keysPerPutter  = 4
)

// resharding simulates Kinesis clients: it splits and merges a topic's Kinesis shards while
// writers (type putter) put records through any node. It records the responses that the writers
// receive.
type resharding struct {
	w      *world
	ending bool
	asking int
	puts   []put
	// r.next is the highest Lineage.Next that a reshard has returned.
	next int32
	// r.ends holds the final end offset of each closed Kinesis shard, as reported by any node.
	ends map[int32]record.Offset
}

// put is a record whose value is its index in resharding.puts.
type put struct {
	key            topic.HashKey
	acked, refused bool
	kinesisShard   int32
	offset         record.Offset
}

// putter writes one record at a time under keys of its own.
type putter struct {
	keys [keysPerPutter]topic.HashKey
	// p.views caches each broker's topic snapshot until a put is refused, to imitate slow
	// requests.
	views map[*broker.Broker]*shard.Topic
}

func (r *resharding) begin() {
	r.ends = map[int32]record.Offset{}
	r.repeat(4*time.Second, r.reshard)
	for range r.w.o.Putters {
		p := &putter{views: map[*broker.Broker]*shard.Topic{}}
		for i := range p.keys {
			p.keys[i].High = r.w.clients.Uint64()
		}
		r.repeat(r.w.o.Pace, func(b *broker.Broker, reply func(func())) { r.put(p, b, reply) })
	}
}

func (r *resharding) finish() { r.ending = true }

func (r *resharding) busy() string {
	if r.asking > 0 {
		return "a put or a reshard is under way"
	}
	why, next := "", int32(0)
	r.w.alive(func(n *node) {
		t := n.broker.Metadata.Topic(reshardedTopic)
		if t == nil {
			return
		}
		if !t.Writable() || next != 0 && next != t.Lineage().Next() { // an abandoned reshard may take effect late
			why = "a reshard has not reached all partitions and nodes"
		}
		next = t.Lineage().Next()
	})
	return why
}

// repeat sends requests to random nodes in a loop, pausing after each response. The parameters
// do and reply work as in world.ask.
func (r *resharding) repeat(pause time.Duration, do func(b *broker.Broker, reply func(func()))) {
	again := func() {
		r.asking--
		r.repeat(pause, do)
	}
	r.w.after(around(r.w.clients, pause), func() {
		if r.ending {
			return
		}
		r.asking++
		r.w.ask(r.w.randomNode(), 0, func(b *broker.Broker, reply func(func())) {
			do(b, func(then func()) { reply(func() { then(); again() }) })
		}, again)
	})
}

func (r *resharding) reshard(b *broker.Broker, reply func(func())) {
	t := b.Metadata.Topic(reshardedTopic)
	if t == nil {
		reply(func() {})
		return
	}
	r.sawEnds(t)
	l := t.Lineage()
	b.Metadata.Reshard(nil, &topic.Reshard{
		UUID:  t.UUID,
		Next:  l.Next(),
		Steps: l.Scale(1 + r.w.clients.IntN(4)),
	}, func(t *shard.Topic, err error) {
		reply(func() {
			r.w.note("reshard from Kinesis shard %d on: %v", l.Next(), err)
			if err == nil {
				r.next = max(r.next, t.Lineage().Next())
				r.w.cover.Reshards++
			} else if !isTransient(err) && !is(err, broker.ErrChanged) {
				r.w.fail("a reshard fails: %v", err)
			}
		})
	})
}

// sawEnds checks that a closed Kinesis shard has the same end offset on every node and at all
// times.
func (r *resharding) sawEnds(t *shard.Topic) {
	for _, s := range t.Lineage().KinesisShards {
		if s.Partition >= 0 && t.Partitions[s.Partition].Replica() == nil {
			continue
		}
		x, _, _ := t.Extent(&s) // only a remote shard fails
		if !x.Final {
			continue
		}
		if end, ok := r.ends[s.Number]; ok && end != x.To {
			r.w.fail("Kinesis shard %d has ended at offset %d, and now ends at %d", s.Number, end, x.To)
		}
		r.ends[s.Number] = x.To
	}
}

func (r *resharding) put(p *putter, b *broker.Broker, reply func(func())) {
	if len(p.views) > len(r.w.nodes) { // drop the views of dead processes
		clear(p.views)
	}
	if p.views[b] == nil {
		p.views[b] = b.Metadata.Topic(reshardedTopic)
	}
	t, id, key := p.views[b], len(r.puts), p.keys[r.w.clients.IntN(keysPerPutter)]
	var builder record.Builder
	builder.Add(record.Record{Timestamp: record.NoTimestamp, Value: binary.LittleEndian.AppendUint64(nil, uint64(id))})
	batch, err := builder.Batch()
	if t == nil || err != nil {
		reply(func() {})
		return
	}
	s := t.Lineage().Owner(key)
	r.puts = append(r.puts, put{key: key, kinesisShard: s.Number})
	t.AppendTo(s, &shard.Append{Batch: batch, Done: func(a *shard.Append) {
		reply(func() {
			r.w.note("put %d to Kinesis shard %d: offset %d, %v", id, s.Number, a.Base, a.Err)
			switch x := &r.puts[id]; {
			case a.Err == nil:
				x.acked, x.offset = true, a.Base
			case is(a.Err, broker.ErrResharded, broker.ErrUnknownPartition):
				x.refused = true
				delete(p.views, b)
				r.w.cover.Rerouted++
			case !isTransient(a.Err):
				r.w.fail("put %d fails: %v", id, a.Err)
			}
		})
	}})
	b.Help()
}

// verify reads the topic from every node.
func (r *resharding) verify() {
	var agreed *topic.Lineage
	r.w.alive(func(n *node) {
		t := n.broker.Metadata.Topic(reshardedTopic)
		switch {
		case t == nil || t.Lineage().Next() < r.next:
			r.w.fail("node %d has lost a reshard that was answered", n.id)
		case agreed != nil && !reflect.DeepEqual(agreed, t.Lineage()):
			r.w.fail("node %d has another lineage than the others", n.id)
		case !n.damaged:
			agreed = t.Lineage()
			r.sawEnds(t)
			r.verifyNoneLost(n, r.verifyRecords(n, t))
		}
	})
}

// verifyRecords reads parent shards before their children. Each record must be in the Kinesis
// shard that it was put to, and a key's acknowledged records must be in order. It returns which
// puts it has found.
func (r *resharding) verifyRecords(n *node, t *shard.Topic) []bool {
	found, last := make([]bool, len(r.puts)), map[topic.HashKey]int{}
	for _, s := range t.Lineage().KinesisShards {
		t := t
		if s.Partition >= 0 && t.Partitions[s.Partition].Replica() == nil {
			t = r.w.holder(t.Partitions[s.Partition].Shard()).broker.Metadata.Topic(reshardedTopic)
		}
		x, _, _ := t.Extent(&s) // only a remote shard fails
		if x.Final != (s.Closed != 0) {
			r.w.fail("node %d: Kinesis shard %d is closed and does not end", n.id, s.Number)
		}
		for o := x.From; o < x.To; o++ {
			id, err := messageAt(t.Partitions[s.Partition], o)
			if err != nil || id >= len(r.puts) {
				r.w.fail("node %d: Kinesis shard %d has put %d at offset %d: %v", n.id, s.Number, id, o, err)
				return found
			}
			switch p := r.puts[id]; {
			case found[id] || p.refused || p.kinesisShard != s.Number || p.acked && p.offset != o:
				r.w.fail("node %d: put %d (%+v) is at offset %d of Kinesis shard %d", n.id, id, p, o, s.Number)
			case p.acked && id < last[p.key]:
				r.w.fail("node %d: put %d follows put %d of the same key, in Kinesis shard %d", n.id, id, last[p.key], s.Number)
			case p.acked:
				last[p.key] = id
			}
			found[id] = true
		}
	}
	return found
}

func (r *resharding) verifyNoneLost(n *node, found []bool) {
	for id, p := range r.puts {
		if p.acked && !found[id] {
			r.w.fail("node %d: put %d was acknowledged by Kinesis shard %d and is lost", n.id, id, p.kinesisShard)
		}
	}
}
