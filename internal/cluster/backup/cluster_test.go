package backup

import (
	"context"
	"encoding/binary"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

const (
	testURL    = "file:///bucket"
	testShards = 3
)

var quiet = slog.New(slog.DiscardHandler)

// world runs clusters that share a bucket, in the test's goroutine and on a virtual clock.
type world struct {
	t      *testing.T
	clock  *clock.Virtual
	bucket *buckettest.Memory
	rng    *rand.Rand
	nodes  []*node
	// options holds the settings of the nodes that start from now on.
	options Options
	// delay, if not nil, returns how long a message of the backup travels.
	delay func() time.Duration
	// mu guards inFlight, because a method under call sends from its own goroutine.
	mu       sync.Mutex
	inFlight []func()
	// frozen stops the calls of Backup.Step.
	frozen bool
	// putTime is how long an upload takes, and putting counts the uploads in progress.
	putTime time.Duration
	putting int
}

type node struct {
	*broker.Broker
	w      *world
	fs     *crashfs.FS
	store  *store.Store
	host   *replica.Host
	backup *Backup
	peers  map[record.NodeID]*node
	halted bool
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, clock: clock.NewVirtual(time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)), rng: rand.New(rand.NewPCG(1, 2))}
	w.bucket = buckettest.NewMemory(w.clock.Now)
	t.Cleanup(func() {
		for _, n := range slices.Clone(w.nodes) {
			n.halt()
		}
	})
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) random() *rand.ChaCha8 {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], w.rng.Uint64())
	return rand.NewChaCha8(seed)
}

func (w *world) openStore(fs *crashfs.FS) *store.Store {
	st, err := store.Open(store.Options{FS: fs, Dir: "data", WALFileSize: 1 << 20, Salt: w.random(), Clock: w.clock, Logger: quiet})
	w.must(err)
	return st
}

// open starts a node on a store. It is alone if peers is nil.
func (w *world) open(fs *crashfs.FS, st *store.Store, peers map[record.NodeID]*node) *node {
	n := &node{w: w, fs: fs, store: st, peers: peers}
	meta, _ := st.Meta()
	id, inline := max(meta.Node, 1), func(f func()) { f() }
	n.host = replica.New(replica.Options{
		Node:           id,
		Store:          st,
		Transport:      n,
		Clock:          w.clock,
		Loops:          1,
		KeepLog:        1,
		KeepLogForSlow: 1,
		Fatal:          w.must,
	})
	open := func(string) (bucket.Bucket, error) { return w.bucket, nil }
	var err error
	n.Broker, err = broker.Open(broker.Options{
		Store: st, Host: n.host, Clock: w.clock, Rand: w.random(), Shards: testShards, Background: inline,
		Tiers: tiers.Options{URL: testURL, Open: open, ObjectBytes: 4096, Background: inline},
	})
	w.must(err)
	o := w.options
	o.Broker, o.Host, o.Store, o.Clock, o.Logger, o.Open, o.Rand, o.Send = n.Broker, n.host, st, w.clock, quiet, open, w.random(), n.sendBackup
	o.Background = w.background
	n.backup, err = New(o)
	w.must(err)
	w.nodes = append(w.nodes, n)
	return n
}

func (w *world) background(put func()) {
	if w.putTime == 0 {
		put()
		return
	}
	w.putting++
	w.clock.AfterFunc(w.putTime, func() {
		w.putting--
		put()
	})
}

// start starts a single node on a file system, which may be empty.
func (w *world) start(fs *crashfs.FS) *node {
	n := w.open(fs, w.openStore(fs), nil)
	w.until("the node is ready and has a bucket", n.ready)
	return n
}

func (n *node) ready() bool {
	select {
	case <-n.Ready():
		return n.backup.enabled()
	default:
		return false
	}
}

