package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/store/blockcache"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

var (
	// ErrCold reports to a reader with Result.NoWait that the records are in the bucket, and that
	// their load has started. WhenLoaded and AwaitLoad tell when to try again.
	ErrCold = errors.New("the records are being loaded from the bucket")
	// ErrBucket reports that the records are in the bucket and cannot be read at the moment. The
	// error wraps the cause. The reader should keep its position and try again later.
	ErrBucket = errors.New("the records cannot be read from the bucket")
)

// ColdOptions configures a Cold. Bucket, FS, Dir and Clock are required.
type ColdOptions struct {
	// Bucket returns the cluster's current bucket, or nil if there is none. It must not block.
	Bucket func() bucket.Bucket
	// FS and Dir name the folder of the block cache. It is created at the first cold read. Files
	// left in it by an earlier process are deleted then, or by LimitCache.
	FS  vfs.FS
	Dir string
	// CacheBytes bounds the block cache on disk.
	CacheBytes int64
	Clock      clock.Clock
	// Logger receives the failures of loads.
	Logger *slog.Logger
	// Background runs a function that waits for the bucket; if nil, a new goroutine does.
	Background func(func())
	// Cores is the number of the node's cores, and Written returns the bytes of records that the node
	// has applied so far. Loads give way to those records (cold_pace.go), unless Cores is 0.
	Cores   int
	Written func() uint64
}

// ColdStatus describes a node's reads from the bucket. The counts are totals since the start.
type ColdStatus struct {
	// Loads counts the successful loads, and LoadedBytes their size.
	Loads, LoadedBytes uint64
	// Failures counts the loads that failed while a reader needed them.
	Failures uint64
	// Pending is the number of loads that are queued or running.
	Pending int
	// CachedBytes is the size of the block cache on disk, and CacheLimit its current limit.
	CachedBytes, CacheLimit int64
	// LastError is the latest of the Failures, and LastErrorAt its time.
	LastError   error
	LastErrorAt time.Time
}

// Cold loads the tables and blocks of objects for the readers of one node; see Tiered. It looks
// in memory, then in the block cache, and then starts a load, which all readers share. All
// methods may be called concurrently.
type Cold struct {
	o       ColdOptions
	disk    *blockcache.Disk
	running sync.WaitGroup

	// mu guards the remaining fields. It is never held during I/O.
	mu     sync.Mutex
	closed bool
	tables *blockcache.LRU[string, *objectTable]
	blocks *blockcache.LRU[blockcache.Key, *coldBlock]
	// blocksUsedAt is the monotonic time at which a block was last requested or added.
	blocksUsedAt time.Duration
	// loads has the load of each table and block that is queued, running, or has just failed.
	loads map[blockcache.Key]*load
	// Each pending load is in one of these lists: needed by a reader, read-ahead, or running.
	needed, speculative, active []*load
	// ahead has the blocks that were read ahead and are still unused, and aheadBytes their size.
	ahead      map[blockcache.Key]aheadBlock
	aheadBytes int64
	pace       pace
	status     ColdStatus
	nextLogAt  time.Duration
}

// tableBlock is the block number that stands for an object's table.
const tableBlock = -1

// NewCold does no I/O, and starts no goroutine before the first read.
func NewCold(o ColdOptions) *Cold {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Background == nil {
		o.Background = func(fn func()) { go fn() }
	}
	return &Cold{
		o: o, disk: blockcache.New(o.FS, o.Dir, o.CacheBytes),
		tables: blockcache.NewLRU[string, *objectTable](coldTableMemory),
		blocks: blockcache.NewLRU[blockcache.Key, *coldBlock](coldBlockMemory),
		loads:  map[blockcache.Key]*load{}, ahead: map[blockcache.Key]aheadBlock{},
	}
}

// Close cancels the loads and waits for those that are running. Their readers, and later ones,
// get ErrClosed. It may be called more than once.
func (c *Cold) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.Interrupt(ErrClosed)
	c.running.Wait()
}

// Interrupt cancels the pending loads, whose readers get ErrBucket with the given cause. It does
// not wait for them.
func (c *Cold) Interrupt(cause error) {
	c.mu.Lock()
	pending := slices.Concat(c.needed, c.speculative, c.active)
	for _, l := range pending {
		l.interrupted = cause
	}
	c.mu.Unlock()
	for _, l := range pending {
		l.abort()
	}
}

// LimitCache lets the block cache grow by at most the given number of bytes, and never beyond
// ColdOptions.CacheBytes. If the number is negative, it deletes that much from the cache.
func (c *Cold) LimitCache(growth int64) {
	c.disk.SetLimit(min(max(c.disk.Size()+growth, 0), c.o.CacheBytes))
}

// Status returns the current status.
func (c *Cold) Status() ColdStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.status
	s.Pending = len(c.needed) + len(c.speculative) + len(c.active)
	s.CachedBytes, s.CacheLimit = c.disk.Size(), c.disk.Limit()
	return s
}

// table returns an object's table. Errors: those of obtain.
func (c *Cold) table(o *Object, noWait bool) (*objectTable, error) {
	c.mu.Lock()
	if t, ok := c.tables.Get(o.Key); ok {
		c.mu.Unlock()
		return t, nil
	}
	l := c.need(o, nil, tableBlock)
	c.mu.Unlock()
	if err := c.obtain(l, noWait); err != nil {
		return nil, err
	}
	return l.table, nil
}

// keepTable adds a table to the cache in memory.
func (c *Cold) keepTable(key string, t *objectTable) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tables.Put(key, t, int64(len(key)+len(t.blocks)*int(unsafe.Sizeof(blockInfo{}))+len(t.markers)*8))
}

// obtain returns the outcome of a load that a reader needs: nil, ErrBucket, ErrDamaged or
// ErrClosed. If the load is pending and noWait is set, it returns ErrCold.
func (c *Cold) obtain(l *load, noWait bool) error {
	select {
	case <-l.done:
		return l.err
	default:
	}
	if !noWait {
		return l.await()
	}
	if c.schedule(l) {
		c.o.Background(c.work)
	}
	return &coldError{l}
}

// fetch reads exactly one range of an object from the bucket.
func (c *Cold) fetch(ctx context.Context, o *Object, pos, length int64) ([]byte, error) {
	b := c.o.Bucket()
	if b == nil {
		return nil, errors.New("this node has no bucket at the moment")
	}
	data, err := o.get(ctx, b, pos, length)
	if err == nil && int64(len(data)) != length {
		err = o.damaged(pos+int64(len(data)), "it is shorter than its size of %d bytes", o.Size)
	}
	return data, err
}

// coldError is the ErrCold of one load.
type coldError struct{ load *load }

func (e *coldError) Error() string {
	return fmt.Sprintf("%v: %s", ErrCold, e.load.object.Key)
}

func (*coldError) Is(target error) bool { return target == ErrCold }

// WhenLoaded calls fn once when the load behind an ErrCold has ended, well or not. For any other
// error it calls fn at once. fn may run on any goroutine, and must not block.
func WhenLoaded(err error, fn func()) {
	if e, ok := errors.AsType[*coldError](err); !ok || !e.load.notify(fn) {
		fn()
	}
}

// AwaitLoad waits for the load behind an ErrCold, and returns nil if the read should now be
// repeated, or else the load's error. It returns any other error unchanged.
func AwaitLoad(err error) error {
	if e, ok := errors.AsType[*coldError](err); ok {
		return e.load.await()
	}
	return err
}
