package tierstest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

func TestUploadEvictAndCrash(t *testing.T) {
	n := start(t, "a")
	p := n.create("t", "local.retention.bytes=50000")
	n.write(p, 200)
	n.Advance(3 * time.Second)
	objects := p.Replica().Tiered()
	if kept := p.Replica().HighWatermark() - p.Replica().LocalStart(); len(objects) < 5 || kept < 45 || kept > 85 {
		t.Fatalf("%d objects, and %d local records", len(objects), kept)
	}
	n.wantWhole(p)
	if s := n.Tiers.Status(); s.Objects != int64(len(objects)) || s.Bytes != s.UploadedBytes || s.Err != nil {
		t.Errorf("status %+v", s)
	}
	n.crash()
	p = n.partition("t")
	if !slices.Equal(p.Replica().Tiered(), objects) {
		t.Fatalf("after the crash the objects are %v", p.Replica().Tiered())
	}
	n.write(p, 100)
	n.Advance(3 * time.Second)
	n.wantWhole(p)
	if r := n.verify(); r.Objects <= int64(len(objects)) || len(r.Missing)+len(r.Unknown) > 0 {
		t.Errorf("report %+v", r)
	}
}

func TestWhatIsUploaded(t *testing.T) {
	n := start(t, "a")
	n.write(n.create("off", "remote.storage.enable=false"), 100)
	n.write(n.create("no-copy", "remote.log.copy.disable=true"), 100)
	n.write(n.create("compacted", "cleanup.policy=compact"), 100)
	n.CreateQueue("queue")
	n.write(n.partition("queue"), 100)
	small, brief := n.create("small"), n.create("brief", "local.retention.ms=20000")
	n.write(small, 3)
	n.write(brief, 1)
	n.Advance(15 * time.Second)
	if n.stored() != 0 {
		t.Fatalf("the bucket has %v", n.bucket().Keys())
	}
	n.Advance(10 * time.Second)
	if n.stored() != 1 || brief.Replica().LocalStart() != 1 {
		t.Fatalf("after local.retention.ms the bucket has %v, and the local log starts at %d", n.bucket().Keys(), brief.Replica().LocalStart())
	}
	n.skip(24 * time.Hour)
	if n.stored() != 2 || small.Replica().TieredEnd() != 3 || small.Replica().LocalStart() != 0 {
		t.Fatalf("after a day the bucket has %v, and the local log starts at %d", n.bucket().Keys(), small.Replica().LocalStart())
	}
	queue := n.partition("queue")
	n.write(queue, 1000)
	n.Advance(3 * time.Second)
	if queue.Replica().TieredEnd() < 1000 {
		t.Errorf("a long queue is tiered up to %d", queue.Replica().TieredEnd())
	}
	n.wantWhole(queue)
}

func TestAFullDiskEvictsOnlyTieredRecords(t *testing.T) {
	n := start(t, "a")
	p, off := n.create("t"), n.create("off", "remote.storage.enable=false")
	n.write(p, 70)
	n.write(off, 70)
	n.Advance(3 * time.Second)
	end := p.Replica().TieredEnd()
	if end == 0 || end == 70 || p.Replica().LocalStart() != 0 {
		t.Fatalf("with room on the disk, %d records are tiered and %d evicted", end, p.Replica().LocalStart())
	}
	n.disk.used = 75
	n.Advance(5 * time.Second)
	if p.Replica().TieredEnd() != end || p.Replica().LocalStart() != end {
		t.Fatalf("at 75%%, %d records are tiered and %d evicted", p.Replica().TieredEnd(), p.Replica().LocalStart())
	}
	n.disk.used = 85
	n.Advance(6 * time.Second)
	if p.Replica().LocalStart() != 70 || off.Replica().LocalStart() != 0 {
		t.Fatalf("at 85%%, %d and %d records are evicted", p.Replica().LocalStart(), off.Replica().LocalStart())
	}
	n.wantWhole(p)
}

func TestTheCacheGivesWayOnAShortDisk(t *testing.T) {
	n := start(t, "a")
	p := n.create("t", "local.retention.bytes=0")
	for _, used := range []uint64{50, 85, 50} {
		n.write(p, 100)
		n.disk.used = used
		n.Advance(5 * time.Second)
		n.wantWhole(p)
		if cached := n.Cold().Status().CachedBytes; (cached == 0) != (used == 85) {
			t.Errorf("at %d%% the cache holds %d bytes", used, cached)
		}
	}
}