// startThree starts a cluster in which nodes 1 to 3 vote in every group.
func (w *world) startThree() []*node {
	catalog, begin := topic.NewCatalog(), &topic.Bootstrap{Shards: []record.ShardID{1, 2, 3}}
	_, err := catalog.Apply(0, begin)
	w.must(err)
	cuts := make([]store.GroupCut, testShards+1)
	for g := range cuts {
		cuts[g], err = replica.Bootstrap(record.ShardID(g), 1, 2, 3)
		w.must(err)
	}
	var pages shard.Pages
	pages.Add(shard.PageCatalog, catalog)
	shard.StorePages(&cuts[0], &pages)
	peers := map[record.NodeID]*node{}
	var all []*node
	for id := record.NodeID(1); id <= 3; id++ {
		fs := crashfs.New()
		st := w.openStore(fs)
		w.must(st.Bootstrap(store.Meta{Cluster: [16]byte{1}, Node: id}, cuts))
		peers[id] = w.open(fs, st, peers)
		peers[id].Connect(peers[id], 1)
		all = append(all, peers[id])
	}
	for _, n := range all {
		for _, other := range all {
			if other != n {
				n.Linked(other.NodeID(), 1)
			}
		}
	}
	w.until("the metadata has a leader", func() bool { return all[0].leaderOf(record.MetadataShard).Metadata.Controller() != 0 })
	info := member.Info{Peers: "host:1", Level: member.HighestLevel}
	for _, cmd := range []member.Command{
		&member.Found{Node: 1, Key: []byte("1"), Authority: member.Authority{Certificate: []byte("c"), Key: []byte("k")}, Info: info},
		&member.Join{Vouched: true, Key: []byte("2"), Info: info}, &member.Join{Vouched: true, Key: []byte("3"), Info: info},
	} {
		w.await(func(done func(error)) {
			all[0].leaderOf(record.MetadataShard).Metadata.ChangeMembers(cmd, func(_ member.Result, err error) { done(err) })
		})
	}
	w.until("all nodes are ready", func() bool { return !slices.ContainsFunc(all, func(n *node) bool { return !n.ready() }) })
	return all
}

// leaderOf returns the node that leads a group, as this node sees it.
func (n *node) leaderOf(g record.ShardID) *node {
	if leader, _ := n.host.Group(g).Leader(); n.peers[leader] != nil {
		return n.peers[leader]
	}
	return n
}

func (n *node) deliver(to record.NodeID, f func(*node)) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.w.inFlight = append(n.w.inFlight, func() {
		if peer := n.peers[to]; !n.halted && !peer.halted {
			f(peer)
		}
	})
}

func (n *node) Send(to record.NodeID, m replica.Message) {
	n.deliver(to, func(peer *node) { peer.host.Receive(n.NodeID(), m) })
}

func (n *node) Work(to record.NodeID, _ uint64, _ uint32, body []byte) bool {
	n.deliver(to, func(peer *node) { n.w.must(peer.Received(n.NodeID(), body)) })
	return !n.peers[to].halted
}

func (n *node) Silent(id record.NodeID) bool { return n.peers[id].halted }
func (*node) Interrupted() bool              { return false }

func (n *node) sendBackup(to record.NodeID, body []byte) {
	send := func() { n.deliver(to, func(peer *node) { n.w.must(peer.backup.Received(body)) }) }
	if n.w.delay == nil {
		send()
		return
	}
	n.w.clock.AfterFunc(n.w.delay(), send)
}

// halt stops a node abruptly.
func (n *node) halt() {
	n.halted = true
	n.w.nodes = slices.DeleteFunc(n.w.nodes, func(x *node) bool { return x == n })
	n.Tiers.Close()
	n.backup.Close()
	n.host.Close()
	n.w.must(n.store.Close())
	for id := range record.NodeID(4) {
		if peer := n.peers[id]; peer != nil && !peer.halted {
			peer.Linked(n.NodeID(), 0)
		}
	}
}

// settle runs everything until nothing is left to do at the present time.
func (w *world) settle() {
	for worked := true; worked; {
		w.mu.Lock()
		messages := w.inFlight
		w.inFlight, worked = nil, len(messages) > 0
		w.mu.Unlock()
		for _, deliver := range messages {
			deliver()
		}
		for _, n := range w.nodes {
			worked = n.host.Step(0) || worked
			worked = n.store.Flush() || worked
			worked = n.host.StepWork() || worked
			worked = !w.frozen && n.backup.Step(context.Background()) || worked
		}
	}
}

// tick advances the clock to its next timer, but by no more than the poll interval.
func (w *world) tick() {
	next, ok := w.clock.Next()
	if !ok || next > pollInterval {
		next = pollInterval
	}
	w.clock.Advance(next)
	w.settle()
}

func (w *world) advance(d time.Duration) {
	for end := w.clock.Mono() + d; w.clock.Mono() < end; {
		w.tick()
	}
}

// skip lets a long time pass in which the nodes do nothing, and then lets them run some rounds.
func (w *world) skip(d time.Duration) {
	w.clock.Advance(d)
	w.advance(4 * DefaultInterval)
}

func (w *world) until(what string, met func() bool) {
	w.t.Helper()
	w.settle()
	for end := w.clock.Mono() + 10*time.Minute; !met(); w.tick() {
		if w.clock.Mono() > end {
			for _, n := range w.nodes {
				w.t.Logf("node %d: %+v", n.NodeID(), n.backup.Status())
			}
			w.t.Fatalf("never true: %s", what)
		}
	}
}

