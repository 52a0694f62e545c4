package member

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

func silence(d time.Duration, nodes ...record.NodeID) func(*cluster) {
	return func(c *cluster) {
		for _, n := range nodes {
			c.silent[n] = d
		}
	}
}

func retiring(nodes ...record.NodeID) func(*cluster) {
	return func(c *cluster) {
		for _, n := range nodes {
			c.apply(&SetRetiring{n, true})
		}
	}
}

func joining(racks string) func(*cluster) {
	return func(c *cluster) {
		for _, rack := range racks {
			c.join(rack, 0)
		}
	}
}

// onlyMetadataWorks runs the planner for a while in which no data shard makes progress.
func onlyMetadataWorks(c *cluster) {
	for range 10 {
		planOnce(c)
		asked := 0
		c.work(func() bool {
			asked++
			return asked == 1
		})
	}
}

// planOnce logs one plan and lets no node work.
func planOnce(c *cluster) { c.plan(maxShards) }

// copyOnce lets the nodes catch up, and logs the next plan.
func copyOnce(c *cluster) {
	c.work(func() bool { return true })
	planOnce(c)
}

func manual(c *cluster) { c.manual = true }

func filled(node record.NodeID, percent uint64) func(*cluster) {
	return func(c *cluster) {
		for _, id := range c.groups()[1:] {
			c.bytes[id] = testDisk / 100
		}
		c.other[node] = testDisk / 100 * percent
	}
}

func replacing(node record.NodeID, rack rune) func(*cluster) {
	return func(c *cluster) {
		c.silent[node] = time.Second
		c.join(rack, node)
	}
}

// recovering loses two nodes, and recovers the shards that had both.
func recovering(a, b record.NodeID) func(*cluster) {
	return func(c *cluster) {
		silence(time.Minute, a, b)(c)
		for _, id := range c.groups()[1:] {
			if p := c.now().Placement(id); p.Has(a) && p.Has(b) {
				c.apply(&Recover{Shard: id, After: p.Revision, Keeper: without(p.Voters, a, b)[0], Lost: []record.NodeID{a, b}, Term: 1000})
				c.apply(&Placed{id, c.now().Placement(id).Revision})
			}
		}
	}
}

type steps = []func(*cluster)

