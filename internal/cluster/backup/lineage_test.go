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