// await runs the world until an operation has succeeded.
func (w *world) await(start func(done func(error))) {
	w.t.Helper()
	answered, result := false, error(nil)
	start(func(err error) { answered, result = true, err })
	w.until("the operation is answered", func() bool { return answered })
	w.must(result)
}

// call runs a blocking method in a goroutine, and calls step until that has returned.
func (w *world) call(step func(), method func(context.Context) error) error {
	done := make(chan error, 1)
	go func() { done <- method(w.t.Context()) }()
	for {
		select {
		case err := <-done:
			w.settle()
			return err
		default:
			step()
			runtime.Gosched()
		}
	}
}

// request asks for a cut, and returns a function that reports whether it has been made.
func (n *node) request(newBases bool) (made func() bool) {
	var index record.Index
	n.Metadata.ChangeBackup(&state.Request{NewBases: newBases}, func(i record.Index, err error) {
		n.w.must(err)
		index = i
	})
	return func() bool { return index > 0 && n.Metadata.Backup().Kept.Covered >= index }
}

// cut makes a cut, and returns it.
func (n *node) cut() state.Cut {
	n.w.t.Helper()
	n.w.until("the cut is made", n.request(false))
	return n.Metadata.Backup().Latest
}

// create creates a topic. config holds names and values in turn.
func (n *node) create(name string, partitions int32, config ...string) []*shard.Partition {
	n.w.t.Helper()
	spec := metadata.NewTopic{Name: name, Partitions: partitions, Replication: -1}
	for pair := range slices.Chunk(config, 2) {
		spec.Config = append(spec.Config, metadata.Config{Name: pair[0], Value: pair[1]})
	}
	n.w.await(func(done func(error)) {
		n.Metadata.CreateTopics(nil, []metadata.NewTopic{spec}, false, func(r []metadata.TopicResult) { done(r[0].Err) })
	})
	return n.Metadata.Topic(name).Partitions
}

// begin starts to append a value at the leader of a partition.
func (n *node) begin(name string, partition int, value string, done func(error)) {
	leader := n.leaderOf(n.Metadata.Topic(name).Partitions[partition].Shard())
	leader.Metadata.Topic(name).Partitions[partition].Append(&shard.Append{
		Batch: brokertest.At(n.w.clock.Now().UnixMilli(), value), Done: func(a *shard.Append) { done(a.Err) },
	})
}

// write appends values to a topic's first partition.
func (n *node) write(name string, values ...string) {
	n.w.t.Helper()
	for _, v := range values {
		n.w.await(func(done func(error)) { n.begin(name, 0, v, done) })
	}
}

// wantValues checks the local records of a topic's first partition.
func (n *node) wantValues(name string, want ...string) {
	n.w.t.Helper()
	p := n.Metadata.Topic(name).Partitions[0]
	got, err := brokertest.ReadValues(p, max(p.Replica().LogStartOffset(), p.Replica().LocalStart()))
	if err != nil || !slices.Equal(got, want) {
		n.w.t.Fatalf("%s has %.20q (%v), want %.20q", name, got, err, want)
	}
}

func (n *node) checkpoint() {
	n.host.StartCheckpoint()
	n.w.settle()
}

func (n *node) timeline() uint64 { return n.backup.Status().Timeline }

func (w *world) plan(o RestoreOptions) (*Restore, error) {
	o.URL, o.Bucket, o.Clock, o.Logger, o.Rand = testURL, w.bucket, w.clock, quiet, w.random()
	return PlanRestore(w.t.Context(), o)
}

// restore restores a cut and starts the node from what a power cut right afterwards would leave.
func (w *world) restore(o RestoreOptions) *node {
	w.t.Helper()
	r, err := w.plan(o)
	w.must(err)
	fs := crashfs.New()
	st := w.openStore(fs)
	w.must(r.Run(w.t.Context(), st))
	synced := fs.Crash(nil)
	w.must(st.Close())
	return w.start(synced)
}

// keys returns the bucket's keys in a folder of a timeline.
func (w *world) keys(timeline uint64, folder string) []string {
	prefix := keyOf("", timeline) + "/" + folder
	return slices.DeleteFunc(w.bucket.Keys(), func(key string) bool { return !strings.HasPrefix(key, prefix) })
}

// wantWhole verifies every cut of a node's timeline.
func (n *node) wantWhole() {
	n.w.t.Helper()
	cuts, err := n.backup.List(n.w.t.Context())
	n.w.must(err)
	for _, c := range cuts {
		if c.Timeline != n.timeline() {
			continue
		}
		r, err := n.backup.Verify(n.w.t.Context(), c.Time)
		if err != nil || len(r.Problems) > 0 || r.Objects <= testShards {
			n.w.t.Fatalf("cut %d: %+v, %v", c.Sequence, r, err)
		}
	}
}
