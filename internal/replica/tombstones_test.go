package replica

import (
	"math"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestTombstonesAreKeptForAMemberThatIsBehind(t *testing.T) {
	c := newCluster(t, 31, 1)
	l := c.leader()
	kept := func(n *node) record.LogTime { return n.mem().keepFrom[c.groups[0]] }
	ticket := uint64(0)
	write := func() record.LogTime {
		ticket++
		c.must(l.propose(ticket, 1, 10))
		at := l.group().last.stamp
		c.run(5 * time.Second)
		return at
	}
	write()
	if kept(l) != math.MaxInt64 {
		t.Fatalf("a member without others keeps tombstones from %d on", kept(l))
	}
	c.addNode(2)
	c.addNode(3)
	c.place(c.of(c.order))
	follower, absent := c.nodes[2], c.nodes[3]
	had := write()
	absent.crash()
	write()
	write()
	follower.crash()
	follower.start()
	if kept(follower) != 0 {
		t.Fatalf("after a start tombstones are kept from %d on", kept(follower))
	}
	last := write()
	if kept(l) != had || kept(follower) != had {
		t.Fatalf("tombstones are kept from %d and %d on; the absent member is at %d", kept(l), kept(follower), had)
	}
	absent.start()
	c.converge()
	c.run(5 * time.Second)
	for id, n := range c.nodes {
		if kept(n) != last {
			t.Errorf("node %d keeps tombstones from %d on; all are at %d", id, kept(n), last)
		}
	}
}
