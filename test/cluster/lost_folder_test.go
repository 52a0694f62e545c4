package cluster

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// loseFolder kills node i of a fleet, and starts it with an empty folder. It returns the address of its HTTP port, and a
// function that waits until it is ready.
func (f *fleet) loseFolder(i int, s *harness.Server) (http string, ready func() *harness.Server) {
	s.Kill()
	f.dirs[i], http = f.t.TempDir(), harness.Reserve(f.t)
	return http, f.start(i, "--http-listen", http)
}

// awaitWaiting waits until the starting node at an address says why it is not admitted.
func awaitWaiting(t *testing.T, client *harness.Server, http, reason string) {
	t.Helper()
	eventually(t, "the empty node says: "+reason, func() bool {
		out, _, _ := client.CLI("", "cluster", "status", "--http", "http://"+http)
		return strings.Contains(out, "cluster: starting") && strings.Contains(out, reason)
	})
}

func wantFirstThreeNodes(t *testing.T, s *harness.Server) {
	t.Helper()
	if nodes := statusOf(t, s).Nodes; len(nodes) != 3 || nodes[2].ID != 3 {
		t.Fatalf("the members have changed: %+v", nodes)
	}
}

func TestANodeOfThreeReplacesItsFormerSelf(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	servers := f.startAll()
	addEntries(t, servers[0], "before", 2)
	_, ready := f.loseFolder(1, servers[1])
	servers[1] = ready()
	until(t, servers[0], "healthy with node 4", rebuiltAs(4))
	servers[0].Kill()
	wantEntries(t, servers[1], repeated("before", 2))
}

// TestTwoLostFolders: the empty nodes neither found a cluster nor retire data. One of the folders turns up again.
func TestTwoLostFolders(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	servers := f.startAll()
	addEntries(t, servers[0], "before", 2)
	survivor, foundAgain := servers[2], servers[1]
	servers[0].Kill()
	foundAgain.Kill()
	http, ready := f.loseFolder(0, servers[0])
	awaitWaiting(t, survivor, http, "the cluster may need the data of node")

	empty, stop := f.startUnready(1, t.TempDir())
	awaitWaiting(t, survivor, empty, "the cluster may need the data of node")
	awaitWaiting(t, survivor, http, "the cluster may need the data of node")
	wantFirstThreeNodes(t, survivor)
	stop()

	foundAgain.Restart()
	replacement := ready()
	until(t, survivor, "healthy with node 4", rebuiltAs(4))
	wantEntries(t, replacement, repeated("before", 2))
}

// startUnready starts node i with a data folder, for a test that ends it before it is ready.
func (f *fleet) startUnready(i int, data string) (http string, stop func()) {
	http = harness.Reserve(f.t)
	cmd := exec.CommandContext(f.t.Context(), harness.Binary(f.t), "serve", "--data-dir", data, "--http-listen", http,
		"--kafka-listen=", "--amqp-listen=", "--aws-listen=", "--redis-listen=", "--registry-listen=", "--sql-listen=",
		"--cluster-seeds", strings.Join(f.seeds, ","), "--cluster-secret-file", f.secret, "--cluster-listen", f.seeds[i])
	check(f.t, cmd.Start())
	return http, func() {
		check(f.t, cmd.Process.Kill())
		_ = cmd.Wait() // it was killed
	}
}

// TestALostFolderBesideADamagedOne: neither node is replaced while the cluster may need its data.
func TestALostFolderBesideADamagedOne(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	servers := f.startAll()
	survivor, damaged := servers[2], servers[1]
	damaged.Stop()
	hideCheckpoint(t, damaged)
	servers[0].Kill()
	http, stopEmpty := f.startUnready(0, t.TempDir())
	defer stopEmpty()
	rebuilding, stop := f.startUnready(1, damaged.Data())
	awaitWaiting(t, survivor, rebuilding, "the cluster may need the data of node")
	awaitWaiting(t, survivor, http, "the cluster may need the data of node")
	stop()
	if len(setAside(t, damaged)) > 0 {
		t.Fatal("the damaged node was rebuilt")
	}
	wantFirstThreeNodes(t, survivor)
}