// plans lists clusters of twelve shards, what happens to them, and where the planner leaves them.
var plans = []struct {
	name, racks string
	steps       steps
	want        string
}{
	{"two nodes", "--", nil, "nodes [1 2], replicas [0 12], 1 metadata voters, 1 racks, moves []"},
	{"three nodes", "---", nil, "nodes [1 2 3], replicas [12 12 12], 3 metadata voters, 3 racks, moves []"},
	{"a fourth node", "---", steps{joining("-")}, "nodes [1 2 3 4], replicas [9 9 9 9], 3 metadata voters, 3 racks, moves [balance]"},
	{"six nodes at once", "-", steps{joining("-----")}, "nodes [1 2 3 4 5 6], replicas [6 6 6 6 6 6], 5 metadata voters, 3 racks, moves [balance]"},
	{
		"nine nodes double the shards", "abc",
		steps{joining("abcabc")},
		"nodes [1 2 3 4 5 6 7 8 9], replicas [8 8 8 8 8 8 8 8 8], 5 metadata voters, 3 racks, moves [balance]",
	},
	{"balancing is off", "---", steps{manual, joining("-")}, "nodes [1 2 3 4], replicas [0 12 12 12], 3 metadata voters, 3 racks, moves []"},
	{
		"new racks come before balance", "aaa",
		steps{manual, joining("bc")},
		"nodes [1 2 3 4 5], replicas [4 4 4 12 12], 3 metadata voters, 3 racks, moves [racks]",
	},
	{"a lone node in its rack has all shards", "aabbc", nil, "nodes [1 2 3 4 5], replicas [6 6 6 6 12], 5 metadata voters, 3 racks, moves []"},
	{"five voters would not survive a rack", "abcaa", nil, "nodes [1 2 3 4 5], replicas [4 4 4 12 12], 3 metadata voters, 3 racks, moves []"},
	{
		"a short silence", "-----",
		steps{silence(time.Minute, 2), joining("-")},
		"nodes [1 2 3 4 5 6], replicas [0 7 7 7 7 8], 5 metadata voters, 3 racks, moves []",
	},
	{"repair", "------", steps{silence(time.Hour, 2)}, "nodes [1 2 3 4 5 6], replicas [0 7 7 7 7 8], 5 metadata voters, 3 racks, moves [repair balance]"},
	{
		"repair leaves three metadata voters", "-----",
		steps{silence(time.Hour, 2)},
		"nodes [1 2 3 4 5], replicas [0 9 9 9 9], 3 metadata voters, 3 racks, moves [repair balance]",
	},
	{
		"a day of silence", "------",
		steps{silence(25*time.Hour, 2)},
		"nodes [1 3 4 5 6], replicas [7 7 7 7 8], 5 metadata voters, 3 racks, moves [repair balance]",
	},
	{
		"three nodes cannot repair", "---",
		steps{silence(25*time.Hour, 2)},
		"nodes [1 2 3], replicas [12 12 12], 3 metadata voters, 3 racks, moves []" +
			"; repair of 2: no other node can take t",
	},
	{
		"one of three racks is lost", "abcabc",
		steps{silence(time.Hour, 3, 6)},
		"nodes [1 2 3 4 5 6], replicas [6 6 6 6 6 6], 5 metadata voters, 3 racks, moves []" +
			"; repair of 3: no other node can take t" +
			"; repair of 3: the shard would span few" +
			"; repair of 6: the shard would span few",
	},
	{
		"one of four racks is lost", "abcdabcd",
		steps{silence(time.Hour, 4, 8)},
		"nodes [1 2 3 4 5 6 7 8], replicas [0 0 12 12 12 12 12 12], 5 metadata voters, 3 racks, moves [repair]",
	},
	{
		"too many are silent", "abcab",
		steps{silence(time.Hour, 1, 4)},
		"nodes [1 2 3 4 5], replicas [6 6 6 6 12], 5 metadata voters, 3 racks, moves []" +
			"; repair of 1: more than a third of the" +
			"; repair of 4: more than a third of the",
	},
	{
		"too many are silent to retire them", "----",
		steps{silence(time.Hour, 1), silence(time.Hour, 4)},
		"nodes [1 2 3 4], replicas [9 9 9 9], 3 metadata voters, 3 racks, moves []" +
			"; repair of 1: no other node can take t" +
			"; repair of 1: the shard has no leader;" +
			"; repair of 4: no other node can take t",
	},
	{
		"a recovery takes a rack", "abcab",
		steps{recovering(3, 4)},
		"nodes [1 2 5], replicas [12 12 12], 3 metadata voters, 2 racks, moves [repair]",
	},
	{
		"a lost rack is retired", "abcab",
		steps{manual, silence(time.Hour, 3), retiring(3)},
		"nodes [1 2 4 5], replicas [9 9 9 9], 3 metadata voters, 2 racks, moves [repair]",
	},
	{
		"the lost node returns in time", "----",
		steps{silence(time.Hour, 2), planOnce, silence(0, 2)},
		"nodes [1 2 3 4], replicas [9 9 9 9], 3 metadata voters, 3 racks, moves [repair]",
	},
	{"a successor", "abc", steps{replacing(2, 'b')}, "nodes [1 3 4], replicas [12 12 12], 3 metadata voters, 3 racks, moves [replace]"},
	{
		"a successor in the wrong rack", "abc",
		steps{replacing(2, 'a')},
		"nodes [1 3 4], replicas [12 12 12], 3 metadata voters, 2 racks, moves [replace]",
	},
	{
		"a successor retires before its predecessor is emptied", "----",
		steps{replacing(2, '-'), retiring(5), onlyMetadataWorks},
		"nodes [1 3 4], replicas [12 12 12], 3 metadata voters, 3 racks, moves [replace]",
	},
	{"retire", "----", steps{retiring(1)}, "nodes [2 3 4], replicas [12 12 12], 3 metadata voters, 3 racks, moves [retire]"},
	{
		"from nine to three", "abcabcabc",
		steps{retiring(1, 2, 3, 4, 5, 6)},
		"nodes [7 8 9], replicas [24 24 24], 3 metadata voters, 3 racks, moves [retire]",
	},
	{
		"a retirement is cancelled", "----",
		steps{manual, retiring(1), planOnce, func(c *cluster) { c.apply(&SetRetiring{Node: 1}) }},
		"nodes [1 2 3 4], replicas [9 9 9 9], 3 metadata voters, 3 racks, moves [retire]",
	},
	{
		"the target dies while it copies", "---",
		steps{joining("-"), planOnce, silence(time.Minute, 4)},
		"nodes [1 2 3 4], replicas [0 12 12 12], 3 metadata voters, 3 racks, moves [balance]",
	},
	{
		"the target dies before it votes", "---",
		steps{joining("-"), planOnce, copyOnce, silence(time.Minute, 4)},
		"nodes [1 2 3 4], replicas [0 12 12 12], 3 metadata voters, 3 racks, moves [balance]",
	},
	{
		"a full disk", "----",
		steps{filled(1, 74)},
		"nodes [1 2 3 4], replicas [5 10 10 11], 3 metadata voters, 3 racks, moves [disk balance]" +
			"; balance of 4: no suitable node has eno",
	},
	{
		"a new node's disk is full", "---",
		steps{filled(4, 75), joining("-")},
		"nodes [1 2 3 4], replicas [0 12 12 12], 3 metadata voters, 3 racks, moves []" +
			"; balance of 3: no suitable node has eno",
	},
}

