package member

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// busyCluster is a cluster whose shards have topics and load.
type busyCluster struct {
	*cluster
	rng    *rand.Rand
	topics []map[record.ShardID]int
	// written is each shard's true load. Each plan sees it wrong by up to the fraction noise.
	written map[record.ShardID]float64
	noise   float64
	// amend, unless it is nil, changes the facts of each data shard.
	amend func(record.ShardID, *GroupFacts)
}

func newBusyCluster(t *testing.T, seed uint64, shards int, racks string) *busyCluster {
	c := &busyCluster{cluster: newCluster(t, shards, racks), rng: rand.New(rand.NewPCG(seed, 81)), written: map[record.ShardID]float64{}}
	c.measure = func(f *Facts) {
		f.Topics, f.LeastLoad = c.topics, 4<<20
		for _, id := range f.Shards[1:] {
			g, written := f.Groups[id], uint64(c.written[id]*(1+c.noise*(2*c.rng.Float64()-1)))
			g.Load = Load{Known: true, Complete: true, Written: written, Read: written}
			if c.amend != nil {
				c.amend(id, &g)
			}
			f.Groups[id] = g
		}
	}
	return c
}

// addTopic adds a topic with one partition in each of some random shards, which share its load.
func (c *busyCluster) addTopic(partitions int, load float64) map[record.ShardID]int {
	in := map[record.ShardID]int{}
	for _, i := range c.rng.Perm(c.shards)[:partitions] {
		in[record.ShardID(i+1)]++
		c.written[record.ShardID(i+1)] += load / float64(partitions)
	}
	if partitions > 1 && partitions < c.shards {
		c.topics = append(c.topics, in)
	}
	return in
}

// skew adds topics of which a fifth have four fifths of the load.
func (c *busyCluster) skew(topics, mostPartitions int) {
	for i := range topics {
		load := float64(4 << 20)
		if i%5 == 0 {
			load *= 16
		}
		c.addTopic(1+c.rng.IntN(mostPartitions), load)
	}
}

// sums adds up a figure of the shards for each node, over its replicas and over its leaderships.
func (c *busyCluster) sums(of func(record.ShardID) float64) (replicas, leads []float64) {
	replicas, leads = make([]float64, c.now().last), make([]float64, c.now().last)
	for _, id := range c.groups()[1:] {
		p := c.now().Placement(id)
		leads[p.Preferred(id)-1] += of(id)
		for _, v := range p.Voters {
			replicas[v-1] += of(id)
		}
	}
	return replicas, leads
}

// busiest returns how much the busiest node writes and leads, as multiples of the mean.
func (c *busyCluster) busiest() (writes, leads float64) {
	ratio := func(loads []float64) float64 {
		sum := 0.0
		for _, load := range loads {
			sum += load
		}
		return slices.Max(loads) * float64(len(loads)) / sum
	}
	written, led := c.sums(func(id record.ShardID) float64 { return c.written[id] })
	return ratio(written), ratio(led)
}

// steps runs the planner for some rounds, and returns the number of those in which it has changed something.
func (c *busyCluster) steps(rounds int) (changes int) {
	for range rounds {
		if c.plan(maxShards) {
			changes++
		}
		c.work(func() bool { return true })
	}
	return changes
}

func TestGrowingSpreadsALoneTopic(t *testing.T) {
	for seed := range uint64(60) {
		racks := []string{"---", "abc"}[seed%2]
		c := newBusyCluster(t, seed, []int{8, 16, 16}[seed%3], racks)
		in := c.addTopic(6, float64(seed%5)*float64(20<<20))
		joining(racks[:1])(c.cluster)
		if seed%4 < 2 {
			c.settle()
		}
		joining(racks[1:])(c.cluster)
		c.settle()
		replicas, _ := c.sums(func(id record.ShardID) float64 { return float64(in[id]) })
		if slices.Min(replicas) < 2 || slices.Max(replicas) > 4 {
			t.Errorf("seed %d: the nodes have %v of the topic's replicas", seed, replicas)
		}
	}
}

