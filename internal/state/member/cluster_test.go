package member

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

const (
	testRepairAfter = 10 * time.Minute
	testDisk        = 100_000
)

// cluster is a state with a model of the nodes that carry its plans out.
type cluster struct {
	t      testing.TB
	s      *State
	shards int // the number of first shards
	manual bool
	silent map[record.NodeID]time.Duration
	// bytes is the size of each shard, and other what else is on each node's disk.
	bytes map[record.ShardID]uint64
	other map[record.NodeID]uint64
	// holds has the replicas that have caught up.
	holds map[replicaKey]bool
	moves map[Reason]int
	log   []string
	// measure, unless it is nil, adds the facts about load.
	measure func(*Facts)
}

type replicaKey struct {
	shard record.ShardID
	node  record.NodeID
}

// newCluster returns a settled cluster with a node for each letter of racks; see join.
func newCluster(t testing.TB, shards int, racks string) *cluster {
	c := &cluster{
		t: t, s: New(), shards: shards, silent: map[record.NodeID]time.Duration{}, bytes: map[record.ShardID]uint64{},
		other: map[record.NodeID]uint64{}, holds: map[replicaKey]bool{}, moves: map[Reason]int{},
	}
	c.apply(&Found{Node: 1, Key: []byte("1"), Authority: Authority{[]byte("c"), []byte("k")}, Info: rackInfo(rune(racks[0]))})
	for _, rack := range racks[1:] {
		c.join(rack, 0)
		c.settle()
	}
	clear(c.moves)
	return c
}

// rackInfo describes a node in the rack named by a letter, or in none for '-'.
func rackInfo(rack rune) Info {
	return Info{Peers: "a:1", Level: OldestLevel, Rack: strings.Trim(string(rack), "-")}
}

func (c *cluster) join(rack rune, replaces record.NodeID) record.NodeID {
	return c.apply(&Join{Vouched: true, Key: fmt.Append(nil, c.now().last+1), Replaces: replaces, Info: rackInfo(rack)}).Node
}

func (c *cluster) now() *Snapshot { return c.s.Snapshot() }

func (c *cluster) failf(format string, args ...any) {
	c.t.Helper()
	c.t.Fatalf("%s, after\n%s", fmt.Sprintf(format, args...), strings.Join(c.log[max(0, len(c.log)-60):], "\n"))
}

func (c *cluster) apply(cmd Command) Result {
	c.log = append(c.log, fmt.Sprintf("%T%+v", cmd, cmd))
	logged, err := DecodeCommand(cmd.AppendTo(nil))
	if err != nil {
		c.failf("%v", err)
	}
	r, err := c.s.Apply(1, logged)
	if err != nil {
		c.failf("%v", err)
	}
	return r
}

func (c *cluster) groups() (ids []record.ShardID) {
	for id := range max(c.shards+1, len(c.now().places)) {
		ids = append(ids, record.ShardID(id))
	}
	return ids
}

// led reports whether a majority of a group's last settled voters is alive.
func (c *cluster) led(p *Placement) bool {
	voters := p.settledVoters
	if voters == nil {
		voters = p.Voters
	}
	return 2*len(slices.DeleteFunc(slices.Clone(voters), c.isSilent)) > len(voters)
}

func (c *cluster) isSilent(n record.NodeID) bool { return c.silent[n] > 0 }

func (c *cluster) facts() Facts {
	f := Facts{
		Shards: c.groups(), Nodes: map[record.NodeID]NodeFacts{}, Groups: map[record.ShardID]GroupFacts{},
		RepairAfter: testRepairAfter.Milliseconds(), Balance: !c.manual,
		Holds: func(id record.ShardID, n record.NodeID) bool { return c.holds[replicaKey{id, n}] && !c.isSilent(n) },
	}
	used := maps.Clone(c.other)
	for _, id := range f.Shards {
		p := c.now().Placement(id)
		f.Groups[id] = GroupFacts{Leaderless: !c.led(p), Bytes: c.bytes[id]}
		for _, n := range slices.Concat(p.Voters, p.Learners, p.leaving) {
			used[n] += c.bytes[id]
		}
	}
	for _, n := range c.now().Nodes() {
		f.Nodes[n.ID] = NodeFacts{Silent: c.silent[n.ID].Milliseconds(), Used: used[n.ID], Total: testDisk}
	}
	if c.measure != nil {
		c.measure(&f)
	}
	return f
}

// work lets the groups for which due returns true copy their data and reach their placements. It
// reports whether anything has changed.
func (c *cluster) work(due func() bool) (changed bool) {
	for _, id := range c.now().Shards() {
		p := c.now().Placement(id)
		if !c.led(p) || !due() {
			continue
		}
		for _, n := range slices.Concat(p.Voters, p.Learners) {
			if key := (replicaKey{id, n}); !c.isSilent(n) && !c.holds[key] {
				c.holds[key], changed = true, true
			}
		}
		if p.Done() || !p.Initial && slices.ContainsFunc(without(p.Voters, p.settledVoters...), c.isSilent) {
			continue
		}
		for _, n := range p.leaving {
			delete(c.holds, replicaKey{id, n})
		}
		c.apply(&Placed{id, p.Revision})
		changed = true
	}
	return changed
}

