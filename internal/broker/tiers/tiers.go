package tiers

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

// ErrNoStorage reports that the cluster has no object storage.
var ErrNoStorage = errors.New("the cluster has no object storage")

// Options holds a node's settings for object storage. With the zero value, the node uses the
// cluster's bucket, if there is one, without credentials.
type Options struct {
	// URL is the bucket that this node wants the cluster to use; "" accepts the cluster's.
	URL string
	// Open returns the bucket at a URL without any I/O. Default: bucket.Open.
	Open func(url string) (bucket.Bucket, error)
	// ReadOnly keeps the node from writing or deleting any object. URL is then ignored.
	ReadOnly bool
	// UploadRate limits the node's uploads, in bytes per second, unless its disk is short. 0 means
	// no limit.
	UploadRate int64
	// ObjectBytes is the size of a full object. All other size thresholds follow from it, so a test
	// can scale them down. Default 32 MiB.
	ObjectBytes int
	// DeleteDelay is how long a released object stays, so that a test can shorten it. Default: an
	// hour.
	DeleteDelay time.Duration
	// Background runs work that waits for the disk or the bucket. Default: a new goroutine.
	Background func(func())
}

// Metadata is the part of the metadata that tiers use; see metadata.Metadata.
type Metadata interface {
	TierSetting() *tier.Setting
	WatchTierSetting(changed func())
	ChangeTierSetting(cmd tier.LocationCommand, done func(error))
	ChangeTierMark(cmd topic.CatalogCommand, done func(error))
	DynamicSettings() *dynamic.Snapshot
}

// Tiers is a node's use of object storage. All methods may be called from any goroutine. Callbacks
// run on any goroutine, possibly before the method returns, and must not block.
type Tiers struct {
	opts     Options
	node     *shard.Node
	store    *store.Store
	metadata Metadata
	watch    *bucket.Watch
	// ready is set by Start.
	ready <-chan struct{}
	// freedAt is when the disk's usage will reflect the last eviction for space, on the monotonic
	// clock. Only tick uses it.
	freedAt time.Duration
	// slowdown has a lock of its own.
	slowdown slowdown

	ctx     context.Context //nolint:containedctx // it ends with Close, and interrupts the background requests
	cancel  context.CancelFunc
	running sync.WaitGroup // the goroutines of Tiers.background

	// mu guards the remaining fields. It is never held during a callback or a request.
	mu       sync.Mutex
	timer    clock.Timer // nil until the node or the cluster has a URL
	workers  []*worker
	opened   openedBucket
	location locationState
	uploads  uploadQueue
	deletes  deleteState
}

// openedBucket caches the result of Options.Open.
type openedBucket struct {
	url    string
	bucket bucket.Bucket
	err    error
}

// New returns a node's Tiers, which does nothing before Start.
func New(n *shard.Node, s *store.Store, m Metadata, o Options) *Tiers {
	o.ObjectBytes, o.DeleteDelay = cmp.Or(o.ObjectBytes, defaultObjectBytes), cmp.Or(o.DeleteDelay, deleteDelay)
	if o.Open == nil {
		o.Open = func(url string) (bucket.Bucket, error) { return bucket.Open(url, bucket.Access{}) }
	}
	t := &Tiers{opts: o, node: n, store: s, metadata: m, watch: bucket.NewWatch(n.Clock.Mono)}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	n.ProducersMustWait, n.MayEvict = t.producersMustWait, t.mayEvict
	n.RegisterQuery(func() shard.Query { return new(usageQuery) })
	n.RegisterQuery(func() shard.Query { return new(objectsQuery) })
	return t
}

// Start is called once, when all shards are open. Nothing is uploaded or deleted until ready is
// closed, which must mean that this node has caught up with the metadata log.
func (t *Tiers) Start(ready <-chan struct{}) {
	t.ready = ready
	t.metadata.WatchTierSetting(t.settingChanged)
	t.settingChanged()
}

// Close cancels the requests to the bucket, and waits until no goroutine uses the store.
func (t *Tiers) Close() {
	t.mu.Lock()
	t.cancel()
	if t.timer != nil {
		t.timer.Stop()
	}
	t.mu.Unlock()
	t.running.Wait()
}

// setting returns the cluster's setting, which is empty on a node that has no metadata yet.
func (t *Tiers) setting() *tier.Setting {
	if s := t.metadata.TierSetting(); s != nil {
		return s
	}
	return &tier.Setting{}
}

// Bucket returns the cluster's bucket and timeline; ok is false if there is none, or if this node
// cannot open it. It does no I/O. The bucket changes when the operator moves it; see Status.URL.
func (t *Tiers) Bucket() (b bucket.Bucket, timeline uint64, ok bool) {
	s := t.setting()
	b, err := t.open(s.URL)
	return b, s.Timeline, err == nil
}

// open returns the bucket at a URL.
func (t *Tiers) open(url string) (bucket.Bucket, error) {
	if url == "" {
		return nil, ErrNoStorage
	}
	t.mu.Lock()
	o := t.opened
	t.mu.Unlock()
	if o.url != url {
		o.url = url
		o.bucket, o.err = t.opts.Open(url)
		if url == t.setting().URL {
			if o.err == nil {
				o.bucket = t.Watch(o.bucket)
			}
			t.mu.Lock()
			t.opened = o
			t.mu.Unlock()
		}
	}
	return o.bucket, o.err
}

// settingChanged starts the timer once there is a URL, and lets the node react to a change at the
// next tick. A gateway uses the bucket only for an operator's commands.
func (t *Tiers) settingChanged() {
	s := t.setting()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.location.changeAt = 0
	if !t.node.Gateway && t.timer == nil && t.ctx.Err() == nil && (t.opts.URL != "" || s.URL != "" || s.Pending != nil) {
		t.timer = t.node.Clock.AfterFunc(0, t.tick)
	}
}

func (t *Tiers) tick() {
	if t.node.Closed() {
		return
	}
	t.watchCalls()
	t.checkBucket()
	if t.isReady() {
		t.changeLocation()
		t.startDeleting()
	}
	if t.diskShort() {
		t.store.LookAtDisk() // slowed producers wait for the space that was freed
	}
	t.watchFreeing()
	t.evictForSpace()
	t.limitCache()
	conditions := t.conditions()
	for _, w := range t.allWorkers() {
		w.postRound(conditions)
	}
	t.startUploads()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() == nil {
		t.timer.Reset(roundInterval)
	}
}

func (t *Tiers) isReady() bool {
	select {
	case <-t.ready:
		return true
	default:
		return false
	}
}

// background runs work that may block. The context ends after the timeout, or with Close.
func (t *Tiers) background(timeout time.Duration, work func(context.Context)) {
	run := func() {
		ctx, cancel := context.WithCancel(t.ctx)
		defer cancel()
		defer t.node.Clock.AfterFunc(timeout, cancel).Stop()
		work(ctx)
	}
	if t.opts.Background != nil {
		t.opts.Background(run)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() == nil {
		t.running.Go(run)
	}
}

// randomName returns a name for an object, a marker or a timeline. It is never 0.
func (t *Tiers) randomName() (uint64, error) {
	var b [8]byte
	err := t.node.Random(b[:])
	return max(binary.LittleEndian.Uint64(b[:]), 1), err
}

// backoff says when to repeat work that has failed.
type backoff struct {
	// at is on the monotonic clock.
	at, pause time.Duration
}

func (b *backoff) failed(now time.Duration) {
	b.pause = min(max(2*b.pause, firstRetryPause), lastRetryPause)
	b.at = now + b.pause
}
