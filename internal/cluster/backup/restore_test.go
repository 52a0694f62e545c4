package backup

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

func (n *node) declare(spec broker.QueueSpec) {
	spec.Settings = queues.DefaultQueueSettings()
	n.w.await(func(done func(error)) {
		n.DeclareQueue(nil, &spec, func(_ *queues.Queue, _ bool, err error) { done(err) })
	})
}

func TestRestore(t *testing.T) {
	w := newWorld(t)
	w.frozen = true
	n := w.start(crashfs.New())
	n.create("t", 1)
	n.write("t", "in the base")
	w.frozen = false
	early := n.cut()
	w.advance(time.Second)
	n.write("t", "in the log")
	n.declare(broker.QueueSpec{Name: "durable", Durable: true})
	n.declare(broker.QueueSpec{Name: "exclusive", Exclusive: n.Queues.OpenSession()})
	var cut Cut
	w.must(w.call(w.tick, func(ctx context.Context) (err error) { cut, err = n.backup.Now(ctx, false); return err }))
	w.frozen = true
	n.write("t", "lost")
	n.halt()
	w.frozen = false

	var done, total int64
	r := w.restore(RestoreOptions{Progress: func(d, t int64) { done, total = d, t }})
	r.wantValues("t", "in the base", "in the log")
	if done == 0 || done != total {
		t.Errorf("the progress ends at %d of %d bytes", done, total)
	}
	if r.Queue("", "durable") == nil || r.Queue("", "exclusive") != nil {
		t.Error("the durable queue must be restored, and the exclusive one deleted")
	}
	if r.ClusterID() == n.ClusterID() || r.NodeID() != 2 || r.timeline() == cut.Timeline || !r.backup.Status().Paused {
		t.Errorf("node %d of cluster %x: %+v", r.NodeID(), r.ClusterID(), r.backup.Status())
	}
	if epoch := r.Metadata.Topic("t").Partitions[0].Epoch(); epoch <= 1000 {
		t.Errorf("the leader epoch is %d", epoch)
	}
	w.await(func(done func(error)) {
		r.Groups.AllocateProducerID(func(id int64, err error) {
			if id < 1<<32 {
				t.Errorf("the next producer id is %d", id)
			}
			done(err)
		})
	})

	r.write("t", "after")
	r.cut()
	if _, err := w.plan(RestoreOptions{}); !errors.Is(err, ErrWhichTimeline) || !strings.Contains(err.Error(), keyOf("", r.timeline())) {
		t.Errorf("with two timelines: %v", err)
	}
	w.restore(RestoreOptions{Timeline: r.timeline()}).wantValues("t", "in the base", "in the log", "after")
	w.restore(RestoreOptions{Timeline: cut.Timeline, At: time.UnixMilli(early.Time)}).wantValues("t", "in the base")
	if _, err := w.plan(RestoreOptions{Timeline: cut.Timeline, At: time.UnixMilli(1)}); !errors.Is(err, ErrNoCut) {
		t.Errorf("before the first cut: %v", err)
	}
}

func TestNothingExpiresUntilResume(t *testing.T) {
	w := newWorld(t)
	n := w.start(crashfs.New())
	n.create("t", 1, "retention.ms", "600000", "segment.ms", "60000")
	n.write("t", "old")
	n.cut()
	n.halt()
	w.clock.Advance(30 * time.Minute) // too little for the log clock's own hold
	r := w.restore(RestoreOptions{})
	w.skip(30 * time.Minute)
	r.halt()
	r = w.start(r.fs)
	w.skip(30 * time.Minute)
	r.wantValues("t", "old")
	w.must(w.call(w.settle, r.backup.Resume))
	w.must(r.backup.AwaitResumed(t.Context()))
	w.skip(10 * time.Minute)
	r.wantValues("t")
	if err := w.call(w.settle, r.backup.Resume); !errors.Is(err, ErrNotPaused) {
		t.Errorf("a second Resume: %v", err)
	}
}

// tier writes a topic with enough records for some objects, and waits until they are evicted.
func (n *node) tier(name string) {
	n.w.t.Helper()
	p := n.create(name, 1, "local.retention.ms", "1")[0]
	for range 8 {
		n.write(name, strings.Repeat("x", 2000))
	}
	n.w.until("the records are evicted", func() bool { return p.Replica().LocalStart() == 8 })
}

