package metrics

import (
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file gathers the objects that pages have series for.

// leads reports whether this node leads a partition, and therefore reports its metrics.
func (s *scrape) leads(p *shard.Partition) bool { return p.Leader() == s.broker.NodeID() }

// queue is a queue or stream with a snapshot of its statistics.
type queue struct {
	*queues.Queue
	queues.QueueStats
}

func (q *queue) labels() labels { return label("queue", q.Name(), "vhost", q.Tenant()) }

// queues returns the queues and streams that this node leads.
func (s *scrape) queues() (all []*queue) {
	for tenant := range s.broker.Metadata.Tenants() {
		for q := range s.broker.ListQueues(tenant) {
			if s.leads(q.Partition()) {
				all = append(all, &queue{q, q.Stats()})
			}
		}
	}
	return all
}

// parking is a final dead-letter queue; see ops.ParkingQueues.
type parking struct {
	*queue
	failed int64
}

// parked returns those that this node leads. Telling failed messages from others can take disk reads, so their number
// is that of the latest judgement. Before the first one, all ready messages count.
func (s *scrape) parked() (all []parking) {
	latest, failed := s.node.Monitor().Latest(), map[[2]string]int64{}
	if latest != nil {
		for i := range latest.Findings {
			if f := &latest.Findings[i]; f.Code == health.DeadLettersParked && f.Object.Kind != health.Group {
				failed[[2]string{f.Object.Vhost, f.Object.Name}] += f.Amount
			}
		}
	}
	for _, q := range ops.ParkingQueues(s.request.Context(), s.broker) {
		if !s.leads(q.Partition()) {
			continue
		}
		p := parking{queue: &queue{q, q.Stats()}}
		p.failed = p.Ready
		if latest != nil {
			p.failed = min(p.Ready, failed[[2]string{q.Tenant(), q.Name()}])
		}
		all = append(all, p)
	}
	return all
}

// isLog reports whether t is a topic or a stream, and not a queue.
func (s *scrape) isLog(t *shard.Topic) bool {
	return t.Definition == nil || s.broker.QueueOf(t.Partitions[0]).IsStream()
}

// kafkaTopics returns the topics and streams, by the names that Kafka's clients use.
func (s *scrape) kafkaTopics() []*shard.Topic {
	return slices.DeleteFunc(slices.Collect(s.broker.Metadata.Topics()), func(t *shard.Topic) bool { return !s.isLog(t) })
}

// partition is a partition under one of its topic's names.
type partition struct {
	*shard.Partition
	topic *shard.Topic
	view  *shard.View // set by withViews
}

func (p partition) start() int64       { return int64(p.view.Start) }
func (p partition) end() int64         { return int64(p.view.High) }
func (p partition) size() int64        { return p.view.Bytes }
func (p partition) tieredBytes() int64 { return p.view.TieredBytes }

func number(n int32) string { return strconv.Itoa(int(n)) }

func partitionsOf(topics []*shard.Topic) (all []partition) {
	for _, t := range topics {
		for _, p := range t.Partitions {
			all = append(all, partition{Partition: p, topic: t})
		}
	}
	return all
}

// ledPartitions returns those partitions of the given topics that this node leads.
func (s *scrape) ledPartitions(topics []*shard.Topic) []partition {
	return s.withViews(slices.DeleteFunc(partitionsOf(topics), func(p partition) bool { return !s.leads(p.Partition) }))
}

// withViews returns the partitions with their views. It omits those whose offsets are unknown.
func (s *scrape) withViews(all []partition) (known []partition) {
	parts := make([]*shard.Partition, len(all))
	for i, p := range all {
		parts[i] = p.Partition
	}
	views, err := s.silent().Views(s.request.Context(), s.broker, parts)
	if err != nil {
		s.node.Logger().Warn("the offsets of partitions are missing from a metrics scrape", "error", err)
	}
	for _, p := range all {
		p.view = views[p.Partition]
		if p.view != nil {
			known = append(known, p)
		}
	}
	return known
}

// groups returns the groups that satisfy the predicate. The result ok is false if any of them
// could not be measured, and is therefore missing.
func (s *scrape) groups(keep func(*ops.Group) bool) (kept []*ops.Group, ok bool) {
	if s.node.State() != ops.Serving {
		return nil, false
	}
	all, err := s.meter.Groups(s.request.Context(), s.broker, s.silent())
	if err != nil {
		s.node.Logger().Warn("consumer groups are missing from a metrics scrape", "error", err)
	}
	ok = err == nil
	for i := range all {
		switch g := &all[i]; {
		case !keep(g):
		case g.Unknown:
			ok = false
		default:
			kept = append(kept, g)
		}
	}
	return kept, ok
}

func (s *scrape) coordinates(g *ops.Group) bool { return g.Leader == s.broker.NodeID() }

func members(g *ops.Group) int64 { return int64(len(g.Members)) }

// position is how far a group has read a partition.
type position struct {
	*ops.Position
	group *ops.Group
}

func (p position) offset() int64 { return p.At }
func (p position) lag() int64    { return p.Lag }

func positionsOf(groups []*ops.Group) (all []position) {
	for _, g := range groups {
		for i := range g.Positions {
			all = append(all, position{&g.Positions[i], g})
		}
	}
	return all
}

// committedOf returns the groups' positions that have an offset.
func committedOf(groups ...*ops.Group) []position {
	return slices.DeleteFunc(positionsOf(groups), func(p position) bool { return p.NoCommit })
}

// sumByTopic returns one position for each group and topic, with the sums of offset and lag.
func sumByTopic(positions []position) (sums []position) {
	for _, p := range positions {
		if n := len(sums); n == 0 || sums[n-1].group != p.group || sums[n-1].Topic != p.Topic {
			sums = append(sums, position{&ops.Position{Topic: p.Topic}, p.group})
		}
		sum := sums[len(sums)-1]
		sum.At, sum.Lag = sum.At+p.At, sum.Lag+p.Lag
	}
	return sums
}

// replicas counts a shard's voters: all of them, and those that are reachable and in sync.
type replicas struct{ all, inSync int64 }

// replication returns the replicas of each shard, and how many nodes can be reached.
func (s *scrape) replication() (shards map[record.ShardID]replicas, nodes int) {
	status := s.node.Members().Status()
	alive := map[record.NodeID]bool{s.broker.NodeID(): true}
	for _, n := range status.Nodes {
		if n.Reachable() {
			alive[n.ID] = true
		}
	}
	shards = map[record.ShardID]replicas{}
	for _, shard := range status.Shards {
		r := replicas{all: int64(len(shard.Voters))}
		for _, id := range shard.Voters {
			if alive[id] && !slices.Contains(shard.Lagging, id) {
				r.inSync++
			}
		}
		shards[shard.ID] = r
	}
	return shards, len(alive)
}
