package diskstore

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/sql/store"
)

// Store owns the folder of the local store. It creates no file and starts no goroutine before the
// first Open. It is safe for concurrent use.
type Store struct {
	fs         vfs.FS
	dir        string
	cacheBytes int64
	log        *slog.Logger

	mu     sync.Mutex
	db     *database // nil until it is opened
	closed bool
}

var errClosed = fmt.Errorf("%w: it is closed", store.ErrLost)

// New returns the local store in a folder that nothing else uses. The caller holds the lock of the
// data folder. The store caches about cacheBytes, which store.Memory does not count; a quarter of
// that limit is a good size.
func New(fs vfs.FS, dir string, cacheBytes int64, log *slog.Logger) *Store {
	return &Store{fs: fs, dir: dir, cacheBytes: min(max(cacheBytes, minCacheBytes), maxCacheBytes), log: log}
}

// Exists reports whether the folder exists, so that a caller can look for Copies to drop without
// creating a store.
func (s *Store) Exists() bool {
	_, err := s.fs.Stat(s.dir)
	return err == nil
}

// Open returns the database: the same one each time until it fails, and then a new, empty one. It
// fails, with an error that wraps store.ErrLost, if not even an empty database can be created. The
// caller should wait some seconds before it tries again.
func (s *Store) Open() (store.Database, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errClosed
	}
	if s.db != nil && s.db.health.err() == nil {
		return s.db, nil
	}
	var err error
	if s.db == nil {
		s.db, err = s.open()
	}
	if s.db == nil || s.db.health.err() != nil {
		s.discard(err)
		if s.db, err = s.open(); err != nil {
			_ = s.fs.RemoveAll(s.dir) // the next Open tries again
			return nil, fmt.Errorf("creating %s: %w", s.dir, err)
		}
	}
	return s.db, nil
}

func (s *Store) open() (*database, error) {
	db, err := openDatabase(s.fs, s.dir, s.cacheBytes)
	if err == nil {
		go s.watch(db)
	}
	return db, err
}

// watch deletes a database as soon as it fails, because the cause may be a full disk.
func (s *Store) watch(db *database) {
	<-db.health.failed
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.db == db {
		s.discard(nil)
	}
}

// discard deletes the files of the database that has failed, or that could not be opened because of
// cause. s.mu is held.
func (s *Store) discard(cause error) {
	if s.db != nil {
		cause = s.db.health.err()
		s.db.abandon()
		s.db = nil
	}
	s.log.Warn("deleting the local store of SQL state; queries rebuild it from their changelogs",
		"folder", s.dir, "error", errors.Join(cause, s.fs.RemoveAll(s.dir)))
}

// Close flushes and closes the database. Calls that are in progress end first, and later ones fail.
func (s *Store) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.db != nil && s.db.close() != nil {
		s.discard(nil)
	}
	s.db = nil
}
