package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/polylog-mq/polylog/test/harness"
)

// fewShards makes a cluster cheaper to run.
var fewShards = []string{"--data-shards", "2"}

// streamClient connects to a node's Redis listener.
func streamClient(t *testing.T, s *harness.Server) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: s.Address("redis"), ReadTimeout: patience})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// addEntries appends n entries with a value to the stream, one log entry each. Their ids make a
// retry harmless.
func addEntries(t *testing.T, s *harness.Server, value string, n int) {
	t.Helper()
	c, first := streamClient(t, s), len(entryValues(t, s))+1
	for id := first; id < first+n; id++ {
		eventually(t, "an entry is added", func() bool {
			err := c.XAdd(t.Context(), &redis.XAddArgs{Stream: "stream", ID: fmt.Sprint(id), Values: []string{"v", value}}).Err()
			return err == nil || strings.Contains(err.Error(), "equal or smaller")
		})
	}
}

// entryValues returns the values in the stream, as a node serves them.
func entryValues(t *testing.T, s *harness.Server) (values []string) {
	t.Helper()
	c := streamClient(t, s)
	eventually(t, "the stream is read", func() bool {
		entries, err := c.XRange(t.Context(), "stream", "-", "+").Result()
		for _, e := range entries {
			values = append(values, fmt.Sprint(e.Values["v"]))
		}
		return err == nil
	})
	return values
}

func wantEntries(t *testing.T, s *harness.Server, want ...[]string) {
	t.Helper()
	if got := entryValues(t, s); !slices.Equal(got, slices.Concat(want...)) {
		t.Fatalf("the stream holds %v, want %v", got, want)
	}
}

func repeated(value string, n int) []string { return slices.Repeat([]string{value}, n) }

// snapshotVolume copies the folder of a running node, and returns a function that kills the node
// and puts the copy back.
func snapshotVolume(t *testing.T, s *harness.Server) (restore func()) {
	t.Helper()
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	s.Freeze()
	check(t, os.CopyFS(snapshot, os.DirFS(s.Data())))
	s.Thaw()
	return func() {
		s.Kill()
		check(t, errors.Join(os.RemoveAll(s.Data()), os.Rename(snapshot, s.Data())))
	}
}

// restartTogether starts nodes that need each other to become ready.
func restartTogether(t *testing.T, servers ...*harness.Server) {
	t.Helper()
	errs := make([]error, len(servers))
	var all sync.WaitGroup
	for i, s := range servers {
		all.Go(func() { errs[i] = s.TryRestart() })
	}
	all.Wait()
	check(t, errors.Join(errs...))
}

// recoverFrom makes a stopped node the only one of its cluster, and starts it.
func recoverFrom(t *testing.T, s *harness.Server) {
	t.Helper()
	if out, errs, code := s.CLI("", "cluster", "recover", "--data-dir", s.Data(), "--lose-the-others"); code != 0 {
		t.Fatalf("recover: %s%s", out, errs)
	}
	s.Restart()
}

const divergedReason = "differs from that of the majority"

// TestSnapshotsOfDifferentMoments: two nodes restart from older snapshots than the third, which
// must not serve the data that only it has.
func TestSnapshotsOfDifferentMoments(t *testing.T) {
	t.Parallel()
	servers := three(t, fewShards...)
	addEntries(t, servers[1], "both", 3)
	restore1, restore2 := snapshotVolume(t, servers[1]), snapshotVolume(t, servers[2])
	addEntries(t, servers[1], "lost", 10)
	wantEntries(t, servers[3], repeated("both", 3), repeated("lost", 10))
	servers[3].Kill()
	servers[2].Kill()
	restore1()
	restore2()
	restartTogether(t, servers[1], servers[2])
	addEntries(t, servers[1], "new", 2)

	err := servers[3].TryRestart()
	if err == nil {
		t.Fatalf("node 3 serves %v, node 1 %v", entryValues(t, servers[3]), entryValues(t, servers[1]))
	}
	if !strings.Contains(err.Error(), divergedReason) || !strings.Contains(err.Error(), "--cluster-replace") {
		t.Errorf("node 3 does not say why it stops and what to do: %v", err)
	}
	const advice = "--cluster-replace 3"
	for _, s := range []*harness.Server{servers[1], servers[2]} {
		until(t, s, "aware of the diverged node", func(s *status) bool { return s.Health == "degraded" && strings.Contains(s.Why, advice) })
		if out, _, code := s.CLI("", "health"); code == 0 || !strings.Contains(out, advice) {
			t.Errorf("health ends with %d and says %s", code, out)
		}
		eventually(t, "the log says what to do", func() bool { return strings.Contains(s.Log(), advice) })
	}
	servers[1].Kill()
	servers[2].Kill()
	restartTogether(t, servers[1], servers[2])
	if out, _, _ := servers[1].CLI("", "cluster", "status"); !strings.Contains(out, " diverged ") {
		t.Errorf("no node is shown as diverged after a restart:\n%s", out)
	}
	const metric = "polylog_cluster_diverged_nodes"
	if got := storeMetric(t, servers[2], metric); got != 1 {
		t.Errorf("%s is %v", metric, got)
	}
	refusedWith(t, servers[3], divergedReason)

	fourth := join(t, invite(t, servers[1]), "--cluster-replace", "3")
	until(t, fourth, "healthy with another node", healthy)
	wantEntries(t, fourth, repeated("both", 3), repeated("new", 2))
	eventually(t, "the diverged node is forgotten", func() bool { return storeMetric(t, servers[2], metric) == 0 })
}