// plan logs at most the given number of the planner's commands, and reports whether there were any.
func (c *cluster) plan(most int) bool {
	commands := c.now().Plan(c.facts()).Commands
	for _, cmd := range commands[:min(most, len(commands))] {
		if place, ok := cmd.(*Place); ok {
			c.checkPlace(place)
		}
		c.apply(cmd)
	}
	entering := map[record.NodeID]bool{}
	for _, id := range c.groups()[1:] {
		if p := c.now().Placement(id); p.Copying() && p.Move.Reason != ForReplace && c.led(p) {
			if entering[p.Move.To] && len(c.silent) == 0 && len(commands) > 0 && c.begins(commands, id) {
				c.failf("two moves enter node %d", p.Move.To)
			}
			entering[p.Move.To] = true
		}
	}
	return len(commands) > 0
}

func (c *cluster) begins(commands []Command, id record.ShardID) bool {
	return slices.ContainsFunc(commands, func(cmd Command) bool {
		place, ok := cmd.(*Place)
		return ok && place.Shard == id
	})
}

// checkPlace checks the rules that every plan must keep.
func (c *cluster) checkPlace(cmd *Place) {
	old := c.now().Placement(cmd.Shard)
	if cmd.Move != old.Move && cmd.Move.To != 0 {
		c.moves[cmd.Move.Reason]++
	}
	if slices.Equal(cmd.Voters, old.settledVoters) { // unchanged, or reverted
		return
	}
	added := without(cmd.Voters, old.Voters...)
	for _, n := range added {
		if !c.holds[replicaKey{cmd.Shard, n}] {
			c.failf("%+v: node %d has not caught up", cmd, n)
		}
	}
	if len(cmd.Voters) == len(old.Voters) && len(added) > 1 {
		c.failf("%+v changes several voters", cmd)
	}
	counted := slices.DeleteFunc(slices.Clone(old.Voters), func(n record.NodeID) bool {
		return c.now().Node(n).Retired || c.now().Node(n).Retiring && c.silent[n] >= testRepairAfter
	})
	if c.racks(cmd.Voters) < min(c.racks(counted), len(cmd.Voters)) && cmd.Move.Reason != ForReplace {
		c.failf("%+v spans fewer racks than %v", cmd, old.Voters)
	}
}

func (c *cluster) racks(nodes []record.NodeID) int {
	racks := map[string]bool{}
	for _, id := range nodes {
		if rack := c.now().Node(id).Rack; rack != "" {
			racks[rack] = true
		} else {
			racks[fmt.Sprint(id)] = true
		}
	}
	return len(racks)
}

// settle plans and works until neither changes anything.
func (c *cluster) settle() {
	for range 2000 {
		if planned := c.plan(maxShards); !c.work(func() bool { return true }) && !planned {
			return
		}
	}
	c.failf("the plans do not end")
}

// counts returns the sorted numbers of replicas and of preferred leaderships that the nodes have
// among the data shards that match.
func (c *cluster) counts(match func(*Placement) bool) (replicas, leads []int) {
	for _, n := range c.now().DataNodes() {
		voting, leading := 0, 0
		for _, id := range c.groups()[1:] {
			if p := c.now().Placement(id); match(p) && slices.Contains(p.Voters, n.ID) {
				voting++
				if p.Preferred(id) == n.ID {
					leading++
				}
			}
		}
		replicas, leads = append(replicas, voting), append(leads, leading)
	}
	slices.Sort(replicas)
	slices.Sort(leads)
	return replicas, leads
}

// String sums the cluster up.
func (c *cluster) String() string {
	var ids []record.NodeID
	for _, n := range c.now().Nodes() {
		ids = append(ids, n.ID)
	}
	racks, waiting := MaxVoters, map[string]bool{}
	for _, id := range c.groups() {
		racks = min(racks, c.racks(c.now().Placement(id).Voters))
	}
	for _, w := range c.now().Plan(c.facts()).Waiting {
		waiting[fmt.Sprintf("; %s of %d: %.24s", w.Reason, w.From, w.Blocked)] = true
	}
	replicas, _ := c.counts(func(*Placement) bool { return true })
	return fmt.Sprintf("nodes %v, replicas %v, %d metadata voters, %d racks, moves %v%s", ids, replicas, len(c.now().Placement(0).Voters),
		racks, slices.Sorted(maps.Keys(c.moves)), strings.Join(slices.Sorted(maps.Keys(waiting)), ""))
}