func TestTieredRecordsStayWhereTheyAre(t *testing.T) {
	w := newWorld(t)
	n := w.start(crashfs.New())
	n.tier("t")
	n.write("t", "tail")
	w.until("the cut is made", n.request(true))
	if s := n.backup.Status(); s.BaseBytes > 8000 {
		t.Errorf("the bases have %d bytes", s.BaseBytes)
	}
	p := w.restore(RestoreOptions{}).Metadata.Topic("t").Partitions[0]
	if p.Replica().LogStartOffset() != 0 ||
		p.Replica().LocalStart() < 8 ||
		p.Replica().TieredEnd() < p.Replica().LocalStart() ||
		p.Replica().HighWatermark() != 9 ||
		p.Replica().Tiered()[0].Timeline != n.timeline() {
		t.Errorf("local from %d, tiered up to %d, of %d to %d",
			p.Replica().LocalStart(), p.Replica().TieredEnd(), p.Replica().LogStartOffset(), p.Replica().HighWatermark())
	}
}

func TestEncryption(t *testing.T) {
	w := newWorld(t)
	key, secrets := bytes.Repeat([]byte{1}, 32), []byte("the key of the secrets")
	w.options.Key, w.options.SecretsKey = key, secrets
	n := w.start(crashfs.New())
	n.create("confidential-base", 1)
	w.until("the cut is made", n.request(true))
	n.declare(broker.QueueSpec{Name: "confidential-log", Durable: true})
	n.cut()
	n.wantWhole()
	for _, folder := range []string{"base/0/", "log/0/", "cut/"} {
		for _, name := range w.keys(n.timeline(), folder) {
			if data, _ := w.bucket.Get(t.Context(), name, 0, -1); bytes.Contains(data, []byte("confidential")) || bytes.Contains(data, secrets) {
				t.Errorf("%s is readable", name)
			}
		}
	}
	for _, wrong := range [][]byte{nil, bytes.Repeat([]byte{2}, 32)} {
		if _, err := w.plan(RestoreOptions{Key: wrong}); !errors.Is(err, ErrKey) {
			t.Errorf("with the key %x: %v", wrong, err)
		}
	}
	if r, err := w.plan(RestoreOptions{Key: key}); err != nil || !bytes.Equal(r.SecretsKey, secrets) {
		t.Fatalf("the key of the secrets is not restored: %v", err)
	}
	if r := w.restore(RestoreOptions{Key: key}); r.Metadata.Topic("confidential-base") == nil || r.Queue("", "confidential-log") == nil {
		t.Error("the metadata is not restored")
	}

	n.halt()
	w.options.Key = nil
	n = w.start(n.fs)
	made := n.request(false)
	w.advance(DefaultInterval)
	if made() || !errors.Is(n.backup.Status().Err, ErrKey) {
		t.Errorf("a node without the key goes on: %+v", n.backup.Status())
	}
	w.until("new bases end the encryption", n.request(true))
	if r, err := w.plan(RestoreOptions{Timeline: n.timeline()}); err != nil || r.SecretsKey != nil {
		t.Errorf("without a key: %+v, %v", r, err)
	}
}

func TestChangedKeyNeedsConfirmation(t *testing.T) {
	w := newWorld(t)
	oldKey, newKey := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	w.options.Key = oldKey
	n := w.start(crashfs.New())
	n.create("t", 1)
	cuts := func() {
		for range 4 {
			n.write("t", "a")
			n.cut()
		}
	}
	cuts()
	before, last := n.backup.Status().Key, n.Metadata.Backup().Sequence

	n.halt()
	w.options.Key = newKey
	n = w.start(n.fs)
	made := n.request(false)
	w.advance(2 * DefaultInterval)
	s := n.backup.Status()
	if made() || !errors.Is(s.Err, ErrKey) || !errors.Is(s.KeyErr, ErrKey) || !strings.Contains(s.Err.Error(), "needs key "+before.String()) {
		t.Fatalf("a node with another key goes on: %+v", s)
	}
	_, err := w.plan(RestoreOptions{Key: oldKey})
	w.must(err)

	w.until("new bases confirm the key", n.request(true))
	cuts()
	listed, err := n.backup.List(t.Context())
	w.must(err)
	for _, c := range listed {
		if want := map[bool]Fingerprint{true: before, false: s.Key}[c.Sequence <= last]; !c.Known || c.Key != want {
			t.Errorf("cut %d is listed with key %s, want %s", c.Sequence, c.Key, want)
		}
	}
	_, err = w.plan(RestoreOptions{Key: oldKey})
	if !errors.Is(err, ErrKey) || !strings.Contains(err.Error(), "needs key "+s.Key.String()) {
		t.Errorf("restoring with the old key: %v", err)
	}
	s = n.backup.Status()
	if s.Err != nil || s.KeyErr != nil || len(listed) < 8 {
		t.Errorf("with %d cuts: %+v", len(listed), s)
	}
}

