package backup

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

const testRetention = 3 * time.Hour

// startTiered starts a node that keeps cuts for testRetention, and has the tiered topic t.
func startTiered(t *testing.T) (*world, *node) {
	w := newWorld(t)
	w.options.Retention = testRetention
	n := w.start(crashfs.New())
	n.tier("t")
	return w, n
}

// release deletes all records of a topic, which releases its objects.
func (n *node) release(name string) {
	n.w.await(func(done func(error)) {
		n.Metadata.Topic(name).Partitions[0].DeleteRecords(nil, -1, func(_ record.Offset, err error) { done(err) })
	})
	n.cut()
}

func TestRetention(t *testing.T) {
	w, n := startTiered(t)
	old := n.cut()
	id := n.timeline()
	tiered, before := w.keys(id, "data/"), slices.Concat(w.keys(id, "base/"), w.keys(id, "log/"), w.keys(id, "cut/"))
	w.advance(time.Second)
	n.release("t")
	n.create("u", 1)
	n.write("u", "kept")
	w.until("the cut is made", n.request(true))

	w.skip(testRetention - time.Hour)
	if got := w.keys(id, "data/"); len(tiered) == 0 || len(got) < len(tiered) || n.backup.Status().Oldest.After(time.UnixMilli(old.Time)) {
		t.Fatalf("within the retention, %d of %d tiered objects are left: %+v", len(got), len(tiered), n.backup.Status())
	}
	n.wantWhole()

	w.skip(2 * time.Hour)
	left := w.bucket.Keys()
	for _, key := range slices.Concat(tiered, before) {
		// A base of an idle group can have the same index as its successor, and then stays.
		if slices.Contains(left, key) && !slices.Contains(w.keys(id, "base/"), key) {
			t.Errorf("%s is not deleted", key)
		}
	}
	if bases := w.keys(id, "base/0/"); len(bases) != 1 {
		t.Errorf("the metadata has the bases %v", bases)
	}
	n.wantWhole()

	w.skip(2 * testRetention)
	w.restore(RestoreOptions{}).wantValues("u", "kept") // the newest cut never expires
}

func TestChangedGroupGetsANewBaseDaily(t *testing.T) {
	w := newWorld(t)
	n := w.start(crashfs.New())
	g := n.create("t", 1)[0].Shard()
	n.write("t", "a")
	before := n.cut()
	n.write("t", "b")
	w.skip(rebaseAge)
	after := n.cut()
	if base := after.Position(g).Base; base.Index <= before.Position(g).Base.Index {
		t.Errorf("the base is still %+v", base)
	}
	n.wantWhole()
}

func TestCopyNeverChangesTheOriginal(t *testing.T) {
	w, n := startTiered(t)
	n.cut()
	id := n.timeline()
	n.halt()
	before := w.keys(id, "")
	r := w.restore(RestoreOptions{})
	w.must(w.call(w.settle, r.backup.Resume))
	r.release("t")
	w.skip(2 * testRetention)
	if after := w.keys(id, ""); !slices.Equal(after, before) {
		t.Errorf("the original had %v, and now has %v", before, after)
	}
}

func TestTakeOverDeletesOnlyAfterResume(t *testing.T) {
	w, n := startTiered(t)
	n.cut()
	id := n.timeline()
	n.halt()
	r := w.restore(RestoreOptions{TakeOver: true})
	r.release("t")
	before := w.keys(id, "")
	w.skip(2 * testRetention)
	w.must(w.call(w.settle, r.backup.Resume))
	w.skip(testRetention - time.Hour) // its cuts have long passed their retention
	if after := w.keys(id, ""); !slices.Equal(after, before) {
		t.Fatalf("the lost cluster had %v, and now has %v", before, after)
	}
	w.skip(2 * time.Hour)
	for _, folder := range []string{"data/", "base/", "log/", "cut/"} {
		if left := w.keys(id, folder); len(left) > 0 {
			t.Errorf("not deleted: %v", left)
		}
	}
	r.wantWhole()

	n = w.start(n.fs) // the cluster was not lost after all
	w.until("it has left its timeline", func() bool { return n.timeline() != id })
	n.cut()
	if s := n.Metadata.Backup(); !slices.Equal(s.Kept.Disowned, []uint64{id}) || len(r.backup.Status().Stopped) > 0 {
		t.Errorf("the old cluster has %+v, the new one %+v", s.Kept, r.backup.Status())
	}
	disowned, former := n.backup.Status().Disowned, n.Tiers.Status().Former
	if !slices.Contains(disowned, id) || !slices.Contains(former, id) {
		t.Errorf("the old cluster has lost the timelines %x, and has objects in %x", disowned, former)
	}
}

