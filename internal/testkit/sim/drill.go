package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	backupstate "github.com/polylog-mq/polylog/internal/state/backup"
	memberstate "github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

// drill is the restore of one cut from a copy of the bucket, as if the cluster had been destroyed
// when the copy was taken. Drills run at the end, when the clients' history is complete.
type drill struct {
	cut    writtenCut
	bucket *buckettest.Memory
}

// drillRandomCut plans a drill of a kept cut. In half of the cases it takes the oldest, whose
// objects are deleted next.
func (t *tiering) drillRandomCut() {
	if kept := t.keptCuts(); len(kept) > 0 {
		t.planDrill(kept[t.rng.IntN(2)*t.rng.IntN(len(kept))])
	}
}

// planDrill copies the bucket without the manifests that follow a cut. A restore could not select
// the cut by its time, because clocks jump.
func (t *tiering) planDrill(c writtenCut) {
	d := drill{cut: c, bucket: t.bucket.Clone()}
	folder := fmt.Sprintf("%016x/cut/", c.timeline)
	for _, key := range d.bucket.Keys() {
		if key > c.key && strings.HasPrefix(key, folder) {
			_ = d.bucket.Delete(context.Background(), key) // the copy has no faults
		}
	}
	t.drills = append(t.drills, d)
}

// verify checks the bucket a last time, and runs the drills and one of the newest cut.
func (t *tiering) verify() {
	t.auditObjects()
	t.auditCuts()
	kept := t.keptCuts()
	if len(kept) == 0 {
		t.w.fail("the bucket has no cut")
		return
	}
	t.planDrill(kept[len(kept)-1])
	for i := 0; i < len(t.drills) && t.w.failure == nil; i++ {
		t.w.runDrill(&t.drills[i])
	}
	t.auditLeaks()
}

// runDrill restores a cut in a world of its own, and checks it against this world's history.
func (w *world) runDrill(d *drill) {
	w.note("--- restoring cut %d", d.cut.sequence)
	r := w.newGuest(clock.NewVirtual(w.clock.Now().Add(w.fastest)), newSharedBucket(d.bucket))
	defer r.close()
	cover := w.cover
	if n := r.restore(d.cut.timeline, w.tiering.rng.IntN(2) == 0); n != nil {
		(&restored{w: w, r: r, n: n, cut: &d.cut}).verify()
	}
	w.cover = cover
	w.cover.Restores++
	w.note("the restored cluster has the trace %x", r.hash)
	if err := errors.Join(w.failure, r.failure); err != nil {
		w.failure = fmt.Errorf("after a restore of cut %d: %w", d.cut.sequence, err)
	}
}

// newGuest returns the world of a second cluster. It has no faults and no node yet.
func (w *world) newGuest(c *clock.Virtual, b *sharedBucket) *world {
	o := w.o
	o.Seed, o.Nodes, o.Jobs = w.tiering.rng.Uint64(), 1, false // another seed, or it would draw the same ids
	o.Connectors = false                                       // the outside systems belong to the original
	g := newWorld(o)
	g.clock, g.healed, g.loss = c, true, 0
	g.tiering = newTiering(g, b)
	return g
}

// restore restores a timeline's newest cut and starts the world's only node on it, after a power
// cut. It returns nil after a failure.
func (w *world) restore(timeline uint64, takeOver bool) *node {
	if !takeOver {
		w.tiering.original = timeline
	}
	n := &node{w: w}
	err := n.restoreDisk(backup.RestoreOptions{
		URL: bucketURL, Bucket: bucketClient{t: w.tiering}, Clock: w.clock, Logger: slog.New(slog.DiscardHandler),
		Timeline: timeline, TakeOver: takeOver, Rand: w.seeded(), Downloads: 1,
	})
	if err != nil {
		w.fail("restoring: %v", err)
		return nil
	}
	return w.startOnly(n)
}

// restoreDisk gives the node its disk and its id.
func (n *node) restoreDisk(o backup.RestoreOptions) error {
	w, d := n.w, newDisk()
	defer d.wipe()
	plan, err := backup.PlanRestore(context.Background(), o)
	if err != nil {
		return err
	}
	s, err := store.Open(store.Options{
		FS:          d,
		Dir:         "data",
		WALFileSize: w.o.WALFile,
		Salt:        w.seeded(),
		Clock:       w.clock,
		Replicated:  replica.Replicated,
	})
	if err != nil {
		return err
	}
	err = plan.Run(context.Background(), s)
	meta, _ := s.Meta()
	n.id, n.disk = meta.Node, d.crash(w.disks.Uint64(), 0)
	return errors.Join(err, s.Close())
}

// startOnly starts the only node of a guest. It returns nil after a failure.
func (w *world) startOnly(n *node) *node {
	w.nodes, w.machines = []*node{n}, []*node{n}
	n.installed, n.listened = memberstate.HighestLevel, true
	if err := n.start(); err != nil {
		w.fail("%v", err)
		return nil
	}
	return n
}

// resumeRestored ends the pause after a restore.
func (w *world) resumeRestored() {
	w.operate("resuming", func(b *broker.Broker, done func(error)) {
		b.Metadata.ChangeBackup(&backupstate.Resume{}, func(_ record.Index, err error) { done(err) })
	})
}

// operate sends an operator's request to the leader of the metadata group, which must carry it out.
func (w *world) operate(what string, do func(*broker.Broker, func(error))) {
	w.ask(w.leader(record.MetadataShard), 10*time.Second, func(b *broker.Broker, reply func(func())) {
		do(b, func(err error) {
			reply(func() {
				if err != nil {
					w.fail("%s: %v", what, err)
				}
			})
		})
	}, func() { w.fail("%s: no answer", what) })
}

// insist repeats a request at the leader of the metadata group until it succeeds, and returns as
// await does.
func (w *world) insist(what string, do func(*broker.Broker, func(error))) bool {
	last, asking := errors.New("no answer"), false
	return w.await(func() string {
		if last == nil {
			return ""
		}
		if !asking {
			asking = true
			w.ask(w.leader(record.MetadataShard), 10*time.Second, func(b *broker.Broker, reply func(func())) {
				do(b, func(err error) { reply(func() { last, asking = err, false }) })
			}, func() { asking = false })
		}
		return fmt.Sprintf("%s: %v", what, last)
	})
}

// await runs a world that has a clock of its own until waitsFor returns "". It reports whether
// that has happened in time, and without a failure.
func (w *world) await(waitsFor func() string) bool {
	for end := w.clock.Mono() + w.o.Liveness; w.failure == nil; w.until(w.clock.Mono() + 200*time.Millisecond) {
		what := waitsFor()
		if what == "" {
			return true
		}
		if w.clock.Mono() > end {
			w.fail("no progress: %s", what)
		}
	}
	return false
}
