package upgrade

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// TestClustersOfEarlierReleases opens the folders of three nodes, one of which lags. The
// lagging node then leads all shards, and must serve the release's expected contents, both
// before and after the upgrade is finalized. The folders contain fixed ports, so the cases run
// sequentially.
func TestClustersOfEarlierReleases(t *testing.T) { //nolint:tparallel // the cases share ports
	t.Parallel()
	archives, err := filepath.Glob("testdata/*/" + clusterArchive)
	if err != nil || len(archives) == 0 {
		t.Fatal("there are no folders:", err)
	}
	for _, path := range archives {
		release := filepath.Dir(path)
		t.Run(filepath.Base(release), func(t *testing.T) {
			n, follower := openCluster(t, path, time.Second)
			compare(t, filepath.Join(release, "contents.json"), withoutTransient(n.contents()), false)
			n.continueWork(release)
			n.wantPreviousLevel()
			wantLevel(t, follower, previousLevel)
		})
		t.Run(filepath.Base(release)+"/later", func(t *testing.T) {
			n, _ := openCluster(t, path, latest)
			n.until("POST", "/v1/cluster/finish-upgrade")
			compare(t, filepath.Join(release, "later.json"), n.afterwards(), false)
			n.continueWork(release)
			wantLevel(t, n.s, member.HighestLevel)
		})
		if !hasLevel4(release) {
			t.Run(filepath.Base(release)+"/lost node", func(t *testing.T) { replaceLostNode(t, path) })
		}
	}
}

// withoutTransient removes transient definitions, which outlast a restart only in a cluster.
func withoutTransient(contents object) object {
	definitions := contents["definitions"].(map[string][]any)
	for kind, list := range definitions {
		definitions[kind] = slices.DeleteFunc(list, func(x any) bool { return strings.Contains(fmt.Sprint(x), "transient") })
	}
	return contents
}

const clusterArchive = "cluster.tar.zst"

// openCluster starts three nodes, and returns node 3 once it leads all shards, and node 1.
func openCluster(t *testing.T, path string, after time.Duration) (leader *node, follower *server.Server) {
	t.Helper()
	f := unpacked(t, path, after)
	servers := make([]*server.Server, 3)
	var all sync.WaitGroup
	for i := range servers {
		all.Go(func() { servers[i] = f.start(filepath.Join(f.dir, fmt.Sprint("node", i+1))) })
	}
	all.Wait()
	t.Cleanup(func() { stopAll(servers) })
	return f.lead(servers[2]), servers[0]
}

// stopAll stops the servers that have started. It does so concurrently, or each would wait until it is safe to stop.
func stopAll(servers []*server.Server) {
	var all sync.WaitGroup
	for _, s := range servers {
		if s != nil {
			all.Go(s.Stop)
		}
	}
	all.Wait()
}

// lead connects to a server, and lets it take over all shards from nodes 1 and 2.
func (f *folder) lead(s *server.Server) *node {
	f.t.Helper()
	n := f.client(s)
	n.until("POST", "/v1/cluster/nodes/1/drain")
	n.until("POST", "/v1/cluster/nodes/2/drain")
	if err := s.Members().CatchUp(f.t.Context()); err != nil { // a new leader must catch up before listing
		f.t.Fatal(err)
	}
	return n
}

// until repeats a request until it succeeds.
func (n *node) until(method, path string) {
	n.t.Helper()
	for began := time.Now(); ; <-time.After(50 * time.Millisecond) {
		status := n.call("guest:guest", method, path, nil, nil)
		if status < http.StatusMultipleChoices {
			return
		}
		if time.Since(began) > time.Minute {
			n.t.Fatalf("%s %s: still %d after a minute", method, path, status)
		}
	}
}
