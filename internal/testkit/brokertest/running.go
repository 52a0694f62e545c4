package brokertest

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store"
)

// AtGateway reports whether the environment asks to run the tests of a package at a gateway, as
// 'make test-gateway' does.
func AtGateway() bool { return os.Getenv("POLYLOG_TEST_GATEWAY") != "" }

// Running returns an in-memory broker that runs on its own goroutines and the real clock until
// the test ends. It is for callers that block. Authorization is disabled. With AtGateway, the broker
// is the gateway of RunningCluster.
func Running(tb testing.TB) *broker.Broker {
	tb.Helper()
	if AtGateway() {
		return RunningCluster(tb, nil).Gateway
	}
	b, _ := RunningAlone(tb)
	return b
}

// RunningAlone is like Running, but never at a gateway. It also returns the broker's host.
func RunningAlone(tb testing.TB) (*broker.Broker, *replica.Host) {
	tb.Helper()
	return new(Cluster).run(tb, 1, nil)
}

// RunningAtOldestLevel is like RunningAlone, for a node whose upgrade is not finished.
func RunningAtOldestLevel(tb testing.TB) *broker.Broker {
	tb.Helper()
	b, _ := new(Cluster).run(tb, 1, func(o *broker.Options) { o.Level = member.OldestLevel })
	return b
}

// RunningOn is like RunningAlone, with its data in fs. Once tb's cleanup has stopped the broker, another can
// continue from there.
func RunningOn(tb testing.TB, fs vfs.FS) *broker.Broker {
	tb.Helper()
	b, _ := (&Cluster{fs: fs}).run(tb, 1, nil)
	return b
}

// Cluster is a node with data and its gateway. It is safe for concurrent use.
type Cluster struct {
	Data, Gateway *broker.Broker
	// Drop, if it is set, returns true for the brokers' messages that are lost.
	Drop atomic.Pointer[func(from record.NodeID, body []byte) bool]

	nodes sync.Map // record.NodeID to *runningNode
	fs    vfs.FS   // nil: each node has its own
}

// RunningCluster is like Running for two nodes. adjust may be nil.
func RunningCluster(tb testing.TB, adjust func(*broker.Options)) *Cluster {
	tb.Helper()
	c := new(Cluster)
	var host *replica.Host
	c.Data, host = c.run(tb, 1, adjust)
	change := func(cmd member.Command) member.Result {
		r, err := broker.AwaitValue(func(done func(member.Result, error)) { c.Data.Metadata.ChangeMembers(cmd, done) })
		if err != nil {
			tb.Fatalf("%T: %v", cmd, err)
		}
		return r
	}
	change(foundCommand(1))
	id := change(joinCommand("gateway")).Node
	c.Gateway, _ = c.run(tb, id, adjust)
	for _, b := range []*broker.Broker{c.Data, c.Gateway} {
		n, _ := c.nodes.Load(b.NodeID())
		b.Connect(n.(*runningNode), 1)
	}
	c.Data.Linked(id, 1)
	c.Gateway.Linked(1, 1)
	cmd, place := gatewayPlacement(c.Data)
	change(cmd)
	retry := time.NewTicker(10 * time.Millisecond)
	defer retry.Stop()
	for {
		host.Group(record.MetadataShard).Place(place, func(bool, error) {})
		select {
		case <-c.Gateway.Ready():
			return c
		case <-retry.C:
		}
	}
}

// run starts a node, which is a gateway unless its id is 1. It waits until node 1 is ready.
func (c *Cluster) run(tb testing.TB, id record.NodeID, adjust func(*broker.Options)) (*broker.Broker, *replica.Host) {
	tb.Helper()
	quiet := slog.New(slog.DiscardHandler)
	st, err := store.Open(store.Options{FS: cmp.Or[vfs.FS](c.fs, vfs.NewMem()), Dir: "data", WALFileSize: 4 << 20, Logger: quiet})
	if err != nil {
		tb.Fatal(err)
	}
	n := &runningNode{tb: tb, cluster: c, id: id}
	n.host = replica.New(replica.Options{Node: id, Transport: n, Store: st, Logger: quiet, Fatal: func(err error) { tb.Error(err) }})
	o := broker.Options{Node: id, Store: st, Host: n.host, Shards: 3, Logger: quiet, Policy: access.Policy{Insecure: true}}
	if adjust != nil {
		adjust(&o)
	}
	ready := ForceTrash(tb, &o)
	o.Gateway = id != 1
	if o.Gateway {
		o.Joins, err = c.Data.Shards(), st.Bootstrap(store.Meta{Cluster: c.Data.ClusterID(), Node: id}, nil)
	}
	if err == nil {
		n.broker, err = broker.Open(o)
	}
	if err != nil {
		tb.Fatal(err)
	}
	c.nodes.Store(id, n)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { n.host.Run(ctx) })
	running.Go(func() { _ = st.Run(ctx) })
	tb.Cleanup(func() {
		<-n.broker.Drain()
		n.broker.PubSub.Close()
		c.nodes.Delete(id)
		cancel()
		running.Wait()
		n.host.Close()
		if err := st.Close(); err != nil {
			tb.Error(err)
		}
	})
	if !o.Gateway {
		<-n.broker.Ready()
		ready(n.broker)
	}
	return n.broker, n.host
}

// runningNode is a node of a Cluster, and its end of the network. It hands each message over at once.
type runningNode struct {
	tb      testing.TB
	cluster *Cluster
	id      record.NodeID
	host    *replica.Host
	broker  *broker.Broker
}

// Send implements replica.Transport.
func (n *runningNode) Send(to record.NodeID, m replica.Message) {
	if peer, ok := n.cluster.nodes.Load(to); ok {
		peer.(*runningNode).host.Receive(n.id, m)
	}
}

// Work implements broker.Links.
func (n *runningNode) Work(to record.NodeID, _ uint64, _ uint32, body []byte) bool {
	peer, ok := n.cluster.nodes.Load(to)
	if drop := n.cluster.Drop.Load(); !ok || drop != nil && (*drop)(n.id, body) {
		return ok
	}
	if err := peer.(*runningNode).broker.Received(n.id, body); err != nil {
		n.tb.Error(err)
	}
	return true
}

// Silent implements broker.Links.
func (*runningNode) Silent(record.NodeID) bool { return false }

// Interrupted implements broker.Links.
func (*runningNode) Interrupted() bool { return false }