func TestAnOutageLosesAndLeaksNothing(t *testing.T) {
	n := start(t, "a")
	n.Tiers.SetGuard(&guard{fate: tiers.Delete})
	p := n.create("t", "local.retention.bytes=0")
	n.bucket().SetFaults(func(c buckettest.Call) buckettest.Fault {
		if c.Op == buckettest.Put {
			return buckettest.Fault{Err: bucket.ErrDenied, Late: true}
		}
		return buckettest.Fault{}
	})
	n.write(p, 100)
	n.Advance(2 * time.Minute)
	s := n.Tiers.Status()
	if !errors.Is(s.Err, bucket.ErrDenied) || !n.Tiers.Unreachable() ||
		s.FailedUploads != 1 || s.Released != 1 || s.WaitingBytes < 100*recordBytes {
		t.Fatalf("status %+v", s)
	}
	if p.Replica().TieredEnd() != 0 || p.Replica().LocalStart() != 0 {
		t.Fatalf("%d records are tiered and %d evicted", p.Replica().TieredEnd(), p.Replica().LocalStart())
	}
	n.bucket().SetFaults(func(buckettest.Call) buckettest.Fault { return buckettest.Fault{} })
	n.Advance(time.Minute)
	n.bucket().Land()
	if p.Replica().LocalStart() != 100 || n.Tiers.Unreachable() || n.stored() != len(p.Replica().Tiered())+1 {
		t.Fatalf("%d records are evicted, and the bucket has %v", p.Replica().LocalStart(), n.bucket().Keys())
	}
	n.skip(time.Hour)
	if n.stored() != len(p.Replica().Tiered()) {
		t.Errorf("the late object is still there: %v", n.bucket().Keys())
	}
	n.wantWhole(p)
}

func TestAnUploadThatACrashInterruptsIsAborted(t *testing.T) {
	n := start(t, "a")
	n.write(n.create("t"), 40)
	n.Clock.Advance(time.Second)
	for n.stored() == 0 && n.Step() {
	}
	if n.stored() != 1 || n.partition("t").Replica().TieredEnd() != 0 {
		t.Fatalf("the node has not stopped between the put and Add: %v", n.bucket().Keys())
	}
	n.Tiers.Close()
	n.Node = n.Crash(false)
	n.Advance(5 * time.Second)
	if s := n.Tiers.Status(); s.Objects != 1 || s.Released != 1 || n.stored() != 2 {
		t.Errorf("status %+v, and the bucket has %v", s, n.bucket().Keys())
	}
	n.wantWhole(n.partition("t"))
}

func TestDeleting(t *testing.T) {
	n := start(t, "a")
	p := n.create("t")
	n.write(p, 100)
	n.Advance(3 * time.Second)
	all := len(p.Replica().Tiered())
	p.DeleteRecords(nil, p.Replica().Tiered()[1].Last, func(record.Offset, error) {})
	n.Settle()
	want := func(when string, stored int, released int64) {
		t.Helper()
		if s := n.Tiers.Status(); n.stored() != stored || s.Released != released {
			t.Fatalf("%s: %d objects are stored, and the status is %+v", when, n.stored(), s)
		}
	}
	n.skip(time.Hour)
	want("without a guard", all, 1)
	g := &guard{fate: tiers.Keep}
	n.Tiers.SetGuard(g)
	n.skip(0)
	want("under a backup", all, 1)
	*g = guard{tiers.Delete, errors.New("another cluster")}
	n.skip(0)
	want("after the guard's error", all, 1)
	g.err = nil
	n.skip(0)
	want("with the guard's consent", all-1, 0)
	n.wantWhole(p)

	n.bucket().Fail(bucket.ErrUnavailable)
	if err := n.Delete("t"); err != nil {
		t.Fatalf("deleting a topic during an outage: %v", err)
	}
	n.bucket().Fail(nil)
	n.skip(50 * time.Minute)
	want("within an hour", all-1, int64(all-1))
	g.fate = tiers.Forget
	n.skip(10 * time.Minute)
	want("for another cluster's objects", all-1, 0)
	if r := n.verify(); len(r.Unknown) != all-1 {
		t.Errorf("report %+v", r)
	}
}

func TestAnEmptiedBucketStopsEviction(t *testing.T) {
	n := start(t, "a")
	p := n.create("t")
	n.write(p, 100)
	n.Advance(3 * time.Second)
	for _, key := range n.bucket().Keys() {
		if err := n.bucket().Delete(context.Background(), key); err != nil {
			t.Fatal(err)
		}
	}
	n.Advance(2 * time.Minute)
	n.disk.used = 85
	n.Advance(time.Minute)
	err := n.Tiers.Status().Err
	if p.Replica().LocalStart() != 0 || len(n.bucket().Keys()) != 0 || err == nil || !strings.Contains(err.Error(), "marker") {
		t.Errorf("%d records are evicted, the bucket has %v, and the error is %v", p.Replica().LocalStart(), n.bucket().Keys(), err)
	}
	if r := n.verify(); len(r.Missing) == 0 || !slices.Equal(r.Missing, p.Replica().Tiered()) {
		t.Errorf("report %+v", r)
	}
	n.restart("a")
	n.Advance(time.Minute)
	if local := n.partition("t").Replica().LocalStart(); local != 0 {
		t.Errorf("after a restart %d records are evicted", local)
	}
}

