package brokertest

import (
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// spread is a cluster of four nodes for data. It moves shards as package membership does. Node 1 is
// at first the only voter of the metadata group.
type spread struct {
	t     *testing.T
	nodes map[record.NodeID]*Node
	// meanwhile, if not nil, is called whenever time has passed.
	meanwhile func()
	starts    uint64
}

// newSpread returns a cluster whose data shards are all still on node 1 alone.
func newSpread(t *testing.T) *spread {
	t.Helper()
	c := &spread{t: t, nodes: map[record.NodeID]*Node{1: Start(t, Options{})}, starts: 1}
	for range 3 {
		n := c.nodes[1].addNode(false)
		c.nodes[n.NodeID()] = n
	}
	return c
}

func (c *spread) until(failure string, holds func() bool) {
	c.t.Helper()
	c.nodes[1].advanceUntil(failure, func() bool {
		if c.meanwhile != nil {
			c.meanwhile()
		}
		return holds()
	})
}

// await runs an operation to its end.
func (c *spread) await(operation func(done func(error))) (err error) {
	c.t.Helper()
	answered := false
	operation(func(e error) { answered, err = true, e })
	c.until("an operation is not answered", func() bool { return answered })
	return err
}

func (c *spread) must(operation func(done func(error))) {
	c.t.Helper()
	if err := c.await(operation); err != nil {
		c.t.Fatal(err)
	}
}

func (c *spread) placement(id record.ShardID) *member.Placement {
	return c.nodes[1].Metadata.Members().Placement(id)
}

// leader waits for a shard's leader.
func (c *spread) leader(id record.ShardID) (leader *Node) {
	c.t.Helper()
	c.until("the shard has no leader", func() bool {
		for _, n := range c.nodes {
			if g := n.Host.Group(id); !n.halted && g != nil && g.IsLeader() {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

func (c *spread) lead(id record.ShardID, to record.NodeID) {
	c.t.Helper()
	c.until("the leadership does not move", func() bool {
		from := c.leader(id)
		return from.NodeID() == to || c.await(func(done func(error)) { from.HandOver(id, to, done) }) == nil && c.leader(id).NodeID() == to
	})
}

// place logs a placement, creates the new replicas, and carries the placement out.
func (c *spread) place(id record.ShardID, voters []record.NodeID, learners ...record.NodeID) {
	c.t.Helper()
	c.nodes[1].changeMembers(&member.Place{Shard: id, After: c.placement(id).Revision, Voters: voters, Learners: learners})
	p := c.placement(id)
	ids := func(nodes []record.NodeID) (ids []replica.MemberID) {
		for _, n := range nodes {
			if id != record.MetadataShard { // every node has a replica of that group
				c.must(func(done func(error)) { c.nodes[n].AddReplica(id, p.Added(n), nil, done) })
			}
			ids = append(ids, replica.MemberOf(n, p.Added(n)))
		}
		return ids
	}
	want, settled := replica.Place{Voters: ids(voters), Learners: ids(learners)}, false
	c.until("the placement is not reached", func() bool {
		_ = c.await(func(done func(error)) { // a refused step is repeated
			c.leader(id).Host.Group(id).Place(want, func(reached bool, err error) {
				settled = reached
				done(err)
			})
		})
		return settled
	})
	c.nodes[1].changeMembers(&member.Placed{Shard: id, Revision: p.Revision})
}

// move replaces one voter of a shard, and drops its replica.
func (c *spread) move(id record.ShardID, from, to record.NodeID) {
	c.t.Helper()
	voters := slices.Clone(c.placement(id).Voters)
	c.place(id, slices.Clone(voters), to)
	if !c.nodes[to].Remote(id) {
		c.t.Fatalf("shard %d is local at its learner", id)
	}
	voters[slices.Index(voters, from)] = to
	slices.Sort(voters)
	c.place(id, voters)
	c.must(func(done func(error)) { c.nodes[from].DropReplica(id, c.placement(id).Settled, done) })
	c.until("the shard does not become local", func() bool { return !c.nodes[to].Remote(id) })
	if !c.nodes[from].Remote(id) || c.nodes[from].Host.Group(id) != nil {
		c.t.Fatalf("node %d still has shard %d", from, id)
	}
}

// crash cuts the power of a node other than the founder, and starts it again.
func (c *spread) crash(id record.NodeID) *Node {
	c.t.Helper()
	n := c.nodes[id].Crash(true)
	c.starts++
	c.nodes[id] = n
	n.link(c.starts)
	n.awaitReady()
	n.Advance(3 * time.Second) // long enough for the sweep of orphans
	return n
}
