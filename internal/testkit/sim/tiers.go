package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	backupstate "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

// This file runs the nodes with object storage (ADR 49 and 50). bucket.go has the bucket's faults,
// audit.go checks the bucket during the run, and drill.go restores cuts at the end.

// The product's sizes and delays are scaled down, so that a run of minutes reaches every step.
const (
	bucketURL         = "file:///bucket"
	backupInterval    = 3 * time.Second
	backupObjectBytes = 32 << 10
	deleteDelay       = 4 * time.Second
	takeOverDelay     = 5 * time.Second
	coldCacheBytes    = 64 << 10
)

// WithTiers returns the options with object storage. The seed determines the details.
func (o Options) WithTiers() Options {
	rng := rand.New(rand.NewPCG(o.Seed, 0x71e25))
	o.Tiers, o.BackupRetention = true, 15*time.Second
	o.ObjectBytes = []int{4 << 10, 16 << 10, 64 << 10}[rng.IntN(3)]
	o.LocalBytes = []int64{0, 4 << 10, 4 << 10}[rng.IntN(3)]
	o.Crowded = rng.IntN(2) == 0
	o.BucketDelay = []time.Duration{time.Millisecond, 20 * time.Millisecond, 100 * time.Millisecond}[rng.IntN(3)]
	return o
}

// tiering is a cluster's use of a bucket.
type tiering struct {
	w      *world
	rng    *rand.Rand
	bucket *sharedBucket
	// fault is the present fault of the bucket, or nil. A call has last failed at the time failed.
	fault  *bucketFault
	failed time.Duration
	// messageDelay is the most that is added to the network's delay of the backup's messages.
	messageDelay time.Duration
	// auditing is set while a check uses a node's client, which then meets no fault.
	auditing bool
	// original is the timeline from which the cluster was restored as a copy, or 0.
	original uint64
	// rivaled is set once another cluster runs on a copy of a data folder.
	rivaled bool

	// deleted holds, for each tiered object that the cluster has deleted, what the deleting node had
	// applied in each group.
	deleted map[string][]record.Index
	// keys caches Object.Key.
	keys     map[tier.Object]string
	cuts     []writtenCut
	progress []progress
	drills   []drill
	// drillsAll makes every cut the subject of a drill.
	drillsAll bool
	// requested is the index of the request for the last cut, or 0.
	requested record.Index
}

func newTiering(w *world, b *sharedBucket) *tiering {
	return &tiering{
		w:       w,
		rng:     rand.New(rand.NewPCG(w.o.Seed, 200)),
		bucket:  b,
		deleted: map[string][]record.Index{},
		keys:    map[tier.Object]string{},
	}
}

// beginTiers creates the bucket and schedules its checks, before any node starts.
func (w *world) beginTiers() {
	t := newTiering(w, newSharedBucket(buckettest.NewMemory(w.clock.Now)))
	w.tiering = t
	w.every(time.Second, t.noteProgress)
	w.every(time.Second, t.auditEviction)
	w.every(5*time.Second, t.auditObjects)
	w.every(20*time.Second, t.auditCuts)
	for range 2 {
		w.after(upTo(t.rng, w.o.Safety), t.drillRandomCut)
	}
}

func (p *process) openBucket(string) (bucket.Bucket, error) {
	return bucketClient{p.n.w.tiering, p}, nil
}

// useBucket adds object storage to a broker's options, if the run has it.
func (p *process) useBucket(o *broker.Options) {
	n, t := p.n, p.n.w.tiering
	if t == nil {
		return
	}
	o.Tiers = tiers.Options{URL: bucketURL, Open: p.openBucket, ObjectBytes: n.w.o.ObjectBytes, DeleteDelay: deleteDelay, Background: p.spawn}
	// A load must not sleep in a coroutine, because a reader may wait for it on the simulator's
	// goroutine. It spends its latency in the queue instead, where such a reader runs it at once.
	o.Cold = store.ColdOptions{FS: n.disk, Dir: "data/cold", CacheBytes: coldCacheBytes, Background: func(load func()) {
		latency, _ := t.draw(n, buckettest.Get, "")
		p.later(latency, load)
	}}
}

