package replica

import (
	"testing"
	"time"
)

// wantContinuity asks each of the given nodes about a point.
func (c *cluster) wantContinuity(when string, p Point, want Continuity, nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		if got := n.group().Continues(p); got != want {
			c.t.Errorf("%s: a member judges %+v as %d, not %d; its history is %v", when, p, got, want, n.group().history)
		}
	}
}

func TestPointSurvivesElectionsAndRestarts(t *testing.T) {
	c := newCluster(t, 1, 3)
	c.write(3)
	p := c.leader().group().Point()
	for _, id := range c.order {
		c.changeLeader()
		c.write(2)
		c.nodes[id].crash()
		c.run(time.Second)
		c.nodes[id].start()
		c.write(1)
		c.converge()
		c.wantContinuity("after a restart", p, Continued, c.nodes[1], c.nodes[2], c.nodes[3])
	}
}

func TestPointOfALostBranch(t *testing.T) {
	c := newCluster(t, 1, 3)
	var before, lost Point
	c.fork(func() {
		before = c.leader().group().Point()
		c.changeLeader()
		c.write(3)
		lost = c.leader().group().Point()
	})
	c.write(10)
	if at := c.leader().group().Point(); at.Index <= lost.Index {
		t.Fatalf("the log ends at %+v, and has not regained %+v", at, lost)
	}
	c.wantContinuity("after the restore", lost, Forked, c.leader())
	c.wantContinuity("after the restore", before, Continued, c.leader())
}

// A node that continues from a snapshot of its memory stays in its term, and regains the lost indexes with later entries.
func TestPointLostWithinATerm(t *testing.T) {
	c := newCluster(t, 1, 3)
	c.write(3)
	kept := c.leader().group().Point()
	lost := kept
	lost.Index, lost.Time = kept.Index+2, kept.Time+1000
	c.run(2 * time.Second)
	c.write(10)
	c.wantContinuity("after the rollback", lost, Forked, c.leader())
	c.wantContinuity("after the rollback", kept, Continued, c.leader())

	slower := kept // the clock has gone back too, and the log grows faster than it did
	slower.Index, slower.Time = kept.Index+2, c.leader().group().Point().Time+3000
	for range 3 {
		c.run(2 * time.Second)
		c.write(1)
	}
	c.wantContinuity("with a clock that has gone back", slower, Forked, c.leader())
}

func TestHistoryContinues(t *testing.T) {
	seen := history{{}, {1, 1, 0}, {2, 1, 100}, {5, 2, 0}, {6, 2, 200}}
	p := seen.point(8, 250)
	for name, c := range map[string]struct {
		h    history
		want Continuity
	}{
		"later terms":                 {append(seen[:5:5], mark{9, 3, 0}, mark{10, 3, 300}), Continued},
		"begun within the term":       {history{{7, 2, 0}, {8, 2, 250}}, Continued},
		"begun at the point":          {history{{8, 2, 0}}, Continued},
		"begun after the point":       {history{{9, 2, 0}}, Forgotten},
		"another term":                {append(seen[:5:5], mark{8, 3, 0}), Forked},
		"the same term again":         {append(seen[:4:4], mark{6, 2, 900}), Forked},
		"with a clock that was reset": {append(seen[:4:4], mark{6, 2, 150}), Forked},
		"only Raft's own entries":     {append(seen[:4:4], mark{9, 2, 900}), Forked},
		"begun within the other term": {history{{5, 2, 0}, {6, 2, 900}}, Forked},
	} {
		if got := c.h.continues(p); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
	if partial := (history{{7, 2, 0}, {8, 2, 250}}).point(8, 250); seen.continues(partial) != Continued {
		t.Error("a point from a member with a shorter history is not continued")
	}
}
