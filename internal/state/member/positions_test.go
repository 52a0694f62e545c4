package member

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// operator loses nodes and replaces them at random, also while a replacement is under way.
type operator struct {
	t   *testing.T
	rng *rand.Rand
	s   *State
	// lines has one list for each of the three original nodes: that node, followed by its
	// replacements. Only the last node of each list is running.
	lines [][]record.NodeID
	holds map[[2]uint64]bool // by shard and node
	log   []string
}

var planShards = []record.ShardID{0, 1, 2}

// TestReplacementsEnd checks that each node's latest replacement becomes a voter and all its
// predecessors are retired, whichever predecessor the replacement gave in Join.Replaces.
func TestReplacementsEnd(t *testing.T) {
	for seed := range uint64(500) {
		o := &operator{t: t, rng: rand.New(rand.NewPCG(seed, 1)), s: New(), holds: map[[2]uint64]bool{}}
		o.apply(&Found{Node: 1, Key: []byte("1"), Authority: Authority{[]byte("c"), []byte("k")}, Info: Info{Peers: "a:1", Level: 1}})
		o.lines = [][]record.NodeID{{1}, {o.join(0)}, {o.join(0)}}
		for range 30 {
			if o.rng.IntN(5) == 0 {
				o.replace()
			}
			o.catchUp(0.3)
			o.plan()
		}
		for range 10 {
			o.catchUp(1)
			o.plan()
		}
		var want, living []record.NodeID
		for _, line := range o.lines {
			want = append(want, line[len(line)-1])
		}
		slices.Sort(want)
		for _, n := range o.s.Snapshot().Nodes() {
			living = append(living, n.ID)
		}
		for _, id := range planShards {
			if p := o.s.Snapshot().Placement(id); !slices.Equal(p.Voters, want) || len(p.Learners) > 0 || !slices.Equal(living, want) {
				o.fail("seed %d: shard %d has %v %v and the nodes are %v, want %v", seed, id, p.Voters, p.Learners, living, want)
			}
		}
	}
}

func (o *operator) fail(format string, args ...any) {
	o.t.Fatalf("%s, after\n%s", fmt.Sprintf(format, args...), strings.Join(o.log, "\n"))
}

func (o *operator) apply(cmd Command) Result {
	r, err := o.s.Apply(1, cmd)
	if err != nil {
		o.fail("%+v: %v", cmd, err)
	}
	return r
}

func (o *operator) join(replaces record.NodeID) record.NodeID {
	key := fmt.Append(nil, o.s.Snapshot().last+1)
	id := o.apply(&Join{Vouched: true, Key: key, Replaces: replaces, Info: Info{Peers: "a:1", Level: 1}}).Node
	o.log = append(o.log, fmt.Sprintf("%d joins in the place of %d", id, replaces))
	return id
}

// replace simulates the loss of the running node in one of o.lines, and adds a replacement. The
// replacement declares that it replaces a random unretired node of that list. A sole voter is
// never replaced.
func (o *operator) replace() {
	i := o.rng.IntN(len(o.lines))
	s := o.s.Snapshot()
	if i == 0 && slices.ContainsFunc(planShards, func(id record.ShardID) bool { return len(s.Placement(id).Voters) == 1 }) {
		return
	}
	named := slices.DeleteFunc(slices.Clone(o.lines[i]), func(n record.NodeID) bool { return s.Node(n).Retired })
	if len(named) == 0 {
		o.fail("all of %v are retired", o.lines[i])
	}
	for _, id := range planShards {
		delete(o.holds, [2]uint64{uint64(id), uint64(o.lines[i][len(o.lines[i])-1])})
	}
	o.lines[i] = append(o.lines[i], o.join(named[o.rng.IntN(len(named))]))
}

// catchUp lets each running node catch up on each of its shards, with the given probability.
func (o *operator) catchUp(chance float64) {
	for _, line := range o.lines {
		for _, id := range planShards {
			if n := line[len(line)-1]; o.s.Snapshot().Placement(id).Has(n) && o.rng.Float64() < chance {
				o.holds[[2]uint64{uint64(id), uint64(n)}] = true
			}
		}
	}
}

// plan applies a plan, or a prefix of it, since the planner may fail after any command.
func (o *operator) plan() {
	holds := func(id record.ShardID, n record.NodeID) bool { return o.holds[[2]uint64{uint64(id), uint64(n)}] }
	commands := o.s.Snapshot().Plan(Facts{Shards: planShards, Holds: holds}).Commands
	if len(commands) > 1 && o.rng.IntN(4) == 0 {
		commands = commands[:1]
	}
	for _, cmd := range commands {
		p, ok := cmd.(*Place)
		if !ok {
			o.log = append(o.log, fmt.Sprintf("%+v", cmd))
			o.apply(cmd)
			continue
		}
		old := o.s.Snapshot().Placement(p.Shard)
		o.log = append(o.log, fmt.Sprintf("shard %d: %v %v", p.Shard, p.Voters, p.Learners))
		o.apply(p)
		for _, n := range slices.Concat(p.Voters, p.Learners) {
			if o.s.Snapshot().Placement(p.Shard).Added(n) > 0 {
				o.fail("node %d returns to shard %d, which it has left", n, p.Shard)
			}
			if slices.Contains(p.Voters, n) && !old.Has(n) {
				o.fail("node %d votes in shard %d without having had a copy", n, p.Shard)
			}
		}
	}
}