// startBackup starts the node's backup, if the run has object storage.
func (p *process) startBackup(c clock.Clock, logger *slog.Logger) {
	w, t := p.n.w, p.n.w.tiering
	if t == nil {
		return
	}
	var err error
	p.backup, err = backup.New(backup.Options{
		Broker: p.broker, Host: p.host, Store: p.store, Clock: c, Logger: logger, Open: p.openBucket, Send: p.sendBackup, Rand: w.seeded(),
		Interval: backupInterval, Retention: w.o.BackupRetention, ObjectBytes: backupObjectBytes, TakeOverDelay: takeOverDelay,
		Background: p.spawn,
	})
	if err != nil {
		w.fail("node %d: %v", p.n.id, err)
		return
	}
	p.spawn(func() {
		for idle := time.Duration(0); p.sleep(upTo(t.rng, idle)); {
			idle = 200 * time.Millisecond
			if p.backup.Step(context.Background()) {
				idle = time.Millisecond
			}
		}
	})
}

// sendBackup carries a message of the backup, which may be lost or overtaken.
func (p *process) sendBackup(to record.NodeID, body []byte) {
	w, t := p.n.w, p.n.w.tiering
	if p.over() || w.cut[[2]record.NodeID{p.n.id, to}] || t.rng.Float64() < w.loss {
		return
	}
	w.after(upTo(t.rng, w.o.NetDelay+t.messageDelay), func() {
		n := w.node(to)
		if n == nil || n.down {
			return
		}
		n.run(func() {
			if err := n.backup.Received(body); err != nil {
				w.fail("node %d: %v", to, err)
			}
		})
	})
}

// requestCut asks for a cut as an operator does, and retries until the request is logged.
func (t *tiering) requestCut(newBases bool, then func(record.Index)) {
	w := t.w
	again := func() { w.after(500*time.Millisecond, func() { t.requestCut(newBases, then) }) }
	w.ask(w.randomNode(), 0, func(b *broker.Broker, reply func(func())) {
		if b.Metadata.TierSetting().URL == "" {
			reply(again)
			return
		}
		b.Metadata.ChangeBackup(&backupstate.Request{NewBases: newBases}, func(index record.Index, err error) {
			if err != nil {
				reply(again)
				return
			}
			reply(func() { then(index) })
		})
	}, again)
}

// heal asks for a last cut, which shows that the backup has recovered from all faults.
func (t *tiering) heal() {
	t.messageDelay = 0
	t.requestCut(false, func(index record.Index) { t.requested = index })
}

// failureMemory is longer than a node repeats the error of a failed load to its readers.
const failureMemory = 2 * time.Second

// unfinished says what the healed cluster still owes the bucket, "" if nothing.
func (t *tiering) unfinished() string {
	n := t.w.leader(record.MetadataShard)
	switch {
	case n == nil:
		return "nobody makes cuts"
	case t.requested == 0 || n.broker.Metadata.Backup().Kept.Covered < t.requested:
		return fmt.Sprintf("the last cut is not made; node %d reports %v and %v", n.id, n.broker.Tiers.Status().ChangeErr, n.backup.Status().Err)
	case t.w.clock.Mono() < t.failed+failureMemory:
		return "a call of the bucket has only just failed"
	}
	return ""
}

// crowdedDisk is a disk of which other programs use 85 %. A node then uploads small objects and
// the backlogs of queues, and evicts whatever is tiered.
type crowdedDisk struct{ *disk }

// GetDiskUsage implements vfs.FS.
func (d crowdedDisk) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	u, err := d.disk.GetDiskUsage(path)
	if d.capacity == 0 {
		others := u.TotalBytes / 100 * 85
		u.AvailBytes, u.UsedBytes = u.AvailBytes-others, u.UsedBytes+others
	}
	return u, err
}
