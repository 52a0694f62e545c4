package checkpoint

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/record"
)

// stagedPrefix is the name prefix of table files that are not part of the database yet.
const stagedPrefix = "STAGED-"

// Staged holds all pages of a group in a table file outside the database. Committing a
// checkpoint that refers to it replaces the group's pages without loading them into memory. It
// is not safe for concurrent use.
//
// It is an interface so that Pebble's types cannot be reached through a Cut; see
// checkpointDB in package store.
type Staged interface {
	// Add copies a page into the table. Keys must ascend, and neither Pages nor Commit may
	// have been called.
	Add(key, value []byte) error
	// Finish completes the table and syncs it. Later calls return the same result.
	Finish() error
	// Pages finishes the table and walks over its pages in the order of their keys. The
	// slices are valid only during the call of yield.
	Pages(yield func(key, value []byte) error) error
	// Remove deletes the table's file unless a Commit has taken it. If that fails, the next
	// Open deletes it.
	Remove()

	file() string
}

type stagedTable struct {
	d    *DB
	fs   vfs.FS
	path string
	key  []byte          // a buffer that begins with the group's prefix
	w    *sstable.Writer // nil once the table is complete
	err  error           // error from completing the table
}

// Stage creates an empty set of staged pages. fs must be the file system that holds the
// database, but unlike the database's own it may return an error on a full disk instead of
// waiting. Call Remove when done, even after a Commit.
func (d *DB) Stage(fs vfs.FS, g record.ShardID) (Staged, error) {
	path, w, err := d.createTable(fs)
	if err != nil {
		return nil, fmt.Errorf("staging pages: %w", err)
	}
	s := &stagedTable{d: d, fs: fs, path: path, key: pagePrefix(g), w: w}
	// A range deletion does not affect the keys that are ingested with it.
	if err := w.DeleteRange(pagePrefix(g), pageEnd(g)); err != nil {
		s.Remove()
		return nil, fmt.Errorf("staging pages: %w", err)
	}
	return s, nil
}

func (d *DB) createTable(fs vfs.FS) (path string, w *sstable.Writer, err error) {
	path = fs.PathJoin(d.dir, fmt.Sprint(stagedPrefix, d.tables.Add(1)))
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return "", nil, err
	}
	return path, sstable.NewWriter(objstorageprovider.NewFileWritable(f), d.options.MakeWriterOptions(0, d.db.TableFormat())), nil
}

func (s *stagedTable) file() string { return s.path }

func (s *stagedTable) Add(key, value []byte) error {
	s.key = append(s.key[:pagePrefixLen], key...)
	if err := s.w.Set(s.key, value); err != nil {
		return fmt.Errorf("staging a page: %w", err)
	}
	return nil
}

func (s *stagedTable) Finish() error {
	if s.w != nil {
		if err := s.w.Close(); err != nil {
			s.err = fmt.Errorf("completing staged pages: %w", err)
		}
		s.w = nil
	}
	return s.err
}

func (s *stagedTable) Pages(yield func(key, value []byte) error) (err error) {
	if err := s.Finish(); err != nil {
		return err
	}
	r, err := s.d.openTable(s.fs, s.path)
	if err != nil {
		return fmt.Errorf("reading staged pages: %w", err)
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return fmt.Errorf("reading staged pages: %w", err)
	}
	for kv := it.First(); kv != nil && err == nil; kv = it.Next() {
		var value []byte
		value, _, err = kv.Value(nil)
		if err == nil {
			err = yield(kv.K.UserKey[pagePrefixLen:], value)
		}
	}
	return errors.Join(err, it.Error(), it.Close())
}

// openTable opens a table file without the database's cache.
func (d *DB) openTable(fs vfs.FS, path string) (*sstable.Reader, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	r, err := sstable.NewReader(context.Background(), readable, d.options.MakeReaderOptions())
	if err != nil {
		return nil, errors.Join(err, readable.Close())
	}
	return r, nil
}

func (s *stagedTable) Remove() {
	_ = s.Finish() // Finish closes the file
	_ = s.fs.Remove(s.path)
}

// ingest commits a batch of sets and deletes together with finished tables of pages.
// Pebble ingests several tables atomically, so the batch becomes a table too.
func (d *DB) ingest(b *pebble.Batch, tables []string) error {
	path, w, err := d.createTable(d.options.FS)
	if err != nil {
		return err
	}
	if err := errors.Join(writeBatch(w, b), w.Close()); err != nil {
		return err
	}
	d.log.ingesting.Store(true)
	defer d.log.ingesting.Store(false)
	return d.db.Ingest(context.Background(), append(tables, path))
}

// writeBatch writes the last set or delete of each key in a batch, sorted.
func writeBatch(w *sstable.Writer, b *pebble.Batch) error {
	type change struct {
		kind       pebble.InternalKeyKind
		key, value []byte
	}
	var changes []change
	for r := b.Reader(); len(r) > 0; {
		kind, key, value, _, err := r.Next()
		if err != nil {
			return err
		}
		changes = append(changes, change{kind, key, value})
	}
	slices.SortStableFunc(changes, func(a, b change) int { return bytes.Compare(a.key, b.key) })
	for i, c := range changes {
		var err error
		switch {
		case i+1 < len(changes) && bytes.Equal(c.key, changes[i+1].key):
		case c.kind == pebble.InternalKeyKindDelete:
			err = w.Delete(c.key)
		default:
			err = w.Set(c.key, c.value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// removeStaged deletes the staged tables that an earlier process has left.
func (d *DB) removeStaged() error {
	fs := d.options.FS
	names, err := fs.List(d.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasPrefix(name, stagedPrefix) {
			if err := fs.Remove(fs.PathJoin(d.dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}
