package backup

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

func TestOnlyAnUnrelatedClusterFindsForeignBackups(t *testing.T) {
	w := newWorld(t)
	want := func(n *node, foreign bool) {
		t.Helper()
		n.cut()
		if found, err := n.backup.lookForForeign(t.Context()); err != nil || found != foreign {
			t.Errorf("found %q: %v", n.backup.Status().Foreign, err)
		}
	}
	original := w.start(crashfs.New())
	want(original, false)
	want(w.restore(RestoreOptions{}), false)
	want(original, false)
	want(w.start(crashfs.New()), true)
}

// Timeline 2 has taken 1 over, then 3 has, and 2 has kept running. 4 is a resumed copy of 1, and 5 one of 9.
func TestTheOrderOfTakeOversOutweighsTheTime(t *testing.T) {
	l := lineage{ancestors: map[uint64]map[uint64]uint64{2: {1: 1}, 3: {1: 2}, 4: {1: 0}, 5: {9: 0}}}
	for _, c := range []struct {
		other, id   uint64
		later, want bool
	}{{3, 2, false, true}, {2, 3, true, false}, {1, 3, true, false}, {4, 3, true, true}, {4, 3, false, false}, {5, 3, true, false}} {
		if got := l.supersedes(c.other, c.id, c.later); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
