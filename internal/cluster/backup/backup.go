package backup

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	state "github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// Options holds the dependencies and settings of a node's backup. The first six are required.
type Options struct {
	Broker *broker.Broker
	Host   *replica.Host
	Store  *store.Store
	Clock  clock.Clock
	Logger *slog.Logger
	// Open returns the bucket at a URL, with this node's credentials. It must not block.
	Open func(url string) (bucket.Bucket, error)
	// Send passes a message to Backup.Received on another node. It must not block, and may lose
	// the message. It is needed only in a cluster.
	Send func(to record.NodeID, message []byte)
	// Background runs a write to the bucket. Default: a new goroutine, for which Close waits.
	Background func(func())
	// Rand is the source of ids. Run reads it from two goroutines. Default: crypto/rand.Reader.
	Rand io.Reader
	// Interval and Retention default to DefaultInterval and DefaultRetention.
	Interval, Retention time.Duration
	// ObjectBytes is the size at which an object is ended; the threshold for a new base follows
	// from it. TakeOverDelay is the time from Resume until the lost cluster's objects may be
	// deleted. A test can scale both down. Defaults: 32 MiB, and Retention but at least an hour.
	ObjectBytes   int
	TakeOverDelay time.Duration
	// RetryFor is how long the operator's methods repeat a failed call of the bucket. With 0 they
	// never wait for the clock, as a simulator requires.
	RetryFor time.Duration
	// Inspecting marks a restored copy that makes no backup, and cannot be resumed.
	Inspecting bool
	// Key, if not nil, encrypts the metadata group's objects. It has 32 bytes, for AES-256.
	Key []byte
	// SecretsKey is the key of the access keys' secrets. It is backed up only with a Key.
	SecretsKey []byte
}

// Backup is one node's part of the backup. It does nothing until the cluster has a bucket. All
// methods may be called from any goroutine, but Step, Run and Close not concurrently.
type Backup struct {
	o          Options
	meta       *metadata.Metadata
	encryption encryption
	// streams has one element per group, in order, so the metadata group is the first. The uploader
	// replaces the list when shards are added.
	streams atomicptr.Pointer[[]*stream]
	// uploadedBytes counts since the node started.
	uploadedBytes atomic.Int64
	// putting holds the goroutines of the default Options.Background.
	putting sync.WaitGroup

	// The worker rounds owns b.leader, which is nil unless this node leads the metadata group. The
	// worker uploader owns b.uploads.
	rounds, uploader *worker
	leader           *leader
	uploads

	mu      sync.Mutex
	place   tier.Place // of b.bucket
	bucket  bucket.Bucket
	attempt *attempt
	// failures holds the last error of each activity that has not succeeded since.
	failures map[string]error
	// foreign is Status.Foreign.
	foreign string
	// behindSince is when a change was first seen that is in no manifest, on the monotonic clock.
	// It is valid while behind is set; behindCut is the newest cut at that time.
	behind      bool
	behindSince time.Duration
	behindCut   uint64
}

// New returns a node's backup and connects it to the host and the tiers. The broker must be open,
// and the host must not have run yet.
func New(o Options) (*Backup, error) {
	o.Interval, o.Retention = cmp.Or(o.Interval, DefaultInterval), cmp.Or(o.Retention, DefaultRetention)
	o.ObjectBytes, o.TakeOverDelay = cmp.Or(o.ObjectBytes, objectBytes), cmp.Or(o.TakeOverDelay, max(o.Retention, minTakeOverDelay))
	o.Rand = cmp.Or(o.Rand, rand.Reader)
	e, err := newEncryption(o.Key)
	if err != nil {
		return nil, err
	}
	b := &Backup{o: o, meta: o.Broker.Metadata, encryption: e, rounds: newWorker(), uploader: newWorker(), failures: map[string]error{}}
	if o.Background == nil {
		b.o.Background = b.putting.Go
	}
	atomicptr.Store(&b.streams, new([]*stream))
	b.addStreams()
	o.Host.SetBackup(b)
	o.Broker.Tiers.SetGuard(b)
	return b, nil
}

// groups lists all groups of the cluster, in order.
func (b *Backup) groups() []record.ShardID {
	return append([]record.ShardID{record.MetadataShard}, b.o.Broker.Shards()...)
}

// leaderOf returns a group's leader, or 0 if none is known.
func (b *Backup) leaderOf(g record.ShardID) record.NodeID {
	if g == record.MetadataShard {
		return b.meta.Controller()
	}
	leader, _ := b.o.Broker.Progress(g)
	return leader
}

// leads reports whether this node leads a group, and has applied all entries of earlier terms.
func (b *Backup) leads(g record.ShardID) bool {
	group := b.o.Host.Group(g)
	return group != nil && group.IsLeader()
}

// addStreams creates the streams of new groups. Groups are never removed, but they appear in any
// order: a restarted node knows its own replicas before its metadata has named the other shards.
func (b *Backup) addStreams() {
	groups := b.groups()
	if len(groups) == len(b.allStreams()) {
		return
	}
	all := make([]*stream, len(groups))
	for i, id := range groups {
		all[i] = cmp.Or(b.stream(id), &stream{id: id})
	}
	atomicptr.Store(&b.streams, &all)
}

func (b *Backup) allStreams() []*stream { return *atomicptr.Load(&b.streams) }

