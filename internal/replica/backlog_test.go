package replica

import (
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

// slowDisk returns a leader whose store flushes 256 KiB at a time, and only when the test says so.
func slowDisk(t *testing.T, members int, groups ...record.ShardID) (*cluster, *node) {
	t.Helper()
	c := newCluster(t, 5, members, func(c *cluster) { c.groups = groups })
	l := c.leader()
	c.settle()
	l.mem().step, l.slow = 256<<10, true
	return c, l
}

// flushOne completes the oldest write.
func (n *node) flushOne() {
	rest := slices.Clone(n.mem().queue[1:])
	n.mem().queue = n.mem().queue[:1]
	n.mem().Flush()
	n.mem().queue = rest
	n.c.settle()
}

// inLane proposes commands of one lane, and notes their ids when they are answered.
func (n *node) inLane(g record.ShardID, lane uint64, count, size int, answered *[]uint64) (ps []*command) {
	for range count {
		p := newCommand(n.c.nextID(), 0, size)
		p.lane, p.done = lane, func(p *command) { *answered = append(*answered, p.id) }
		n.host.Group(g).Propose(p)
		ps = append(ps, p)
	}
	return ps
}

func TestASmallProposalOvertakesABacklog(t *testing.T) {
	for _, members := range []int{1, 3} {
		c, l := slowDisk(t, members, 1)
		var order []uint64
		bulk := l.inLane(1, 7, 20, 200_000, &order)
		c.settle()
		sameLane := l.inLane(1, 7, 1, 100, &order)
		small := slices.Concat(l.inLane(1, 8, 1, 100, &order), l.inLane(1, 0, 1, 100, &order))
		c.settle()
		l.slow = false
		c.must(slices.Concat(bulk, sameLane, small))
		if at := slices.Index(order, small[1].id); at > 3 || order[at-1] != small[0].id {
			t.Errorf("%d members: the small proposals waited for more than two large ones: %v", members, order)
		}
		if lane := slices.DeleteFunc(order, func(id uint64) bool { return id > sameLane[0].id }); !slices.IsSorted(lane) {
			t.Errorf("%d members: the lane lost its order: %v", members, lane)
		}
	}
}

func TestOnlyLanesAreOvertaken(t *testing.T) {
	c, l := slowDisk(t, 1, 1)
	var order []uint64
	all := slices.Concat(l.inLane(1, 0, 10, 200_000, &order), l.inLane(1, 8, 1, 100, &order), l.inLane(1, 7, 10, 200_000, &order))
	caughtUp := -1
	l.group().CatchUp(func() { caughtUp = len(order) })
	all = append(all, l.inLane(1, 9, 3, 100, &order)...)
	c.settle()
	l.slow = false
	c.must(all)
	if !slices.IsSorted(order) || caughtUp < 21 {
		t.Errorf("answered in the order %v, and caught up after %d", order, caughtUp)
	}
}

func TestGroupsTakeTurnsAtTheDisk(t *testing.T) {
	c, l := slowDisk(t, 1, 1, 2, 3)
	var order []uint64
	first := l.inLane(1, 0, 30, 250_000, &order)
	c.settle()
	later := slices.Concat(l.inLane(2, 0, 3, 250_000, &order), l.inLane(3, 0, 3, 250_000, &order))
	for c.settle(); !settled(later); l.flushOne() {
		if n := len(l.mem().queue); n != 2 {
			t.Fatalf("the disk has %d writes to do after %v", n, order)
		}
	}
	if len(order) > 12 {
		t.Errorf("two groups waited for the backlog of another: %v", order)
	}
	l.slow = false
	c.must(first)
}

// A group that stops leading while it waits must pass its turn on.
func TestAnUnusedTurnIsPassedOn(t *testing.T) {
	c, l := slowDisk(t, 1, 1, 2, 3)
	var order []uint64
	first := l.inLane(1, 0, 2, 250_000, &order)
	c.settle()
	stopped := l.inLane(2, 0, 1, 250_000, &order)
	last := l.inLane(3, 0, 1, 250_000, &order)
	c.settle()
	l.host.Group(2).stop()
	l.slow = false
	c.must(append(first, last...))
	if stopped[0].err == nil {
		t.Error("a stopped group has applied a proposal")
	}
}
