package backup

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

func TestPauseEndsByItselfAndIsThenRefused(t *testing.T) {
	w := newWorld(t)
	n := w.start(crashfs.New())
	g := n.host.Group(n.create("t", 1)[0].Shard())
	w.frozen = true
	var end replica.LogEnd
	w.await(func(done func(error)) {
		g.Pause(minPause, func(e replica.LogEnd, err error) { end = e; done(err) })
	})
	appended := false
	n.begin("t", 0, "a", func(err error) { appended = err == nil })
	w.settle()
	if appended {
		t.Fatal("a paused group has appended")
	}
	w.clock.Advance(minPause)
	w.settle()
	if !appended {
		t.Fatal("the pause has not ended")
	}
	var result error
	g.Unpause(end, func(err error) { result = err })
	w.settle()
	if !errors.Is(result, replica.ErrLogGrew) {
		t.Fatalf("a log that has grown is confirmed with %v", result)
	}
}

// A client writes to the partitions in turn, each time after the previous write is acknowledged.
// The backup's messages are often slower than the pause lasts.
func TestCutsHoldNoEffectWithoutItsCause(t *testing.T) {
	w := newWorld(t)
	w.options.Interval = 2 * time.Second
	nodes := w.startThree()
	n := nodes[0]
	partitions := n.create("t", testShards, "remote.storage.enable", "false")
	for i, p := range partitions { // each node leads one shard
		if leader := n.leaderOf(p.Shard()); leader != nodes[i] {
			w.await(func(done func(error)) { leader.HandOver(p.Shard(), nodes[i].NodeID(), done) })
		}
	}
	w.advance(time.Second)
	n.cut()
	w.delay = func() time.Duration { return time.Duration(w.rng.IntN(150)) * time.Millisecond }
	written, stop := 0, false
	var write func()
	write = func() {
		n.begin("t", written%testShards, "x", func(err error) {
			w.must(err)
			written++
			if !stop {
				w.clock.AfterFunc(15*time.Millisecond, write)
			}
		})
	}
	write()
	first := n.Metadata.Backup().Sequence
	w.until("there are enough cuts", func() bool { return n.Metadata.Backup().Kept.Sequence >= first+8 })
	stop = true
	w.advance(time.Second)
	timeline := n.timeline()
	cuts, err := List(t.Context(), w.bucket)
	w.must(err)
	for _, n := range nodes {
		n.halt()
	}
	var totals []record.Offset
	for _, c := range cuts[len(cuts)-8:] {
		r := w.restore(RestoreOptions{Timeline: timeline, At: c.Time})
		var ends []record.Offset
		for _, p := range r.Metadata.Topic("t").Partitions {
			ends = append(ends, p.Replica().HighWatermark())
		}
		if ends[0] < ends[1] || ends[1] < ends[2] || ends[0] > ends[2]+1 {
			t.Errorf("cut %d has %v records", c.Sequence, ends)
		}
		totals = append(totals, ends[0])
		r.halt()
	}
	if len(slices.Compact(totals)) < 7 {
		t.Errorf("the cuts were not made under load: %v", totals)
	}
}

func TestNewLeadersContinueTheBackup(t *testing.T) {
	w := newWorld(t)
	nodes := w.startThree()
	g := nodes[0].create("t", 1)[0].Shard()
	nodes[0].write("t", "a")
	before := nodes[0].cut()
	nodes[0].write("t", "b", "c")
	for _, n := range nodes {
		n.checkpoint() // followers must keep what the cut lacks
	}
	lost := nodes[0].leaderOf(record.MetadataShard)
	if leader := lost.leaderOf(g); leader != lost {
		w.await(func(done func(error)) { leader.HandOver(g, lost.NodeID(), done) })
	}
	w.advance(time.Second)
	lost.halt()
	w.advance(10 * time.Second)
	n := w.nodes[0]
	n.write("t", "d")
	for i, p := range n.cut().Positions {
		if p.Base.ID != before.Positions[i].Base.ID {
			t.Errorf("group %d has a new base", p.Group)
		}
	}
	r := w.restore(RestoreOptions{})
	r.wantValues("t", "a", "b", "c", "d")
	if m := r.Metadata.Members(); r.NodeID() != 4 || m.Founded() || len(m.Authority().Key) > 0 || len(r.Nodes()) != 1 {
		t.Errorf("the restored node is %d, in a cluster of %v", r.NodeID(), m.Nodes())
	}
	r.write("t", "e")
}

