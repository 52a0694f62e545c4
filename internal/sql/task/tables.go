package task

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// tableCopy is the copy of one partition of a table's topic, for pull queries.
type tableCopy struct {
	topic record.TopicID
	// copies.mu guards users, the calls of CatchUp, and usedAt, the monotonic time of the last one.
	users  int
	usedAt time.Duration

	// feeding has an element during CatchUp, and guards firstStart, openedAt and changes of current.
	feeding chan struct{}
	// current is nil while the copy is closed.
	current atomic.Pointer[store.Copy]
	// firstStart is the log start offset when the copy was opened, and openedAt the monotonic time.
	firstStart int64
	openedAt   time.Duration
}

// TableView reads the copy of a partition of a table. It is safe for concurrent use.
type TableView struct {
	table *tableCopy
	copy  *store.Copy
}

var errRebuilt = fmt.Errorf("%w: run the query again", store.ErrLost)

// Scan is store.Copy.Scan. It fails if the copy has been emptied since CatchUp.
func (v TableView) Scan(from, to []byte, yield func(key, value []byte) bool) error {
	err := v.copy.Scan(from, to, yield)
	if err == nil && v.table.current.Load() != v.copy {
		return errRebuilt
	}
	return err
}

// CatchUp brings the copy of a partition of a table's topic up to log.End, and creates it if needed.
// feed applies the partition's records from Copy.Next on, and is called until the copy is at log.End.
// Calls for one id take turns. The copy is deleted a day after the last call, or with its topic.
//
// It blocks. Errors: those of feed and of the context, store.ErrLost and job.ErrNotYet.
func (k *Kind) CatchUp(
	ctx context.Context, id store.CopyID, topic record.TopicID, log store.Log, feed func(*store.Copy) error,
) (TableView, error) {
	t := k.copies.useTable(id, topic)
	defer k.copies.leaveTable(t)
	select {
	case t.feeding <- struct{}{}:
		defer func() { <-t.feeding }()
	case <-ctx.Done():
		return TableView{}, context.Cause(ctx)
	}
	// Rows that retention has removed leave the copy only when it is built again, and so do tombstones.
	old := log.TombstoneRetention > 0 && k.opts.Clock.Mono()-t.openedAt >= tableRebuildAge
	if c := t.current.Load(); c != nil && (old || c.Next() < log.Start || log.Start-t.firstStart > max(log.End-log.Start, minRemovedOffsets)) {
		k.closeTable(id, t)
	}
	err := k.feedTable(id, t, log, feed)
	if errors.Is(err, store.ErrLost) {
		k.closeTable(id, t)
		err = k.feedTable(id, t, log, feed)
	}
	return TableView{t, t.current.Load()}, err
}

func (k *Kind) feedTable(id store.CopyID, t *tableCopy, log store.Log, feed func(*store.Copy) error) (err error) {
	now := func() int64 { return k.opts.Clock.Now().UnixMilli() }
	c := t.current.Load()
	if c == nil {
		if c, err = k.copies.open(id, log, now()); err != nil {
			return err
		}
		t.current.Store(c)
		t.firstStart, t.openedAt = log.Start, k.opts.Clock.Mono()
	}
	for err = c.Advance(c.Next(), log.End, now()); err == nil && c.Next() < log.End; {
		err = feed(c)
		if err == nil {
			err = c.Advance(c.Next(), log.End, now())
		}
		if err == nil && c.Due(now()) {
			err = c.Flush(now())
		}
	}
	return errors.Join(err, c.Flush(now()))
}

func (k *Kind) closeTable(id store.CopyID, t *tableCopy) {
	if c := t.current.Swap(nil); c != nil {
		c.Close()
		k.copies.release(id, true)
	}
}

func (c *copies) useTable(id store.CopyID, topic record.TopicID) *tableCopy {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.tables[id]
	if t == nil {
		t = &tableCopy{topic: topic, feeding: make(chan struct{}, 1)}
		c.tables[id] = t
	}
	t.users++
	return t
}

func (c *copies) leaveTable(t *tableCopy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t.users, t.usedAt = t.users-1, c.opts.Clock.Mono()
}

// expireTable closes the copy of a table if it should be deleted, and reports that. mu is held.
func (c *copies) expireTable(id store.CopyID) bool {
	t, now := c.tables[id], c.opts.Clock.Mono()
	if t == nil { // it is from an earlier process
		return now-c.startedAt >= tableCopyAge
	}
	if t.users > 0 || now-t.usedAt < tableCopyAge && c.opts.Broker.Jobs.Topic(t.topic) != nil {
		return false
	}
	if open := t.current.Swap(nil); open != nil {
		open.Close()
	}
	delete(c.tables, id)
	delete(c.inUse, id)
	return true
}