// Health warns of a lost timeline only if the timeline is listed as one that holds live objects.
func TestALeftTimelineIsListedAtOnce(t *testing.T) {
	w, n := startTiered(t)
	n.cut()
	id := n.timeline()
	w.advance(2 * time.Second)
	if former := n.Tiers.Status().Former; len(former) > 0 {
		t.Fatalf("the cluster has the timeline %x, and objects in the earlier ones %x", id, former)
	}
	s := n.Metadata.Backup()
	w.await(func(done func(error)) {
		leave := &state.Begin{Generation: s.Generation, Sequence: s.Sequence, URL: s.URL, Timeline: id + 1}
		n.Metadata.ChangeBackup(leave, func(_ record.Index, err error) { done(err) })
	})
	if former := n.Tiers.Status().Former; !slices.Equal(former, []uint64{id}) {
		t.Errorf("the cluster has left the timeline %x, and has objects in %x", id, former)
	}
}

func TestCopyOfADataFolderStopsAllDeleting(t *testing.T) {
	w, n := startTiered(t)
	n.create("u", 1)
	n.cut()
	id, folder := n.timeline(), n.fs.Crash(nil)
	n.write("u", "original")
	n.cut()

	twin := w.start(folder)
	w.until("the copy has left the timeline", func() bool { return twin.timeline() != id })
	twin.write("u", "copy")
	twin.cut()
	n.cut()
	for _, x := range []*node{n, twin} {
		if s := x.backup.Status(); !slices.Equal(s.Stopped, []uint64{id}) || n.timeline() != id {
			t.Fatalf("%+v", s)
		}
		x.wantWhole()
		x.release("t")
	}
	tiered := w.keys(id, "data/")
	w.skip(2 * testRetention)
	if !slices.Equal(w.keys(id, "data/"), tiered) {
		t.Fatal("objects were deleted without an owner")
	}

	var taken []uint64
	w.must(w.call(w.settle, func(ctx context.Context) (err error) { taken, err = n.backup.TakeOver(ctx, 0); return err }))
	w.skip(time.Minute)
	if left := w.keys(id, "data/"); !slices.Equal(taken, []uint64{id}) || len(left) > 0 || len(twin.backup.Status().Stopped) > 0 {
		t.Errorf("took %x; left %v; the copy has %+v", taken, left, twin.backup.Status())
	}
}

func TestTwoMarkersWithOneNumberLeaveNoOwner(t *testing.T) {
	w := newWorld(t)
	x := timeline{w.bucket, 7}
	for _, c := range []struct{ marker, names, want uint64 }{{1, 8, 8}, {1, 9, nobody}, {2, 9, 9}} {
		w.must(x.put(t.Context(), keyOf(x.ownerFolder(), c.marker, c.names), nil))
		if owner, _, err := x.owner(t.Context()); err != nil || owner != c.want {
			t.Errorf("after %+v the owner is %d (%v)", c, owner, err)
		}
	}
}

func TestWrongClockDeletesNoCutAndPinsNone(t *testing.T) {
	const year = 365 * 24 * time.Hour
	w, n := startTiered(t)
	n.cut()
	n.cut()
	before := w.keys(n.timeline(), "")
	w.clock.Jump(year)
	n.cut()
	n.cut()
	w.skip(time.Minute)
	left := w.bucket.Keys()
	for _, key := range before {
		if !slices.Contains(left, key) {
			t.Errorf("%s is deleted", key)
		}
	}
	cuts := []listedCut{{time: 10}, {time: 900}, {time: 901}, {time: 20}, {time: 902}}
	if got := cutTimes(cuts, 30); !slices.Equal(got, []int64{10, 20, 20, 20, 30}) {
		t.Errorf("the cuts expire by the times %v", got)
	}
}