// The first base is read after records that the waiting cut needs have been deleted.
func TestBaseIsNotUsedForAnEarlierCut(t *testing.T) {
	w := newWorld(t)
	w.frozen = true
	n := w.start(crashfs.New())
	p := n.create("t", 1)[0]
	n.write("t", "a", "b")
	w.frozen = false
	w.until("a cut waits for the bases", func() bool { return n.backup.attempt != nil && n.backup.attempt.phase == phaseUpload })
	w.frozen = true
	w.await(func(done func(error)) { p.DeleteRecords(nil, 1, func(_ record.Offset, err error) { done(err) }) })
	w.frozen = false
	w.until("there is a cut", func() bool { return n.backup.Status().Cuts > 0 })
	r := w.restore(RestoreOptions{At: n.backup.Status().Oldest})
	if start := r.Metadata.Topic("t").Partitions[0].Replica().LogStartOffset(); start != 1 {
		t.Fatalf("the log starts at %d, but the base lacks that record", start)
	}
	r.wantValues("t", "b")
}

func TestIdleClusterWritesNothing(t *testing.T) {
	w := newWorld(t)
	n := w.start(crashfs.New())
	n.create("t", 1)
	n.cut()
	w.advance(3 * DefaultInterval)
	puts := w.bucket.Calls(buckettest.Put)
	w.advance(10 * DefaultInterval)
	if s := n.backup.Status(); w.bucket.Calls(buckettest.Put) != puts || s.Behind != 0 || s.Err != nil {
		t.Fatalf("%d more objects, %+v", w.bucket.Calls(buckettest.Put)-puts, s)
	}
	n.write("t", "a")
	w.advance(DefaultInterval + retryDelay)
	w.restore(RestoreOptions{}).wantValues("t", "a")
}

func TestOutage(t *testing.T) {
	w := newWorld(t)
	n := w.start(crashfs.New())
	g := n.create("t", 1)[0].Shard()
	before := n.cut()
	w.bucket.Fail(bucket.ErrUnavailable)
	n.write("t", "a")
	n.checkpoint()
	n.halt()
	n = w.start(n.fs)
	n.write("t", "b")
	n.checkpoint()
	w.advance((overdueIntervals + 1) * DefaultInterval)
	if s := n.backup.Status(); !s.Overdue || !errors.Is(s.Err, bucket.ErrUnavailable) {
		t.Errorf("during the outage: %+v", s)
	}
	w.bucket.SetFaults(nil)
	if after := n.cut(); after.Position(g).Base.ID != before.Position(g).Base.ID {
		t.Error("the log was not kept")
	}
	if s := n.backup.Status(); s.Overdue || s.Err != nil {
		t.Errorf("after the outage: %+v", s)
	}
	w.restore(RestoreOptions{}).wantValues("t", "a", "b")
}

func TestLostLogIsReplacedByABase(t *testing.T) {
	w := newWorld(t)
	n := w.start(crashfs.New())
	g := n.create("t", 1)[0].Shard()
	before := n.cut()
	n.write("t", "a")
	n.host.SetBackup(nil) // as if the limit of the kept log was exceeded
	n.checkpoint()
	n.host.SetBackup(n.backup)
	if after := n.cut(); after.Position(g).Base.ID == before.Position(g).Base.ID {
		t.Error("there is no new base")
	}
	n.wantWhole()
	w.restore(RestoreOptions{}).wantValues("t", "a")
}

// A manifest that lands after its writer has given up must not look like another cluster's.
func TestLatePuts(t *testing.T) {
	w := newWorld(t)
	n := w.start(crashfs.New())
	n.create("t", 1)
	n.cut()
	timeline := n.timeline()
	for _, folder := range []string{"/log/", "/cut/"} {
		w.failPuts(func(key string) bool { return strings.Contains(key, folder) })
		n.write("t", folder)
		made := n.request(false)
		w.advance(4 * retryDelay)
		if made() || w.bucket.Land() < 2 {
			t.Fatalf("the puts in %s have not failed", folder)
		}
		w.bucket.SetFaults(nil)
		w.until("the cut is made", made)
	}
	if n.timeline() != timeline {
		t.Error("the cluster has left its timeline")
	}
	n.wantWhole()
	w.restore(RestoreOptions{}).wantValues("t", "/log/", "/cut/")
}

func TestMalformedMessages(t *testing.T) {
	n := newWorld(t).start(crashfs.New())
	valid := (&message{phase: phaseUpload}).encode()
	for _, body := range [][]byte{nil, valid[:len(valid)-1], (&message{pause: time.Hour}).encode()} {
		if n.backup.Received(body) == nil {
			t.Errorf("%x is accepted", body)
		}
	}
	// A request may name a shard that has moved away, or that this node does not know yet.
	var reply []byte
	n.backup.o.Send = func(_ record.NodeID, m []byte) { reply = m }
	unknown := &message{phase: phasePause, from: 7}
	unknown.Group = 99
	if err := n.backup.Received(unknown.encode()); err != nil || !bytes.Contains(reply, []byte("not the leader")) {
		t.Errorf("a request about an unknown group is answered with %q, %v", reply, err)
	}
}