func TestDamagedAndMissingObjects(t *testing.T) {
	w := newWorld(t)
	n := w.start(crashfs.New())
	g := n.create("t", 1)[0].Shard()
	n.cut()
	for _, v := range []string{"a", "b"} {
		n.write("t", v)
		n.cut()
	}
	from := timeline{w.bucket, n.timeline()}
	latest, generation := n.Metadata.Backup().Latest, n.Metadata.Backup().Generation
	p, meta := latest.Position(g), latest.Position(record.MetadataShard)
	log, err := from.logParts(t.Context(), &p)
	w.must(err)
	base := from.baseKey(meta.Group, &meta.Base, 0)
	w.bucket.Damage(base, 10)
	r, err := w.plan(RestoreOptions{})
	w.must(err)
	st := w.openStore(crashfs.New())
	if err := r.Run(t.Context(), st); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), base) {
		t.Errorf("restoring a damaged base: %v", err)
	}
	w.must(st.Close())
	w.must(w.bucket.Delete(t.Context(), log[0].key))
	if _, err := w.plan(RestoreOptions{}); !errors.Is(err, bucket.ErrNotFound) {
		t.Errorf("restoring a log with a gap: %v", err)
	}
	report, err := n.backup.Verify(t.Context(), time.Time{})
	if err != nil || len(report.Problems) != 2 || !errors.Is(report.Problems[0], ErrDamaged) ||
		!errors.Is(report.Problems[1], bucket.ErrNotFound) {
		t.Fatalf("%+v, %v", report, err)
	}
	for range 2 { // the second finds that the new bases replace the damaged ones
		w.must(w.call(w.settle, func(ctx context.Context) error { return n.backup.Repair(ctx, report) }))
		w.advance(DefaultInterval)
	}
	if got := n.Metadata.Backup().Generation; got != generation+1 {
		t.Errorf("the generation has gone from %d to %d", generation, got)
	}
	w.restore(RestoreOptions{}).wantValues("t", "a", "b")

	cuts := w.keys(n.timeline(), "cut/")
	w.bucket.Damage(cuts[len(cuts)-1], 10)
	report, err = n.backup.Verify(t.Context(), time.Time{})
	if err != nil || len(report.Problems) != 1 {
		t.Errorf("with a damaged manifest: %+v, %v", report, err)
	}
}

func TestNoCutWithoutTheMarker(t *testing.T) {
	w := newWorld(t)
	n := w.start(crashfs.New())
	n.create("t", 1)
	before, marker := n.cut(), n.Metadata.TierSetting().MarkerKey()
	w.must(w.bucket.Delete(t.Context(), marker))
	n.write("t", "a")
	made := n.request(false)
	w.advance(2 * DefaultInterval)
	err := n.backup.Status().Err
	if n.Metadata.Backup().Sequence != before.Sequence || err == nil || !strings.Contains(err.Error(), "marker") {
		t.Fatalf("after cut %d: %+v, %v", before.Sequence, n.Metadata.Backup(), err)
	}
	w.must(w.bucket.Put(t.Context(), marker, []byte(marker)))
	w.until("the cut is made", made)
	w.restore(RestoreOptions{}).wantValues("t", "a")
}

func TestEmptiedBucketGetsNewBases(t *testing.T) {
	w := newWorld(t)
	n := w.start(crashfs.New())
	n.create("t", 1)
	n.write("t", "a")
	n.cut()
	for _, folder := range []string{"base/", "log/", "cut/"} {
		for _, key := range w.keys(n.timeline(), folder) {
			w.must(w.bucket.Delete(t.Context(), key))
		}
	}
	w.advance(2 * DefaultInterval)
	w.restore(RestoreOptions{}).wantValues("t", "a")
}