// stream returns a group's stream, or nil if it has none yet.
func (b *Backup) stream(g record.ShardID) *stream {
	all := b.allStreams()
	i, ok := slices.BinarySearchFunc(all, g, func(s *stream, g record.ShardID) int { return cmp.Compare(s.id, g) })
	if !ok {
		return nil
	}
	return all[i]
}

// NeedsLogAfter implements replica.Backup. A leader needs what it has not uploaded. Any other
// member needs what the latest cut lacks, because it would continue from there as leader.
func (b *Backup) NeedsLogAfter(g record.ShardID) (record.Index, bool) {
	s := b.stream(g)
	if s == nil || !b.enabled() || b.o.Broker.Gateway() || b.o.Inspecting {
		return 0, false
	}
	return cmp.Or(record.Index(s.uploaded.Load()), b.meta.Backup().Latest.Position(g).LogEnd), true
}

// HoldsExpiry implements replica.Backup.
func (b *Backup) HoldsExpiry() bool { return b.meta.Backup().Paused }

func (b *Backup) enabled() bool { return b.meta.HasObjectStorage() }

// Run does the work of Step until ctx is done, and then calls Close. Rounds have a goroutine of
// their own, so no upload waits for a listing or a deletion. Without a bucket Run has no timer.
func (b *Backup) Run(ctx context.Context) {
	defer b.Close()
	var rounds sync.WaitGroup
	defer rounds.Wait()
	rounds.Go(func() { b.drive(ctx, b.rounds, b.stepRounds) })
	rounds.Go(func() { b.watchForeign(ctx) })
	b.drive(ctx, b.uploader, b.stepUploads)
}

// Step does a bounded amount of work, and reports whether there was any. It blocks on the bucket
// and the disk. After false it must be called again within a second, or when the loops or
// Options.Background have run.
func (b *Backup) Step(ctx context.Context) bool {
	worked := b.stepRounds(ctx)
	return b.stepUploads(ctx) || worked
}

func (b *Backup) stepRounds(ctx context.Context) bool {
	worked := b.rounds.runInbox()
	if b.o.Broker.Gateway() || b.o.Inspecting {
		return worked
	}
	t, err := b.target() // stepUploads reports the error
	return err == nil && b.lead(ctx, t) || worked
}

func (b *Backup) stepUploads(ctx context.Context) bool {
	worked := b.uploader.runInbox()
	if !b.enabled() || b.o.Inspecting {
		return worked
	}
	b.watchDelay()
	if b.o.Broker.Gateway() { // it leads nothing, and need not have the bucket's credentials
		return worked
	}
	b.addStreams()
	t, err := b.target()
	b.report("opening the bucket", err)
	return err == nil && t.begun() && b.upload(ctx, t) || worked
}

// Close releases the checkpoints that are being copied, and waits for the writes, which end with
// the context that Step was given. It must be called before the store closes.
func (b *Backup) Close() {
	b.rounds.close()
	b.uploader.close()
	for _, s := range b.allStreams() {
		s.endCopy()
	}
	b.putting.Wait()
}

// target is the state of the backup at one moment, and the place that it is written to.
type target struct {
	timeline
	*state.Snapshot
	// url is the cluster's present setting, to which timeline.bucket belongs.
	url string
}

// begun reports whether the state belongs to the present bucket.
func (t *target) begun() bool { return t.URL == t.url }

func (b *Backup) target() (*target, error) {
	s := b.meta.Backup() // first, because the setting is published first
	setting := b.meta.TierSetting()
	if setting == nil || setting.URL == "" {
		return nil, b.noBackup()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.place != setting.Place {
		opened, err := b.o.Open(setting.URL)
		if err != nil {
			return nil, err
		}
		marked := tiers.RequireMarker(b.o.Broker.Tiers.Watch(opened), setting.Place)
		b.place, b.bucket = setting.Place, countingBucket{bucket.WithTimeout(marked, callTimeout), &b.uploadedBytes}
	}
	return &target{timeline{b.bucket, cmp.Or(s.Timeline, setting.Timeline)}, s, setting.URL}, nil
}

// retryingTarget is target for an operator's work, which no later round repeats.
func (b *Backup) retryingTarget() (*target, error) {
	t, err := b.target()
	if err == nil {
		t.bucket = b.Retry().Wrap(t.bucket)
	}
	return t, err
}

// Retry returns how the calls of the bucket that an operator waits for are repeated.
func (b *Backup) Retry() bucket.Retry { return bucket.Retry{Clock: b.o.Clock, For: b.o.RetryFor} }

// countingBucket adds the size of each stored object to a counter.
type countingBucket struct {
	bucket.Bucket
	bytes *atomic.Int64
}

// Put implements bucket.Bucket.
func (c countingBucket) Put(ctx context.Context, key string, data []byte) error {
	err := c.Bucket.Put(ctx, key, data)
	if err == nil {
		c.bytes.Add(int64(len(data)))
	}
	return err
}

// report records the outcome of an activity for Status, and logs the first of a series of
// failures.
func (b *Backup) report(activity string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		delete(b.failures, activity)
		return
	}
	if b.failures[activity] == nil && !errors.Is(err, context.Canceled) {
		b.o.Logger.Warn("the backup has failed and will try again", "while", activity, "error", err)
	}
	b.failures[activity] = err
}

// newID returns a random number other than 0.
func newID(random io.Reader) (uint64, error) {
	var id [8]byte
	if _, err := io.ReadFull(random, id[:]); err != nil {
		return 0, fmt.Errorf("drawing an id: %w", err)
	}
	return max(binary.BigEndian.Uint64(id[:]), 1), nil
}