func TestTheURLChangesOnlyToAPlaceWithAllObjects(t *testing.T) {
	n := start(t, "a")
	n.write(n.create("t"), 100)
	n.Advance(3 * time.Second)
	timeline := n.Tiers.Status().Timeline
	n.restart("")
	n.write(n.partition("t"), 100)
	n.Advance(5 * time.Second)
	end := n.partition("t").Replica().TieredEnd()
	if end < 150 {
		t.Fatalf("without the setting, the records are tiered up to %d", end)
	}
	n.restart("b")
	p := n.partition("t")
	n.write(p, 100)
	n.Advance(time.Minute)
	if s := n.Tiers.Status(); s.URL != "a" || s.NextURL != "b" || s.ChangeErr == nil || p.Replica().TieredEnd() != end {
		t.Fatalf("status %+v, and the records are tiered up to %d", s, p.Replica().TieredEnd())
	}
	n.buckets["b"] = n.bucket().Clone()
	n.Advance(time.Minute)
	s := n.Tiers.Status()
	if s.URL != "b" || s.NextURL != "" || s.ChangeErr != nil || s.Timeline != timeline || p.Replica().TieredEnd() == end {
		t.Fatalf("status %+v, and the records are tiered up to %d", s, p.Replica().TieredEnd())
	}
	n.wantWhole(p)
}

func TestAnOverlongURLIsNotLogged(t *testing.T) {
	n := start(t, "")
	cmd := &tier.Propose{Place: tier.Place{URL: strings.Repeat("x", tier.MaxURLLen+1)}}
	if err := n.Ask(func(done func(error)) { n.Metadata.ChangeTierSetting(cmd, done) }); err == nil {
		t.Error("the URL was accepted")
	}
}

// The refused creation is in the log. A replay that accepted it would shift the ids of later topics.
func TestRemoteStorageNeedsTheURLInTheLog(t *testing.T) {
	n := start(t, "")
	enable := metadata.Config{Name: "remote.storage.enable", Value: " TRUE"}
	if _, err := n.TryCreate("refused", 1, enable); !errors.Is(err, topic.ErrInvalidConfig) {
		t.Fatal(err)
	}
	id := n.create("t").ID()
	if _, err := n.Alter("t", metadata.ConfigChange{Name: enable.Name, Value: enable.Value}); !errors.Is(err, topic.ErrInvalidConfig) {
		t.Fatal(err)
	}
	n.restart("a")
	n.Advance(5 * time.Second)
	n.Create("accepted", 1, enable)
	n.crash()
	if n.Metadata.Topic("refused") != nil || n.Metadata.Topic("accepted") == nil || n.partition("t").ID() != id {
		t.Error("the replay has changed the topics")
	}
}

func TestUploadRate(t *testing.T) {
	n := start(t, "a")
	n.options.UploadRate = objectBytes / 10
	n.restart("a")
	p := n.create("t")
	n.write(p, 400)
	n.Advance(35 * time.Second)
	if got := len(p.Replica().Tiered()); got < 3 || got > 5 {
		t.Errorf("%d objects in 35 s", got)
	}
}

func TestAnUnmountedFolderGetsNoRecords(t *testing.T) {
	for _, duringPut := range []bool{false, true} {
		n := start(t, "a")
		p, marker := n.create("t", "local.retention.bytes=0"), n.Metadata.TierSetting().MarkerKey()
		unmounted := !duringPut
		n.bucket().SetFaults(func(c buckettest.Call) buckettest.Fault {
			unmounted = unmounted || c.Op == buckettest.Put
			if unmounted && c.Key == marker {
				return buckettest.Fault{Err: bucket.ErrNotFound}
			}
			return buckettest.Fault{}
		})
		n.write(p, 100)
		n.Advance(15 * time.Second)
		err := n.Tiers.Status().Err
		if p.Replica().TieredEnd() != 0 || p.Replica().LocalStart() != 0 || err == nil || !strings.Contains(err.Error(), "marker") {
			t.Fatalf("%d records are tiered and %d evicted, and the error is %v", p.Replica().TieredEnd(), p.Replica().LocalStart(), err)
		}
		if !duringPut && n.stored() != 0 {
			t.Errorf("the folder has %v", n.bucket().Keys())
		}
		n.bucket().Fail(nil)
		n.Advance(time.Minute)
		if p.Replica().LocalStart() != 100 {
			t.Errorf("with the folder back, %d records are evicted", p.Replica().LocalStart())
		}
		n.wantWhole(p)
	}
}

func TestAFutureTimestampDoesNotBlockEviction(t *testing.T) {
	n := start(t, "a")
	p := n.create("t", "local.retention.ms=60000", "message.timestamp.after.max.ms=9223372036854775807")
	n.MustAppend(p, brokertest.At(n.Clock.Now().AddDate(1, 0, 0).UnixMilli(), "from next year"))
	n.write(p, 100)
	n.Advance(30 * time.Second)
	if r := p.Replica(); r.TieredEnd() == 0 || r.LocalStart() != 0 {
		t.Fatalf("within the local retention: tiered up to %d, local from %d", r.TieredEnd(), r.LocalStart())
	}
	n.Advance(2 * time.Minute)
	if got := p.Replica().LocalStart(); got != 101 {
		t.Errorf("after the local retention, the records from %d on are local", got)
	}
}
