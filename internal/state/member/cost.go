package member

import (
	"math"

	"github.com/polylog-mq/polylog/internal/lib/fault"
)

// This file defines the cost that balancing lowers (ADR 55). It is a sum, over the nodes, of these squares:
//
//	counts        replicas in each set of shards; all replicas; the replicas of each of Facts.Topics
//	measurements  bytes; load
//
// Leaderships have a cost of their own, in the same form. Every step lowers one of the two, so balancing ends.

// weight is what one replica or one leadership of a shard adds to a node. Each figure is scaled so that its
// square is its part of the cost.
type weight struct {
	set         int // the index of the shard's set
	topics      []topicShare
	bytes, load float64
}

// topicShare is a shard's part of the topic with the given index in Facts.Topics.
type topicShare struct {
	topic int
	share float64
}

// weigh sets the weights of the data shards.
func (p *planner) weigh() {
	data, known, bytes, replicaLoad, leaderLoad := p.groups[1:], 0.0, 0.0, 0.0, 0.0
	for _, g := range data {
		bytes += float64(g.Bytes)
		if g.Load.Known {
			known, replicaLoad, leaderLoad = known+1, replicaLoad+g.Load.replica(), leaderLoad+g.Load.leader()
		}
	}
	bytes, replicaLoad, leaderLoad = bytes/float64(max(len(data), 1)), replicaLoad/max(known, 1), leaderLoad/max(known, 1)
	for _, g := range data {
		g.replica = weight{set: g.set}
		for i, in := range p.f.Topics {
			if n := in[g.id]; n > 0 {
				g.replica.topics = append(g.replica.topics, topicShare{i, float64(n)})
			}
		}
		g.lead = g.replica
		if p.f.LeastLoad == 0 {
			continue
		}
		asReplica, asLeader := replicaLoad, leaderLoad // a shard that has no measurement is typical, not idle
		if g.Load.Known {
			asReplica, asLeader = g.Load.replica(), g.Load.leader()
		}
		g.replica.bytes = float64(g.Bytes) / max(bytes, leastBytes)
		g.replica.load = loadScale * asReplica / max(replicaLoad, float64(p.f.LeastLoad))
		g.lead.load = loadScale * asLeader / max(leaderLoad, float64(p.f.LeastLoad))
	}
	p.scaleTopics()
}

// scaleTopics turns numbers of partitions into shares: a topic's mean shard counts as one replica, and all
// topics together weigh as much as one set of shards.
func (p *planner) scaleTopics() {
	units := make([]float64, len(p.f.Topics))
	for i, in := range p.f.Topics {
		partitions := 0
		for _, n := range in {
			partitions += n
		}
		units[i] = float64(partitions) / float64(len(in)) * math.Sqrt(float64(len(units)))
	}
	for _, g := range p.groups[1:] {
		for i := range g.replica.topics { // g.lead has the same slice
			t := &g.replica.topics[i]
			t.share /= units[t.topic]
		}
	}
}

func (l Load) replica() float64 { return float64(l.Written) + commandBytes*l.Commands }
func (l Load) leader() float64  { return l.replica() + float64(l.Read) }

// tally sums the weights of a node's replicas or leaderships.
type tally struct {
	inSet       []int
	total       int
	topics      []float64
	bytes, load float64
}

// at returns an element of a list that is continued with zeros.
func at[T any](list []T, i int) (v T) {
	if i < len(list) {
		return list[i]
	}
	return v
}

// addAt adds to an element of such a list.
func addAt[T int | float64](list []T, i int, v T) []T {
	if i >= len(list) {
		list = append(list, make([]T, i+1-len(list))...)
	}
	list[i] += v
	return list
}

// add adds a weight n times; n is 1 or -1.
func (t *tally) add(w *weight, n int) {
	t.inSet, t.total = addAt(t.inSet, w.set, n), t.total+n
	for _, s := range w.topics {
		t.topics = addAt(t.topics, s.topic, float64(n)*s.share)
	}
	t.bytes += float64(n) * w.bytes
	t.load += float64(n) * w.load
}

// crowding is half of what a further weight would add to the cost at this node, apart from a constant.
func (t *tally) crowding(w *weight) float64 {
	sum := float64(at(t.inSet, w.set)) + totalsFactor*float64(t.total) + w.bytes*t.bytes + w.load*t.load
	for _, s := range w.topics {
		sum += s.share * at(t.topics, s.topic)
	}
	return sum
}

// compare orders tallies by their crowding.
func (t *tally) compare(o *tally, w *weight) int {
	if more := t.crowding(w) - o.crowding(w); math.Abs(more) > rounding {
		return int(math.Copysign(1, more))
	}
	return 0
}

// gain is half of what a step takes off the cost.
type gain struct {
	// counts and measured are the two parts. sure is measured with the source's measurements lower by the
	// margin, and the target's higher.
	counts, measured, sure float64
}

// gainOf returns the gain of passing a weight from one node to another.
func gainOf(w *weight, from, to *tally) gain {
	g := gain{counts: float64(at(from.inSet, w.set)-at(to.inSet, w.set)-1) + totalsFactor*float64(from.total-to.total-1)}
	for _, s := range w.topics {
		g.counts += s.share * (at(from.topics, s.topic) - at(to.topics, s.topic) - s.share)
	}
	if fault.On(fault.FlappingPlan) {
		g.counts += 0.5
	}
	measured := func(margin float64) float64 {
		return w.bytes*((1-margin)*from.bytes-(1+margin)*to.bytes-w.bytes) + w.load*((1-margin)*from.load-(1+margin)*to.load-w.load)
	}
	g.measured, g.sure = measured(0), measured(margin)
	return g
}

func (g gain) plus(o gain) gain {
	return gain{g.counts + o.counts, g.measured + o.measured, g.sure + o.sure}
}

func (g gain) sum() float64 { return g.counts + g.measured }

// byCounts reports whether a step makes the counts more even, and lowers the cost. It needs no margin:
// only a step byMeasurements can undo it.
func (g gain) byCounts() bool { return g.counts > rounding && g.sum() > rounding }

// byMeasurements reports whether a step lowers the cost by more than noise can explain.
func (g gain) byMeasurements() bool {
	if fault.On(fault.BalanceWithoutMargin) {
		return g.sum() > rounding
	}
	return g.counts+g.sure >= leastGain
}
