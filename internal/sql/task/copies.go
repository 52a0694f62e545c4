package task

import (
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// LocalStore is a node's local store, such as diskstore.Store.
type LocalStore interface {
	// Exists reports whether the store was ever opened, also by an earlier process.
	Exists() bool
	// Open returns the same database each time until that fails, and then an empty one.
	Open() (store.Database, error)
}

// copies opens the copies in the local store, and deletes those that nothing needs any more.
type copies struct {
	opts *Options
	// startedAt is the monotonic time of the start.
	startedAt time.Duration

	mu     sync.Mutex
	closed bool
	inUse  map[store.CopyID]bool
	tables map[store.CopyID]*tableCopy
	// openAt is the monotonic time before which the store is not opened, after a failure.
	openAt time.Duration
	// sweeper is nil while the store has no copies.
	sweeper clock.Timer
}

func (c *copies) init(o *Options) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.opts, c.startedAt, c.inUse, c.tables = o, o.Clock.Mono(), map[store.CopyID]bool{}, map[store.CopyID]*tableCopy{}
	if o.Store.Exists() { // a job may have been deleted while the node was down
		c.sweepLater()
	}
}

// database returns the local store's database, or job.ErrNotYet. mu is held.
func (c *copies) database() (store.Database, error) {
	if c.closed || c.opts.Clock.Mono() < c.openAt {
		return nil, job.ErrNotYet
	}
	db, err := c.opts.Store.Open()
	if err != nil {
		c.opts.Logger.Warn("queries with state wait, because their local store cannot be opened", "error", err)
		c.openAt = c.opts.Clock.Mono() + reopenDelay
		return nil, job.ErrNotYet
	}
	return db, nil
}

// open returns a copy, which the caller closes and then releases. Errors: job.ErrNotYet, store.ErrLost.
func (c *copies) open(id store.CopyID, log store.Log, now int64) (*store.Copy, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	db, err := c.database()
	if err != nil {
		return nil, err
	}
	opened, err := store.OpenCopy(db, id, c.opts.Memory, log, now)
	if err == nil {
		c.inUse[id] = true
		c.sweepLater()
	}
	return opened, err
}

// release ends the use of a copy, and with drop also deletes it.
func (c *copies) release(id store.CopyID, drop bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.inUse, id)
	if !drop {
		return
	}
	if db, err := c.database(); err == nil {
		_ = store.Drop(db, id) // a store that fails is deleted as a whole
	}
}

// sweepLater makes sure that a sweep follows. mu is held.
func (c *copies) sweepLater() {
	if c.sweeper == nil && !c.closed {
		c.sweeper = c.opts.Clock.AfterFunc(sweepInterval, c.sweep)
	}
}

// sweep deletes the copies of tables that are no longer pulled, and those of tasks whose job was
// deleted, or whose home shard left this node, while their copies were not open.
func (c *copies) sweep() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sweeper = nil
	db, err := c.database()
	var ids []store.CopyID
	if err == nil {
		ids, err = store.Copies(db)
	}
	for id := range c.tables { // the copy of an empty partition is not in the store
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	jobs, local := c.opts.Broker.Metadata.Jobs().Jobs, c.opts.Broker.LocalShards()
	for _, id := range ids {
		gone := jobs.Deleted(job.ID(id.Owner)) || !slices.Contains(local, record.ShardID(id.Shard))
		unused := id.Kind == store.TaskCopy && !c.inUse[id] && gone || id.Kind == store.TableCopy && c.expireTable(id)
		if unused && err == nil {
			err = store.Drop(db, id)
		}
	}
	if err != nil || len(ids) > 0 || len(c.inUse) > 0 {
		c.sweepLater()
	}
}

func (c *copies) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if c.sweeper != nil {
		c.sweeper.Stop()
	}
}