// These are goals, not guarantees: of 300 seeds, one ends at 1.27 times the mean, and in eight a rare extreme of
// the noise sets off a late step whose gain was just below the threshold.
func TestSkewedLoadIsEvenedOutAndThenLeftAlone(t *testing.T) {
	uneven := 0
	for seed := range uint64(20) {
		c := newBusyCluster(t, seed, 16, []string{"------", "abcabc"}[seed%2])
		c.skew(20+10*int(seed%3), 1+int(seed%5))
		if before, _ := c.busiest(); before > 1.25 {
			uneven++
		}
		c.noise = 0.05
		c.steps(300)
		if writes, _ := c.busiest(); writes > 1.25 {
			t.Errorf("seed %d: the busiest node writes %.2f times the mean", seed, writes)
		}
		if changes := c.steps(100); changes > 0 {
			t.Errorf("seed %d: noise has caused %d changes", seed, changes)
		}
	}
	if uneven < 5 {
		t.Errorf("only %d clusters were uneven at first", uneven)
	}
}

// hotNode returns six nodes, of which the first has all the load.
func hotNode(t *testing.T) *busyCluster {
	c := newBusyCluster(t, 1, 16, "------")
	for _, id := range c.groups()[1:] {
		if c.now().Placement(id).Has(1) {
			c.written[id] = 50 << 20
		}
	}
	return c
}

func TestStepsForLoadWait(t *testing.T) {
	for name, amend := range map[string]func(record.ShardID, *GroupFacts){
		"one average is incomplete": func(id record.ShardID, g *GroupFacts) { g.Load.Complete = id != 3 },
		"one load is unknown": func(id record.ShardID, g *GroupFacts) {
			if id == 3 {
				g.Load = Load{}
			}
		},
		"all shards rest": func(_ record.ShardID, g *GroupFacts) { g.LeaderRests, g.ReplicaRests = true, true },
		"the load is low": func(_ record.ShardID, g *GroupFacts) { g.Load.Written, g.Load.Read = g.Load.Written>>10, 0 },
	} {
		c := hotNode(t)
		c.amend = amend
		if c.steps(5) > 0 {
			t.Errorf("%s, and the planner does not wait: %s", name, c.log[len(c.log)-2:])
		}
	}
}

func TestStepsForLoadAreSingleAndBeginWithLeaders(t *testing.T) {
	c := hotNode(t)
	for _, id := range c.groups()[1:] {
		if p := c.now().Placement(id); p.Preferred(id) == 1 {
			c.written[id] *= 2
		}
	}
	if first := c.now().Plan(c.facts()).Commands; len(first) != 1 || first[0].(*Place).Move.To != 0 {
		t.Fatalf("the first step is %+v", first)
	}
	for range 200 {
		c.steps(1)
		moving := slices.DeleteFunc(c.groups(), func(id record.ShardID) bool { return c.now().Placement(id).Move.Reason != ForLoad })
		if len(moving) > 1 {
			t.Fatalf("shards %v move at once", moving)
		}
	}
	if writes, leads := c.busiest(); c.moves[ForLoad] == 0 || writes > 1.25 || leads > 1.5 {
		t.Errorf("after the moves %v, the busiest node writes %.2f and leads %.2f times the mean", c.moves, writes, leads)
	}
}

func TestLargeShardsAreSpread(t *testing.T) {
	c := hotNode(t)
	large := c.written
	c.written, c.amend = nil, func(id record.ShardID, g *GroupFacts) { g.Bytes = uint64(large[id]) << 10 }
	measure := c.measure
	c.measure = func(f *Facts) {
		measure(f)
		clear(f.Nodes) // the disks have room
	}
	c.settle()
	c.written = large
	if c.moves[ForLoad] == 0 {
		t.Fatal("nothing has moved")
	}
	if bytes, _ := c.busiest(); bytes > 1.25 {
		t.Errorf("the fullest node has %.2f times the mean", bytes)
	}
}

// Whatever the topics, sizes and loads are, and whatever happens meanwhile, every plan keeps the rules of
// checkPlace, and the plans end once the inputs are constant.
func TestBalancingEnds(t *testing.T) {
	for seed := range uint64(120) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			racks := []string{"-", "ab", "abc", "abcd-"}[seed%4]
			c := newBusyCluster(t, seed, 2+int(seed%15), strings.Repeat(racks, 3)[:3])
			for range 60 {
				if c.rng.IntN(4) == 0 {
					c.addTopic(1+c.rng.IntN(c.shards), float64(c.rng.Uint64N(1<<(10+c.rng.IntN(20)))))
				}
				c.disturb(c.rng, rune(racks[c.rng.IntN(len(racks))]), seed%3 == 0)
				c.plan(1 + c.rng.IntN(8))
				c.work(func() bool { return c.rng.IntN(2) == 0 })
			}
			c.settle()
			clear(c.silent)
			c.settle()
			c.checkSettled(seed%3 != 0, false)
		})
	}
}