func TestPlans(t *testing.T) {
	for _, p := range plans {
		t.Run(p.name, func(t *testing.T) {
			c := newCluster(t, 12, p.racks)
			for _, step := range p.steps {
				step(c)
			}
			c.settle()
			if c.String() != p.want {
				t.Errorf("got  %s\nwant %s", c, p.want)
			}
		})
	}
}

// The planner gives up a move whose target has failed, while the shard's leader logs that it is complete.
func TestRevertAfterPlacedIsStale(t *testing.T) {
	c := newCluster(t, 1, "---")
	for _, step := range (steps{manual, joining("-"), (*cluster).settle, retiring(1), planOnce, copyOnce, silence(time.Minute, 4)}) {
		step(c)
	}
	commands := c.now().Plan(c.facts()).Commands
	i := slices.IndexFunc(commands, func(cmd Command) bool {
		place, ok := cmd.(*Place)
		return ok && place.Shard == 1 && slices.Contains(place.Voters, 1)
	})
	if i < 0 || c.now().Placement(1).Has(1) {
		c.failf("the move is not reverted")
	}
	c.apply(&Placed{1, c.now().Placement(1).Revision})
	if _, err := c.s.Apply(1, commands[i]); !errors.Is(err, ErrStale) {
		t.Fatalf("node 1 has dropped its replica, and the voters are %v: %v", c.now().Placement(1).Voters, err)
	}
}

func TestRequests(t *testing.T) {
	retire := func(n ...record.NodeID) func(*cluster) error {
		return func(c *cluster) error { return c.now().CheckRetire(c.facts(), n...) }
	}
	move := func(shard record.ShardID, from, to record.NodeID) func(*cluster) error {
		return func(c *cluster) error {
			cmd, err := c.now().PlanMove(c.facts(), shard, from, to)
			if err == nil {
				c.apply(cmd)
				c.settle()
				if c.now().Placement(shard).Keeps(from) || !slices.Contains(c.now().Placement(shard).Voters, to) {
					c.failf("shard %d has not moved", shard)
				}
			}
			return err
		}
	}
	for i, r := range []struct {
		steps   steps
		request func(*cluster) error
		want    string
	}{
		{nil, retire(1), "only 2 nodes"},
		{steps{joining("a")}, retire(1), "<nil>"},
		{steps{joining("a"), retiring(4)}, retire(1), "only 2 nodes"},
		{steps{joining("a"), silence(time.Hour, 4)}, retire(1), "only 2 nodes"},
		{steps{joining("a")}, retire(2), "span 3 racks"},
		{steps{joining("ab")}, retire(1, 2), "<nil>"},
		{steps{joining("ab")}, retire(1, 4), "span 3 racks"},
		{steps{joining("ab")}, retire(1, 2, 4), "only 2 nodes"},
		{steps{joining("ab"), silence(time.Hour, 3, 4)}, retire(3, 4), "<nil>"},
		{steps{joining("ab"), silence(time.Hour, 3, 4)}, retire(4), "<nil>"},
		{steps{joining("a"), filled(2, 90), filled(3, 90), filled(4, 85)}, retire(1), "have room for"},
		{steps{joining("a")}, move(1, 1, 4), "<nil>"},
		{steps{joining("a")}, move(1, 2, 4), "fewer racks"},
		{steps{joining("a")}, move(1, 4, 1), "does not vote"},
		{steps{joining("a")}, move(1, 1, 2), "already"},
		{steps{joining("a")}, move(1, 1, 5), "no node 5"},
		{steps{joining("a")}, move(13, 1, 4), "no shard 13"},
		{steps{joining("a"), silence(time.Second, 4)}, move(1, 1, 4), "down"},
		{steps{joining("a"), filled(4, 95)}, move(1, 1, 4), "disk space"},
		{steps{joining("a"), retiring(4)}, move(1, 1, 4), "retiring"},
	} {
		c := newCluster(t, 12, "abc")
		for _, step := range append(r.steps, manual) {
			step(c)
		}
		if got := fmt.Sprint(r.request(c)); !strings.Contains(got, r.want) {
			t.Errorf("request %d: got %s, want %s", i, got, r.want)
		}
	}
}

