package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

const smallObject = 4096

// fullValues returns values that each fill a small object.
func fullValues(count int) (values []string) {
	for i := range count {
		values = append(values, fmt.Sprint(i, strings.Repeat("x", smallObject)))
	}
	return values
}

// failPuts makes the puts fail whose keys meet a condition. They take effect with Land.
func (w *world) failPuts(fails func(key string) bool) {
	w.bucket.SetFaults(func(c buckettest.Call) (f buckettest.Fault) {
		if c.Op == buckettest.Put && fails(c.Key) {
			f = buckettest.Fault{Err: bucket.ErrUnavailable, Late: true}
		}
		return f
	})
}

// startWithSmallObjects starts a node whose first cut has the empty, untiered topic t.
func startWithSmallObjects(t *testing.T) (*world, *node) {
	w := newWorld(t)
	w.options.ObjectBytes = smallObject
	n := w.start(crashfs.New())
	n.create("t", 1, "remote.storage.enable", "false")
	n.cut()
	return w, n
}

func TestOneGroupFillsTheWindow(t *testing.T) {
	w, n := startWithSmallObjects(t)
	values := fullValues(windowObjects + 3) // too few for a new base
	w.putTime = time.Second
	n.write("t", values...)
	if w.putting != windowObjects {
		t.Errorf("%d objects are written at once, want %d", w.putting, windowObjects)
	}
	n.cut()
	w.restore(RestoreOptions{}).wantValues("t", values...)
}

func TestCutWaitsForAnObjectThatWasOvertaken(t *testing.T) {
	w, n := startWithSmallObjects(t)
	first := ""
	w.failPuts(func(key string) bool {
		if first == "" && strings.Contains(key, "/log/") {
			first = key
		}
		return key == first
	})
	values := fullValues(3)
	n.write("t", values...)
	made := n.request(false)
	w.advance(DefaultInterval)
	if made() || !strings.Contains(fmt.Sprint(n.backup.Status().Err), first) {
		t.Fatalf("without %s: %+v", first, n.backup.Status())
	}
	w.bucket.SetFaults(nil)
	w.until("the cut is made", made)
	n.wantWhole()
	w.restore(RestoreOptions{}).wantValues("t", values...)
}

// The base of one group takes very long. Meanwhile another group loses its log, and needs a base
// before there can be another cut.
func TestLargeBaseDelaysNoCut(t *testing.T) {
	w := newWorld(t)
	w.options.ObjectBytes = 1 << 20
	n := w.start(crashfs.New())
	large := n.backup.stream(n.create("large", 1, "remote.storage.enable", "false")[0].Shard())
	small := n.create("small", 1)[0].Shard()
	before := n.cut()
	n.write("large", slices.Repeat([]string{strings.Repeat("x", 300<<10)}, 26)...)
	n.cut()
	w.putTime = 10 * time.Second
	n.write("large", slices.Repeat([]string{strings.Repeat("x", 300<<10)}, 4)...)
	w.until("the large base is begun", func() bool { return large.copy != nil && large.copy.base.Objects > 0 })

	n.write("small", "a")
	n.backup.stream(small).restart(state.Position{})
	after := n.cut()
	if after.Position(small).Base.ID == before.Position(small).Base.ID || large.copy == nil {
		t.Errorf("the cut has waited for the large base, or the small group has no new one: %+v", after)
	}
	n.wantWhole()
	w.putTime = 0
	w.restore(RestoreOptions{}).wantValues("small", "a")
}

// A cluster's first manifest lands long after the cuts that followed it.
func TestLateFirstManifestIsWhole(t *testing.T) {
	w := newWorld(t)
	w.options.Retention = testRetention
	w.failPuts(func(key string) bool { return strings.Contains(key, "/cut/") })
	n := w.start(crashfs.New())
	n.tier("t")
	w.advance(3 * retryDelay)
	tiered := w.keys(n.timeline(), "data/")
	w.await(func(done func(error)) {
		n.Metadata.Topic("t").Partitions[0].DeleteRecords(nil, -1, func(_ record.Offset, err error) { done(err) })
	})
	made := n.request(true)
	w.advance(2 * retryDelay)
	w.bucket.SetFaults(nil)
	w.until("the cut is made", made)
	w.skip(testRetention / 2)
	if w.bucket.Land() == 0 {
		t.Fatal("no manifest is late")
	}
	n.wantWhole()
	if left := w.keys(n.timeline(), "data/"); !slices.Equal(left, tiered) {
		t.Errorf("of the tiered objects %v, only %v are left", tiered, left)
	}
}

// Run must return at once, although the bucket does not answer.
func TestRunEndsDuringAnUpload(t *testing.T) {
	w := newWorld(t)
	n := w.start(crashfs.New())
	n.create("t", 1)
	n.cut()
	n.write("t", "a")
	hanging := make(chan struct{}, 2*maxPuts)
	w.bucket.SetFaults(func(c buckettest.Call) (f buckettest.Fault) {
		if c.Op == buckettest.Put {
			hanging <- struct{}{}
			f.Wait = make(chan struct{})
		}
		return f
	})
	w.frozen, n.backup.o.Background = true, n.backup.putting.Go
	n.Metadata.ChangeBackup(&state.Request{}, func(record.Index, error) {})
	w.must(w.call(w.settle, func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		go func() {
			<-hanging
			cancel()
		}()
		n.backup.Run(ctx)
		return nil
	}))
}

// The restarted node has a replica of shard 5, and learns of shard 4 only when it replays its metadata.
func TestShardsThatANodeLearnsOfOutOfOrder(t *testing.T) {
	w := newWorld(t)
	fs, self := crashfs.New(), []record.NodeID{1}
	n := w.start(fs)
	n.checkpoint()
	w.frozen = true // a base would begin another checkpoint
	key := []byte("k")
	for _, cmd := range []member.Command{
		&member.Found{Node: 1, Key: key, Authority: member.Authority{Certificate: key, Key: key}, Info: member.Info{Peers: "host:1", Level: member.HighestLevel}},
		&member.Place{Shard: record.MetadataShard, Voters: self}, &member.Place{Shard: testShards, Voters: self},
		&member.AddShards{Places: []member.Place{{Shard: 4, Voters: self}, {Shard: 5, Voters: self}}},
	} {
		w.await(func(done func(error)) { n.Metadata.ChangeMembers(cmd, func(_ member.Result, err error) { done(err) }) })
	}
	w.await(func(done func(error)) { n.AddReplica(5, 0, self, done) })
	n.halt()
	n = w.open(fs, w.openStore(fs), nil)
	if !slices.Equal(n.Shards(), []record.ShardID{1, 2, 3, 5}) {
		t.Fatalf("the node starts with shards %v", n.Shards())
	}
	w.until("the node is ready", n.ready)
	w.await(func(done func(error)) { n.AddReplica(4, 0, self, done) })
	w.frozen = false
	if cut := n.cut(); len(cut.Positions) != 6 {
		t.Errorf("the cut has %+v", cut.Positions)
	}
	n.wantWhole()
}
