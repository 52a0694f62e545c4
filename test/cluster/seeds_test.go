package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

// fleet starts three nodes that find each other by seeds.
type fleet struct {
	t           *testing.T
	secret      string
	seeds, dirs []string
}

func newFleet(t *testing.T) *fleet {
	t.Helper()
	f := &fleet{t: t, secret: filepath.Join(t.TempDir(), "secret")}
	check(t, os.WriteFile(f.secret, []byte("a secret that nobody guesses\n"), 0o600))
	for range 3 {
		f.seeds, f.dirs = append(f.seeds, harness.Reserve(t)), append(f.dirs, t.TempDir())
	}
	return f
}

// start starts node i, and returns a function that waits until it is ready.
func (f *fleet) start(i int, flags ...string) (ready func() *harness.Server) {
	flags = slices.Concat(flags, fewShards, []string{
		"--cluster-seeds", strings.Join(f.seeds, ","), "--cluster-secret-file", f.secret, "--cluster-listen", f.seeds[i],
	})
	started := make(chan *harness.Server, 1)
	go func() {
		defer close(started)
		started <- harness.StartIn(f.t, f.dirs[i], flags...)
	}()
	return func() *harness.Server {
		select {
		case s := <-started:
			if s != nil {
				return s
			}
		case <-time.After(patience):
		}
		f.t.Fatalf("the node at %s does not start", f.seeds[i])
		return nil
	}
}

// startAll starts all nodes, and waits until their cluster is healthy.
func (f *fleet) startAll() (servers []*harness.Server) {
	for _, ready := range []func() *harness.Server{f.start(0), f.start(1), f.start(2)} {
		servers = append(servers, ready())
	}
	until(f.t, servers[0], "healthy", healthy)
	return servers
}

// wantNoWarnings checks the logs of nodes that have started together.
func wantNoWarnings(t *testing.T, servers []*harness.Server) {
	t.Helper()
	for _, s := range servers {
		for line := range strings.Lines(s.Log()) {
			if strings.Contains(line, "WARN") || strings.Contains(line, "ERROR") {
				t.Errorf("a healthy start logs: %s", line)
			}
		}
	}
}

// TestSwappedAddresses: two nodes start with each other's addresses, for nodes and for clients.
func TestSwappedAddresses(t *testing.T) {
	t.Parallel()
	f, kafka := newFleet(t), []string{harness.Reserve(t), harness.Reserve(t), harness.Reserve(t)}
	for range 2 {
		var starting []func() *harness.Server
		for i := range 3 {
			starting = append(starting, f.start(i, "--kafka-advertise", kafka[i]))
		}
		servers := []*harness.Server{starting[0](), starting[1](), starting[2]()}
		until(t, servers[0], "healthy", healthy)
		wantNoWarnings(t, servers)
		for _, s := range servers {
			s.Kill()
		}
		f.dirs[0], f.dirs[1] = f.dirs[1], f.dirs[0]
	}
}

// TestAllAddressesChange: every node restarts at a different address from the one that the
// other nodes have stored.
func TestAllAddressesChange(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	servers := f.startAll()
	wantNoWarnings(t, servers)
	addEntries(t, servers[0], "before", 2)
	for _, s := range servers {
		s.Kill()
	}
	f.seeds = []string{harness.Reserve(t), f.seeds[0], harness.Reserve(t)} // one node gets another node's old address
	servers = f.startAll()
	until(t, servers[1], "known by its new addresses", func(s *status) bool {
		for _, n := range s.Nodes {
			if !slices.Contains(f.seeds, n.Address) {
				return false
			}
		}
		return healthy(s)
	})
	wantNoWarnings(t, servers)
	addEntries(t, servers[1], "after", 1)
	wantEntries(t, servers[2], repeated("before", 2), repeated("after", 1))
}

// TestStatusWhileNodesAreMissing asks a node that waits for a seed, and later one that waits for
// a majority.
func TestStatusWhileNodesAreMissing(t *testing.T) {
	t.Parallel()
	f, http := newFleet(t), harness.Reserve(t)
	client := harness.Start(t, fewShards...) // this server is used only to run CLI commands
	statusSays := func(words ...string) {
		t.Helper()
		eventually(t, "the status says "+strings.Join(words, " and "), func() bool {
			out, _, code := client.CLI("", "cluster", "status", "--http", "http://"+http)
			return code == 0 && !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(out, w) })
		})
	}
	first, second := f.start(0, "--http-listen", http), f.start(1)
	statusSays("cluster: starting", "do not answer: "+f.seeds[2]+"\n")
	third := f.start(2)
	servers := []*harness.Server{first(), second(), third()}
	if log := servers[0].Log(); !strings.Contains(log, "seed="+f.seeds[2]) {
		t.Errorf("the log does not name the missing seed:\n%s", log)
	}
	until(t, servers[0], "healthy", healthy)

	for _, s := range servers {
		s.Kill()
	}
	first = f.start(0, "--http-listen", http)
	statusSays(": starting", "cannot be reached", f.seeds[1])
	f.start(1)()
	first()
}

// TestAWipedNodeIsToldToReplace: a wiped node starts with its original invitation.
func TestAWipedNodeIsToldToReplace(t *testing.T) {
	t.Parallel()
	first := harness.Start(t, fewShards...)
	token := invite(t, first, "--listen", harness.Reserve(t))
	join(t, token).Kill()
	refused := harness.Refuses(t, "--cluster-join", token, "--cluster-listen", harness.Reserve(t))
	if !strings.Contains(refused, "--cluster-replace") {
		t.Errorf("the refusal does not mention --cluster-replace: %s", refused)
	}
}

// TestOneKafkaAddressForAllNodes: the nodes warn if they all advertise the same Kafka address,
// such as a load balancer's.
func TestOneKafkaAddressForAllNodes(t *testing.T) {
	t.Parallel()
	balancer := harness.Reserve(t)
	warning := "nodes 1, 2 and 3 advertise the same Kafka address " + balancer
	for _, s := range three(t, slices.Concat(fewShards, []string{"--kafka-advertise", balancer})...) {
		eventually(t, "the log warns", func() bool { return strings.Contains(s.Log(), warning) })
		eventually(t, "health and status warn", func() bool {
			health, _, _ := s.CLI("", "health")
			status, _, _ := s.CLI("", "cluster", "status")
			return strings.Contains(health, warning) && strings.Contains(status, warning)
		})
	}
}
