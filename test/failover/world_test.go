package failover

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/lab"
)

// The roles that the sick node can have.
const (
	leader   = "leader" // of the metadata
	follower = "follower"
	gateway  = "gateway"
)

// extraNode is the id of a gateway or a replacement.
const extraNode = 4

// node is a server, with its addresses by listener.
type node struct {
	*harness.Server
	id            uint64
	addresses     map[string]string
	disk, logDisk string
	// dropped is when the node closed a connection that was idle, or nil.
	dropped atomic.Pointer[time.Time]
}

// world is the cluster of one case.
type world struct {
	t     *testing.T
	fault fault
	// The nodes reach each other through lab, or through proxies if lab is nil.
	lab     *lab.Lab
	proxies *lab.Proxies
	// folder receives the logs.
	folder string

	nodes map[uint64]*node
	sick  *node
	// peers are the healthy nodes with data. The first leads the metadata, unless the sick node does.
	peers    []*node
	balancer *balancer

	// background holds the goroutines that end with the test's context.
	background sync.WaitGroup
	// stopped is set when the producers must send no further message.
	stopped atomic.Bool

	mu     sync.Mutex
	events strings.Builder
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pause waits for the given time, and reports whether the context is still valid.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// within repeats an attempt until it succeeds or the time is over, and returns its last error.
func within(limit time.Duration, attempt func() error) error {
	over, tick := time.After(limit), time.Tick(100*time.Millisecond)
	for err := attempt(); err != nil; err = attempt() {
		select {
		case <-tick:
		case <-over:
			return err
		}
	}
	return nil
}

// startWorld starts a cluster whose leaders are spread, and chooses the sick node.
func startWorld(t *testing.T, network *lab.Lab, f fault, role, folder string) *world {
	w := &world{t: t, fault: f, lab: network, proxies: lab.NewProxies(t), folder: folder, nodes: map[uint64]*node{}}
	t.Cleanup(func() {
		w.background.Wait()
		check(t, os.WriteFile(filepath.Join(folder, "events.log"), []byte(w.events.String()), 0o644))
		if t.Failed() && network == nil {
			t.Logf("what the clients saw:\n%s", &w.events)
		}
	})
	w.balancer = newBalancer(w)
	w.start(1)
	for id := uint64(2); id <= 3; id++ {
		w.start(id, "--cluster-join", w.invite(w.nodes[1]))
	}
	if role == gateway {
		w.start(extraNode, "--cluster-join", w.invite(w.nodes[1]), "--cluster-gateway")
	}
	first := w.awaitSpread()
	w.sick = w.nodes[map[string]uint64{leader: first, follower: first%3 + 1, gateway: extraNode}[role]]
	for i := range uint64(3) {
		if n := w.nodes[(first-1+i)%3+1]; n != w.sick {
			w.peers = append(w.peers, n)
		}
	}
	w.note("test", "node %d is to be sick, and node %d leads the metadata", w.sick.id, first)
	return w
}

// start starts a node, and offers it to the load balancer.
func (w *world) start(id uint64, flags ...string) *node {
	n := &node{id: id, addresses: map[string]string{}}
	if w.lab == nil {
		listen, advertise := w.proxies.Add(id)
		flags = append(flags, "--cluster-listen", listen, "--cluster-advertise", advertise, harness.WithMQTT, harness.WithSTOMP)
		n.Server = harness.StartOn(w.t, harness.Machine{Env: []string{lab.FirstUser}}, w.t.TempDir(), flags...)
	} else {
		n.disk = lab.MountDisk(w.t)
		n.logDisk = n.disk
		if w.fault.separateLog {
			n.logDisk = lab.MountDisk(w.t)
		}
		logFile := filepath.Join(n.logDisk, "polylog.log")
		w.t.Cleanup(func() {
			logged, err := os.ReadFile(logFile)
			check(w.t, err)
			check(w.t, os.WriteFile(filepath.Join(w.folder, fmt.Sprintf("node%d.log", id)), logged, 0o644))
		})
		n.Server = w.lab.Start(id, n.disk, logFile, flags...)
	}
	for _, listener := range []string{"kafka", "amqp", "mqtt", "stomp", "aws", "redis", "sql", "http"} {
		n.addresses[listener] = n.Address(listener)
	}
	w.nodes[id] = n
	w.balancer.add(n)
	return n
}

func (w *world) command(n *node, args ...string) string {
	w.t.Helper()
	out, errs, code := n.CLI("", args...)
	if code != 0 {
		w.t.Fatalf("polylog %s at node %d: %s", strings.Join(args, " "), n.id, errs)
	}
	return strings.TrimSpace(out)
}

func (w *world) invite(n *node) string { return w.command(n, "cluster", "invite") }

// awaitSpread waits until every shard has its preferred leader, and returns the metadata's.
func (w *world) awaitSpread() uint64 {
	var status apitypes.Cluster
	harness.Eventually(w.t, func() error {
		status = apitypes.Cluster{}
		if err := w.nodes[1].getJSON("/v1/cluster", &status); err != nil {
			return err
		}
		misplaced := slices.ContainsFunc(status.Shards, func(s apitypes.ClusterShard) bool { return s.ID > 0 && s.Leader != s.Preferred })
		idle := slices.ContainsFunc(status.Nodes, func(n apitypes.ClusterNode) bool { return n.Leads < n.Keeps/3 })
		if status.Health != "ok" || len(status.Nodes) != len(w.nodes) || misplaced || idle {
			return fmt.Errorf("the leaders are not spread: %+v", status)
		}
		return nil
	})
	return status.Leader
}

// note adds a line to the case's events.
func (w *world) note(who, format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	fmt.Fprintf(&w.events, "%s %s: %s\n", time.Now().Format("15:04:05.000"), who, fmt.Sprintf(format, args...))
}

// get returns the answer of the node's HTTP port, or an error unless its status is 200. Like Kubernetes' probes,
// each request has its own connection.
func (n *node) get(path string, timeout time.Duration) (string, error) {
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + lab.User + ":" + lab.Password + "@" + n.addresses["http"] + path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, strings.TrimSpace(string(body)))
	}
	return string(body), err
}

func (n *node) getJSON(path string, answer any) error {
	body, err := n.get(path, 10*time.Second)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(body), answer)
}

// watchForShedding keeps an idle Redis connection to a node. A node closes that only when it sheds all its clients, or ends.
func (w *world) watchForShedding(n *node) {
	conn, err := net.Dial("tcp", n.addresses["redis"])
	check(w.t, err)
	ctx := w.t.Context()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	_, err = io.WriteString(conn, "*1\r\n$4\r\nPING\r\n")
	check(w.t, err)
	in := bufio.NewReader(conn)
	if answer, err := in.ReadString('\n'); answer != "+PONG\r\n" {
		w.t.Fatalf("node %d answers PING with %q, %v", n.id, answer, err)
	}
	w.background.Go(func() {
		last, _ := io.ReadAll(in) // a reset ends the connection as well
		if ctx.Err() == nil {
			n.dropped.Store(new(time.Now()))
			w.note("test", "node %d has closed an idle connection, after %q", n.id, last)
		}
	})
}
