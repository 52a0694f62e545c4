package replica

import (
	"errors"
	"testing"
	"time"
)

func proposeNewKind(n *node) *command {
	p := newCommand(n.c.nextID(), 0, 8)
	p.newKind = true
	n.group().Propose(p)
	return p
}

func TestProposalsAndTicksWaitForTheUpgrade(t *testing.T) {
	for _, size := range []int{1, 3} {
		c := newCluster(t, 1, size, func(c *cluster) { c.awaitsUpgrade = true })
		n := c.leader()
		first, second := proposeNewKind(n), proposeNewKind(n)
		n.machine().due = 1
		c.write(1) // it passes them
		applied := n.group().Applied()
		n.machine().due = 1
		n.host.ReviewTime()
		c.run(time.Minute)
		if first.settled+second.settled > 0 || n.group().Applied() != applied {
			t.Fatalf("%d nodes: %d entries were logged before the upgrade", size, n.group().Applied()-applied)
		}
		n.machine().due = 0
		n.host.Upgraded()
		third := proposeNewKind(n)
		c.must([]*command{first, second, third})
		if first.offset >= second.offset || second.offset >= third.offset {
			t.Errorf("%d nodes: the offsets are %d, %d and %d", size, first.offset, second.offset, third.offset)
		}
	}
}

func TestPostponedProposalsFailWithTheLeadership(t *testing.T) {
	c := newCluster(t, 1, 3, func(c *cluster) { c.awaitsUpgrade = true })
	n := c.leader()
	p := proposeNewKind(n)
	c.isolate(n)
	c.until("the proposal is answered", func() bool { return p.settled > 0 })
	if !errors.Is(p.err, ErrNotLeader) {
		t.Errorf("the proposal ends with %v", p.err)
	}
}
