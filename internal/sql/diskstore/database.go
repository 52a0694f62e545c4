package diskstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/sql/store"
)

// health records the first failure of a database. It is also Pebble's logger.
type health struct {
	failed chan struct{} // closed by the first failure, or when the database is closed
	cause  atomic.Pointer[error]
}

func (h *health) err() error {
	if cause := h.cause.Load(); cause != nil {
		return *cause
	}
	return nil
}

// check fails the database if err is not nil, and returns the first failure.
func (h *health) check(err error) error {
	if err != nil {
		if !errors.Is(err, store.ErrLost) {
			err = fmt.Errorf("%w: %w", store.ErrLost, err)
		}
		if first := err; h.cause.CompareAndSwap(nil, &first) {
			close(h.failed)
		}
	}
	return h.err()
}

func (*health) Infof(string, ...any)  {}
func (*health) Errorf(string, ...any) {} // errors that matter also reach the event listener

// Fatalf must not return, so it ends the goroutine instead of the process.
func (h *health) Fatalf(format string, args ...any) {
	_ = h.check(fmt.Errorf(format, args...))
	runtime.Goexit()
}

// guard runs fn on a goroutine that Fatalf may end, and returns when fn has or the database fails.
func (h *health) guard(fn func() error) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = h.check(fn())
	}()
	select {
	case <-done:
	case <-h.failed:
	}
	return h.err()
}

// database is one Pebble database, from when it is opened until it fails or is closed.
type database struct {
	health *health
	fs     *failingFS
	// mu is read-locked by each use of db, and locked to close it.
	mu       sync.RWMutex
	db       *pebble.DB
	syncedAt atomic.Int64 // in ns since 1970
}

func openDatabase(fs vfs.FS, dir string, cacheBytes int64) (*database, error) {
	h := &health{failed: make(chan struct{})}
	d := &database{health: h, fs: &failingFS{FS: fs, health: h}}
	d.syncedAt.Store(time.Now().UnixNano())
	o := &pebble.Options{
		FS: d.fs, Logger: h, DisableWAL: true, FormatMajorVersion: pebble.FormatValueSeparation,
		CacheSize: cacheBytes, MemTableSize: uint64(cacheBytes / 8), MaxOpenFiles: maxOpenFiles,
		L0StopWritesThreshold:      stallFiles,
		CompactionConcurrencyRange: func() (int, int) { return 1, 1 },
		EventListener: &pebble.EventListener{
			DataCorruption:  func(i pebble.DataCorruptionInfo) { _ = h.check(fmt.Errorf("%s: %w", i.Path, i.Details)) },
			BackgroundError: func(err error) { _ = h.check(err) },
		},
	}
	d.mu.RLock()
	err := h.guard(func() (err error) {
		defer d.mu.RUnlock()
		d.db, err = pebble.Open(dir, o)
		return err
	})
	if err != nil {
		d.abandon()
		return nil, err
	}
	return d, nil
}

// abandon closes a database that has failed. When it returns, the database opens no more files.
// It does not wait for Pebble, which never finishes if Fatalf has ended one of its goroutines.
func (d *database) abandon() {
	d.fs.detach()
	go func() { _ = d.closePebble() }()
}

func (d *database) closePebble() error {
	d.mu.Lock()
	db := d.db
	d.db = nil
	d.mu.Unlock()
	if db == nil {
		return nil
	}
	return db.Close()
}

// close flushes and closes the database, and returns its failure if it had one.
func (d *database) close() error {
	err := d.health.guard(func() error {
		if err := d.use(func(db *pebble.DB) error { return db.Flush() }); err != nil {
			return err
		}
		return d.closePebble()
	})
	_ = d.health.check(errClosed)
	return err
}

// use calls fn unless the database has failed, and fails it if fn does.
func (d *database) use(fn func(*pebble.DB) error) error {
	if err := d.health.err(); err != nil {
		return err
	}
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.db == nil {
		return errClosed
	}
	return d.health.check(fn(d.db))
}

// Get implements store.Database.
func (d *database) Get(key []byte) (value []byte, found bool, err error) {
	err = d.use(func(db *pebble.DB) error {
		v, closer, err := db.Get(key)
		if errors.Is(err, pebble.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		value, found = bytes.Clone(v), true
		return closer.Close()
	})
	return value, found && err == nil, err
}

// Scan implements store.Database.
func (d *database) Scan(from, to []byte, yield func(key, value []byte) bool) error {
	return d.use(func(db *pebble.DB) (err error) {
		it, err := db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, it.Close()) }()
		for ok := it.First(); ok; ok = it.Next() {
			if value, err := it.ValueAndErr(); err != nil || !yield(it.Key(), value) {
				return err
			}
		}
		return nil
	})
}

// Write implements store.Database.
func (d *database) Write(writes []store.Write) error {
	const writeOverhead = 1 + 2*binary.MaxVarintLen32 // the kind and two lengths
	size := batchrepr.HeaderLen
	for i := range writes {
		size += writeOverhead + len(writes[i].Key) + len(writes[i].Value) + len(writes[i].End)
	}
	var b *pebble.Batch // filled here, because guard may return while its function still runs
	if err := d.use(func(db *pebble.DB) error {
		b = db.NewBatchWithSize(size)
		return nil
	}); err != nil {
		return err
	}
	for _, w := range writes {
		switch { // these calls fail only on a batch with an index
		case w.End != nil:
			_ = b.DeleteRange(w.Key, w.End, nil)
		case w.Value == nil:
			_ = b.Delete(w.Key, nil)
		default:
			_ = b.Set(w.Key, w.Value, nil)
		}
	}
	return d.health.guard(func() error {
		return d.use(func(db *pebble.DB) error {
			err := db.Apply(b, pebble.NoSync)
			if now := time.Now().UnixNano(); err == nil && now-d.syncedAt.Load() > int64(syncInterval) {
				d.syncedAt.Store(now)
				_, err = db.AsyncFlush()
			}
			return err
		})
	})
}