// TestRestoreBehindAFrozenNode: a node restarts from an old copy of its data while the only
// node that could detect this is frozen. The restored node and a node that had been down then
// form a majority.
func TestRestoreBehindAFrozenNode(t *testing.T) {
	t.Parallel()
	servers := three(t, fewShards...)
	frozen := servers[1]
	addEntries(t, frozen, "both", 3)
	servers[2].Kill()
	restore := snapshotVolume(t, servers[3])
	addEntries(t, frozen, "first", 10)
	frozen.Freeze()
	restore()
	restartTogether(t, servers[2], servers[3])
	addEntries(t, servers[2], "second", 2)
	frozen.Thaw()

	// Node 1 now refuses node 3. The other two nodes may or may not have outvoted node 1 before
	// that, so accept both outcomes.
	eventually(t, "node 1 stops, or says that it differs", func() bool {
		if frozen.Exited() {
			return strings.Contains(frozen.Log(), divergedReason)
		}
		out, _, _ := frozen.CLI("", "cluster", "status")
		return strings.Contains(out, "hold different data") && strings.Contains(out, "cluster recover")
	})
	for _, s := range servers {
		s.Kill()
	}
	recoverFrom(t, frozen)
	wantEntries(t, frozen, repeated("both", 3), repeated("first", 10))
}

// TestRestoreFromOneSnapshot follows the guide: one snapshot is recovered, and the other nodes
// start empty with their usual settings.
func TestRestoreFromOneSnapshot(t *testing.T) {
	t.Parallel()
	servers := newFleet(t).startAll()
	addEntries(t, servers[0], "kept", 3)
	wantEntries(t, servers[1], repeated("kept", 3))
	restore := snapshotVolume(t, servers[1])
	addEntries(t, servers[0], "lost", 2)
	for _, s := range servers {
		s.Kill()
	}

	restore()
	recoverFrom(t, servers[1])
	for _, s := range []*harness.Server{servers[0], servers[2]} {
		check(t, os.RemoveAll(s.Data()))
		s.Restart()
	}
	until(t, servers[1], "healthy", healthy)
	addEntries(t, servers[2], "new", 1)
	for _, s := range servers {
		wantEntries(t, s, repeated("kept", 3), repeated("new", 1))
	}
}

// TestRecoveringTwoFolders: "cluster recover" refuses to run while another node is up. If two
// folders are recovered while no node is up, the two resulting clusters report each other until
// one is stopped.
func TestRecoveringTwoFolders(t *testing.T) {
	t.Parallel()
	servers := three(t, fewShards...)
	recoverFolder := func(s *harness.Server) (errs string, code int) {
		_, errs, code = s.CLI("", "cluster", "recover", "--data-dir", s.Data(), "--lose-the-others")
		return errs, code
	}
	servers[1].Kill()
	servers[2].Kill()
	if errs, code := recoverFolder(servers[1]); code == 0 || !strings.Contains(errs, "still run (node 3 at ") {
		t.Fatalf("recover ends with %d while node 3 runs: %s", code, errs)
	}
	servers[3].Kill()
	if errs, code := recoverFolder(servers[2]); code != 0 {
		t.Fatal(errs)
	}
	recoverFrom(t, servers[1])
	newcomer := join(t, invite(t, servers[1]), fewShards...)
	servers[2].Restart()

	for s, other := range map[*harness.Server]string{servers[1]: "(node 2 at ", newcomer: "(node 2 at ", servers[2]: "(node 1 at "} {
		until(t, s, "aware of the split", func(s *status) bool { return s.Health == "degraded" && strings.Contains(s.Why, other) })
		if out, _, code := s.CLI("", "health"); code == 0 || !strings.Contains(out, "choose the one to keep") {
			t.Errorf("health ends with %d and says %s", code, out)
		}
		eventually(t, "the log reports the split", func() bool { return strings.Contains(s.Log(), other) })
	}
	refusedWith(t, servers[3], "recovered without this node")
	servers[2].Kill()
	until(t, servers[1], "a node with a copy", func(s *status) bool { return s.Health == "copying" })
}
