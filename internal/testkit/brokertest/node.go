// Package brokertest runs a whole node (store, Raft groups, broker) in the goroutine of a test,
// on a virtual clock and an in-memory file system that can lose unsynced data. The node works
// only during Settle and Advance, so every run is deterministic.
package brokertest

import (
	"cmp"
	"errors"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// Options configures a test node. The zero value gives the defaults.
type Options struct {
	// FS and Clock are created if nil. If FS is a wrapper that injects errors, Mem must be the
	// crashable file system below it.
	FS    vfs.FS
	Mem   *crashfs.FS
	Clock *clock.Virtual
	// Seed seeds all random sources. Default 1.
	Seed uint64
	// Loops is the number of loops that drive the groups. Default 1.
	Loops int
	// Store and Broker adjust the options of the store and the broker.
	Store  func(*store.Options)
	Broker func(*broker.Options)
	// Logger receives the node's log; the default discards it.
	Logger *slog.Logger

	// founder and id are set for a node that has joined; see AddGateway. It is a gateway unless sparse is set.
	founder *Node
	id      record.NodeID
	sparse  bool
}

// Node is a node under test. It belongs to one goroutine.
type Node struct {
	*broker.Broker
	Store *store.Store
	Host  *replica.Host
	Clock *clock.Virtual
	Mem   *crashfs.FS
	// Failed is the fatal error that the host reported, or nil.
	Failed error

	tb      testing.TB
	opts    Options
	rng     *rand.Rand
	network *network
	// halted is set once the node has stopped.
	halted bool
	// release lets a halted node be collected before its test ends.
	release func()
}

// maxSteps bounds the steps of Settle: a node that never becomes idle is broken.
const maxSteps = 1_000_000

// Start opens a node and lets it become ready.
func Start(tb testing.TB, o Options) *Node {
	tb.Helper()
	n, err := Open(tb, o)
	if err != nil {
		tb.Fatal(err)
	}
	n.Settle()
	select {
	case <-n.Ready():
	default:
		tb.Fatal("the node does not become ready")
	}
	return n
}

// Open opens a node without running any step.
func Open(tb testing.TB, o Options) (*Node, error) {
	tb.Helper()
	if o.Mem == nil {
		o.Mem = crashfs.New()
	}
	if o.FS == nil {
		o.FS = o.Mem
	}
	if o.Clock == nil {
		o.Clock = clock.NewVirtual(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC))
	}
	if o.Seed == 0 {
		o.Seed = 1
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	n := &Node{tb: tb, opts: o, Clock: o.Clock, Mem: o.Mem, rng: rand.New(rand.NewPCG(o.Seed, 0))}
	so := store.Options{FS: o.FS, Dir: "data", WALFileSize: 1 << 20, Salt: n.random(), Clock: o.Clock, Logger: o.Logger}
	if o.Store != nil {
		o.Store(&so)
	}
	var err error
	if n.Store, err = store.Open(so); err != nil {
		return nil, err
	}
	n.network = new(network)
	if o.founder != nil {
		n.network = o.founder.network
	}
	n.network.nodes = append(n.network.nodes, n)
	n.Host = replica.New(replica.Options{
		Node: cmp.Or(o.id, 1), Transport: port{n}, Store: n.Store, Clock: o.Clock, Loops: max(o.Loops, 1), Logger: o.Logger,
		Fatal: func(err error) { n.Failed = err },
	})
	n.haltAtEnd()
	bo := broker.Options{
		Store:      n.Store,
		Host:       n.Host,
		Clock:      o.Clock,
		Rand:       n.random(),
		Logger:     o.Logger,
		Shards:     4,
		Background: func(f func()) { f() },
	}
	bo.Tiers.Background = bo.Background
	bo.Cold = store.ColdOptions{FS: o.FS, Dir: "cold", CacheBytes: 64 << 20, Background: bo.Background}
	if o.Broker != nil {
		o.Broker(&bo)
	}
	if o.founder != nil {
		bo.Node, bo.Gateway, bo.Sparse, bo.Joins = o.id, !o.sparse, o.sparse, o.founder.Shards()
		err := n.Store.Bootstrap(store.Meta{Cluster: o.founder.ClusterID(), Node: o.id}, nil)
		if err != nil && !errors.Is(err, store.ErrBootstrapped) {
			return nil, err
		}
	}
	n.Broker, err = broker.Open(bo)
	return n, err
}

// haltAtEnd halts the node when the test ends. Otherwise the store's goroutines would keep all its
// files in memory until the process exits.
func (n *Node) haltAtEnd() {
	running := n
	n.release = func() { running = nil }
	n.tb.Cleanup(func() {
		if running != nil {
			running.Halt()
		}
	})
}

// random returns a new, independent source of random bytes.
func (n *Node) random() *rand.ChaCha8 {
	var seed [32]byte
	for i := range seed {
		seed[i] = byte(n.rng.Uint32())
	}
	return rand.NewChaCha8(seed)
}

// Step runs one step of each component of the node and its gateways, and reports whether any had work.
func (n *Node) Step() (did bool) {
	for _, o := range n.network.nodes {
		did = (o == n || !o.halted) && o.step() || did
	}
	return did
}

func (n *Node) step() bool {
	did := false
	for i := range n.Host.Loops() {
		did = n.Host.Step(i) || did
	}
	did = n.Store.Flush() || did
	did = n.Host.StepWork() || did
	return did
}

// Settle runs the node until it is idle, without advancing the clock.
func (n *Node) Settle() {
	n.tb.Helper()
	for range maxSteps {
		if !n.Step() {
			return
		}
	}
	n.tb.Fatalf("the node is still busy after %d steps", maxSteps)
}

// Advance advances the clock by d, and calls Settle whenever a timer fires.
func (n *Node) Advance(d time.Duration) {
	n.tb.Helper()
	end := n.Clock.Mono() + d
	for {
		n.Settle()
		next, ok := n.Clock.Next()
		if !ok || n.Clock.Mono()+next > end {
			break
		}
		n.Clock.Advance(next)
	}
	n.Clock.Advance(end - n.Clock.Mono())
	n.Settle()
}

// Halt stops the node abruptly, as kill -9 does, and keeps its files for the next start.
func (n *Node) Halt() {
	if n.halted {
		return
	}
	n.halted = true
	n.release()
	n.Host.Close()
	if err := n.Store.Close(); err != nil && n.Failed == nil {
		n.tb.Logf("closing the store: %v", err)
	}
}

// Stop shuts the node down gracefully, as SIGTERM does.
func (n *Node) Stop() {
	n.tb.Helper()
	drained := n.Drain()
	n.Settle()
	select {
	case <-drained:
	default:
		n.tb.Fatal("the node does not finish what is under way")
	}
	n.Halt()
}

// Crash simulates a power cut. It returns a new node, not yet ready, that has this node's
// synced data. If the parameter unsynced is true, a random part of the unsynced data survives
// too. The old node must not be used afterwards.
func (n *Node) Crash(unsynced bool) *Node {
	n.tb.Helper()
	o := n.opts
	if unsynced {
		o.Mem = n.Mem.Crash(n.rng)
	} else {
		o.Mem = n.Mem.Crash(nil)
	}
	o.FS = o.Mem
	o.Seed++
	n.halted = true
	n.release()
	_ = n.Store.Close() // the next node has a copy of the files, so nothing that this does or fails to do matters
	next, err := Open(n.tb, o)
	if err != nil {
		n.tb.Fatalf("opening after a crash: %v", err)
	}
	return next
}

// Restart is Stop and Start on the same files.
func (n *Node) Restart() *Node {
	n.tb.Helper()
	n.Stop()
	return Start(n.tb, n.opts)
}
