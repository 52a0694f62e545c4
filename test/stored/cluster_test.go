package stored

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestWriteCluster writes the folders of three nodes. Node 3 is stopped half way, so it has
// to catch up when they are opened; the others are killed.
func TestWriteCluster(t *testing.T) {
	t.Parallel()
	// The folders remember these addresses, so the test that opens them needs the same ports.
	peer := func(id int) string { return fmt.Sprint("127.0.0.1:", 15730+id) }
	if *write == "" {
		peer = func(int) string { return harness.Reserve(t) }
	}
	w := begin(t, "--cluster-listen", peer(1))
	nodes := []*harness.Server{w.server}
	for id := 2; id <= 3; id++ {
		token, errs, code := w.server.CLI("", "cluster", "invite")
		if code != 0 {
			t.Fatal(errs)
		}
		nodes = append(nodes, harness.Start(t, "--cluster-join", strings.TrimSpace(token), "--cluster-listen", peer(id)))
	}
	succeeds := func(args ...string) func() bool {
		return func() bool {
			_, _, code := w.server.CLI("", args...)
			return code == 0
		}
	}
	w.until("three voters", succeeds("cluster", "safe-to-stop", "1"))
	for id := 2; id <= 3; id++ { // node 1 leads, as a single node does
		w.until("a drained node", succeeds("cluster", "drain", strconv.Itoa(id)))
	}
	w.fill("old")
	w.checkpoint()
	nodes[2].Stop()
	w.settleMore("old")
	w.fill("new")
	nodes[1].Kill()
	nodes[0].Kill()

	all := t.TempDir()
	for i, n := range nodes {
		w.must(os.Rename(n.Data(), filepath.Join(all, fmt.Sprint("node", i+1))))
	}
	w.pack(all, "cluster")
}
