package upgrade

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// lostAddress is where the stored clusters expect node 3.
const lostAddress = "127.0.0.1:15733"

// Node 1 is asked before it has started, so its addresses are fixed. They lie below the ephemeral ports,
// one of which a parallel test could take before the node listens.
const waitingHTTP, waitingKafka = "127.0.0.1:15741", "127.0.0.1:15742"

// replaceLostNode starts two nodes of a cluster below the previous release's level. They must wait
// for the third, and serve all data once a new node has replaced it.
func replaceLostNode(t *testing.T, path string) {
	release := filepath.Dir(path)
	f := unpacked(t, path, time.Second)
	servers := make([]*server.Server, 3)
	var starting sync.WaitGroup
	t.Cleanup(func() {
		starting.Wait()
		stopAll(servers)
	})
	starting.Go(func() {
		servers[0] = f.start(filepath.Join(f.dir, "node1"), func(c *config.Config) { c.HTTP.Listen, c.Kafka.Listen = waitingHTTP, waitingKafka })
	})
	starting.Go(func() { servers[1] = f.start(filepath.Join(f.dir, "node2")) })

	waiting := &node{folder: f, http: waitingHTTP}
	level := uint32(1)
	switch {
	case hasLevel3(release):
		level = 3
	case hasLevel2(release):
		level = 2
	}
	answered := waiting.wantNoService(level)
	var invitation apitypes.Invitation
	waiting.do("POST /v1/cluster/invitations", object{}, &invitation)
	if answered.Load() {
		t.Error("a Kafka client was answered below the previous release's level")
	}
	servers[2] = f.start(filepath.Join(f.dir, "node4"), func(c *config.Config) {
		c.Cluster.Join, c.Cluster.Replace, c.Cluster.Listen = invitation.Token, 3, lostAddress
	})
	starting.Wait()

	n := f.lead(servers[2])
	n.await("the waiting Kafka client has its answer", "true", func() string { return fmt.Sprint(answered.Load()) })
	compare(t, filepath.Join(release, "contents.json"), withoutTransient(n.contents()), false)
	n.continueWork(release)
	for _, s := range servers {
		wantLevel(t, s, previousLevel)
	}
}

// wantNoService checks that a node with a majority waits for node 3 at the stored level, and says so.
// The result tells whether a Kafka request, which is sent meanwhile, has been answered.
func (n *node) wantNoService(level uint32) *atomic.Bool {
	n.t.Helper()
	n.await("connecting to the HTTP port", "<nil>", func() string {
		nc, err := net.Dial("tcp", n.http)
		if err == nil {
			err = nc.Close()
		}
		return fmt.Sprint(err)
	})
	status := func() string {
		var c apitypes.Cluster
		n.do("GET /v1/cluster", nil, &c)
		return fmt.Sprintf("%s at level %d, led: %t, names node 3: %t",
			c.Health, c.Level, c.Leader != 0, strings.Contains(c.Why, "cannot reach node 3:"))
	}
	want := fmt.Sprintf("%s at level %d, led: true, names node 3: true", apitypes.ClusterStarting, level)
	n.await("the status", want, status)

	var answered atomic.Bool
	nc := dial(n.t, waitingKafka).nc
	if _, err := nc.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrMetadataRequest(), 0)); err != nil {
		n.t.Fatal(err)
	}
	go func() {
		_, err := nc.Read(make([]byte, 1))
		answered.Store(err == nil)
	}()

	n.wantOutput(0, "--cluster-replace", "cluster", "status")
	// A change must be refused at once. If it waited, it would take effect long after its client has given up.
	if code := n.call("guest:guest", "PUT", "/v1/queues/late", object{}, nil); code != http.StatusServiceUnavailable {
		n.t.Errorf("creating a queue answers %d", code)
	}
	if code := n.call("guest:guest", "GET", "/readyz", nil, nil); code != http.StatusServiceUnavailable {
		n.t.Errorf("/readyz answers %d", code)
	}
	n.await("the status", want, status)
	for _, name := range []string{"node1", "node2"} {
		text, err := os.ReadFile(filepath.Join(n.dir, name, "FORMAT"))
		if err != nil || string(text) != fmt.Sprintln("polylog data format", level) {
			n.t.Errorf("%s has the format %q, want %d: %v", name, text, level, err)
		}
	}
	return &answered
}