// Whatever happens to a cluster while plans are half done, every plan keeps the rules of
// checkPlace, the plans end, and a healthy cluster is then as even as it can be.
func TestPlansEnd(t *testing.T) {
	for seed := range uint64(300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 2))
			racks := []string{"-", "ab", "abc", "abcd-"}[seed%4]
			c := newCluster(t, 1+rng.IntN(8), strings.Repeat(racks, 3)[:1+rng.IntN(3)])
			for range 80 {
				c.disturb(rng, rune(racks[rng.IntN(len(racks))]), seed%3 == 0)
				c.plan(1 + rng.IntN(8))
				c.work(func() bool { return rng.IntN(2) == 0 })
			}
			c.settle()
			clear(c.silent)
			c.settle()
			c.checkSettled(seed%3 != 0, racks == "-")
		})
	}
}

// disturb lets something happen to the cluster, now and then.
func (c *cluster) disturb(rng *rand.Rand, rack rune, disks bool) {
	nodes := c.now().Nodes()
	n := nodes[rng.IntN(len(nodes))].ID
	switch event := rng.IntN(24); {
	case event < 3 && len(nodes) < 12:
		c.join(rack, 0)
	case event == 3 && len(c.now().Placement(0).Voters) > 1:
		replacing(n, rack)(c)
	case event == 4 && c.now().CheckRetire(c.facts(), n) == nil:
		c.apply(&SetRetiring{n, true})
	case event == 5:
		c.apply(&SetRetiring{n, false})
	case event == 6 || event == 7:
		c.silent[n] = []time.Duration{time.Second, time.Minute, time.Hour, 25 * time.Hour}[rng.IntN(4)]
	case event < 14:
		delete(c.silent, n)
	case event < 20 && disks:
		c.bytes[record.ShardID(1+rng.IntN(c.shards))], c.other[n] = rng.Uint64N(testDisk/10), rng.Uint64N(testDisk*3/4)
	}
}

// checkSettled checks a cluster whose nodes all run. With roomy disks its shards must span all the
// racks that they can, and without racks the nodes must have even shares too.
func (c *cluster) checkSettled(roomy, even bool) {
	var staying []record.NodeID
	for _, n := range c.now().Nodes() {
		if !c.now().Leaving(n) {
			staying = append(staying, n.ID)
		}
	}
	for _, id := range c.now().Shards() {
		p := c.now().Placement(id)
		if !p.Done() || p.Move.To != 0 {
			c.failf("shard %d is left at %+v", id, p)
		}
		if roomy && len(staying) >= Replicas && c.racks(p.Voters) < min(Replicas, c.racks(staying)) {
			c.failf("shard %d is on %v, and could span more racks", id, p.Voters)
		}
	}
	if !roomy || !even || len(staying) < Replicas {
		return
	}
	if len(staying) != len(c.now().Nodes()) || (len(staying) >= MaxVoters) != (len(c.now().Placement(0).Voters) == MaxVoters) {
		c.failf("%s", c)
	}
	c.checkEven(1)
}

// checkEven checks that the nodes' counts differ by at most one in each set of shards, and those of
// their replicas also in all. Leaders may differ by slack, since a node can lead only its shards.
func (c *cluster) checkEven(slack int) {
	span := func(counts []int) int { return counts[len(counts)-1] - counts[0] }
	for _, id := range c.groups() {
		if set := c.now().Placement(id).Set; set == id {
			if replicas, leads := c.counts(func(p *Placement) bool { return p.Set == set }); span(replicas) > 1 || span(leads) > slack {
				c.failf("the set from shard %d on has replicas %v and leaders %v", set, replicas, leads)
			}
		}
	}
	if replicas, _ := c.counts(func(*Placement) bool { return true }); span(replicas) > 1 {
		c.failf("the replicas are %v", replicas)
	}
}

func hundredNodes(t testing.TB) *cluster {
	c := newCluster(t, 16, "abc")
	joining("de" + strings.Repeat("abcde", 19))(c)
	c.settle()
	return c
}

func TestHundredNodesLoseARack(t *testing.T) {
	c := hundredNodes(t)
	c.checkEven(1)
	if len(c.groups()) != 257 {
		t.Fatalf("%d groups", len(c.groups()))
	}
	for n := record.NodeID(5); n <= 100; n += 5 {
		c.silent[n] = 25 * time.Hour
	}
	joining("abcdabcdab")(c)
	c.settle()
	if len(c.now().Nodes()) != 90 {
		t.Fatal(c)
	}
	c.checkEven(1)
}

func BenchmarkPlanOfHundredNodes(b *testing.B) {
	c := hundredNodes(b)
	f := c.facts()
	for b.Loop() {
		c.now().Plan(f)
	}
}
