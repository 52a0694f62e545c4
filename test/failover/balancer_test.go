package failover

import (
	"context"
	"io"
	"net"
	"os"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"
)

const chart = "../../packaging/helm/polylog/templates/statefulset.yaml"

// probe is the Helm chart's readiness probe.
type probe struct {
	path            string
	period, timeout time.Duration
	failures        int
}

func probeOfChart(t *testing.T) probe {
	template, err := os.ReadFile(chart)
	check(t, err)
	section := regexp.MustCompile(`readinessProbe:\n(?: {12}.*\n)+`).Find(template)
	path := regexp.MustCompile(`path: "(.*?)"`).FindSubmatch(section)
	if path == nil {
		t.Fatalf("%s has no readiness probe with a path", chart)
	}
	setting := func(name string, kubernetesDefault int) int {
		found := regexp.MustCompile(name + `: (.*)`).FindSubmatch(section)
		if found == nil {
			return kubernetesDefault
		}
		n, err := strconv.Atoi(string(found[1]))
		check(t, err)
		return n
	}
	return probe{
		path:     string(path[1]),
		period:   time.Duration(setting("periodSeconds", 10)) * time.Second,
		timeout:  time.Duration(setting("timeoutSeconds", 1)) * time.Second,
		failures: setting("failureThreshold", 3),
	}
}

// balancer is a TCP load balancer that behaves like a Kubernetes service: it passes new connections to the ready nodes
// in turn, does not retry, and leaves established connections alone.
type balancer struct {
	w     *world
	probe probe

	mu    sync.Mutex
	nodes []*node
	ready map[*node]bool
	// released is false before the fault, while each client is kept at the node where it is to begin.
	released bool
}

func newBalancer(w *world) *balancer {
	return &balancer{w: w, probe: probeOfChart(w.t), ready: map[*node]bool{}}
}

// add starts to probe a node.
func (b *balancer) add(n *node) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.nodes = append(b.nodes, n)
	ctx := b.w.t.Context()
	b.w.background.Go(func() {
		tick := time.Tick(b.probe.period)
		for failures := 0; ctx.Err() == nil; {
			if _, err := n.get(b.probe.path, b.probe.timeout); err != nil {
				failures++
				b.w.note("balancer", "node %d: %v", n.id, err)
			} else {
				failures = 0
			}
			if failures == 0 || failures == b.probe.failures {
				b.setReady(n, failures == 0)
			}
			select {
			case <-tick:
			case <-ctx.Done():
			}
		}
	})
}

func (b *balancer) setReady(n *node, ready bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ready[n] != ready {
		b.w.note("balancer", "node %d is in the service: %v", n.id, ready)
	}
	b.ready[n] = ready
}

func (b *balancer) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.released = true
}

// choose returns the node for a client's new connection, or nil if none is ready. It advances turn, which is the index
// of the next node to consider.
func (b *balancer) choose(turn *int) *node {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.released {
		return b.nodes[*turn]
	}
	for range b.nodes {
		n := b.nodes[*turn%len(b.nodes)]
		*turn++
		if b.ready[n] {
			return n
		}
	}
	return nil
}

// listen returns an address for one client. The client's first connection after the fault also goes to the node
// where it began, if that still counts as ready, which is the worst case.
func (b *balancer) listen(client, listener string, first *node) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(b.w.t, err)
	ctx := b.w.t.Context()
	context.AfterFunc(ctx, func() { _ = l.Close() })
	b.w.background.Go(func() {
		turn := int(first.id - 1)
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			n := b.choose(&turn)
			if n == nil {
				_ = conn.Close()
				continue
			}
			b.w.note(client, "connects to node %d", n.id)
			b.w.background.Go(func() { relay(ctx, conn, n.addresses[listener]) })
		}
	})
	return l.Addr().String()
}

// relay connects a client to an address until the server closes the connection, or the client stops reading.
func relay(ctx context.Context, client net.Conn, address string) {
	defer client.Close()
	server, err := dial(ctx, address)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		_, _ = io.Copy(server, client)
		_ = server.(*net.TCPConn).CloseWrite()
	}()
	_, _ = io.Copy(client, server)
}

// dial returns a connection that is closed when the context ends.
func dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
	}
	return conn, err
}
