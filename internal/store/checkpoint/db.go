package checkpoint

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/lib/syserr"
	"github.com/polylog-mq/polylog/internal/record"
)

// ErrFailed reports that a write to the database failed. Its contents are unknown until it is
// reopened.
var ErrFailed = errors.New("the checkpoint database has failed")

// ErrMissing reports that there is no database where there must be one.
var ErrMissing = errors.New("there is no checkpoint database")

// ErrMixed reports that the database's files are from different points in time: one was
// lost, or replaced by an older copy.
var ErrMixed = errors.New("intermediate checkpoints are missing")

// errUnreadable wraps Pebble's errors on open, other than operating system errors.
var errUnreadable = errors.New("its files are inconsistent")

// IsDamage reports whether an error from Open, Load or Pages means missing or corrupt data, as
// opposed to a failing or full disk.
func IsDamage(err error) bool {
	return errors.Is(err, errUnreadable) || errors.Is(err, ErrMissing) ||
		errors.Is(err, ErrMixed) || errors.Is(err, errValue) || errors.Is(err, errChanged) ||
		pebble.IsCorruptionError(err) || oserror.IsNotExist(err) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF)
}

// DB is the checkpoint database. Commit must not be called concurrently with itself. Pages may
// run concurrently with Commit, and sees a single checkpoint.
type DB struct {
	db  *pebble.DB
	log *logger
	cut uint64 // sequence number of the latest checkpoint

	dir     string
	options *pebble.Options
	tables  atomic.Uint64 // counter for naming staged table files
	written writtenFiles
}

// Open opens the database in dir, creating it if it is missing and create is set. Errors:
// ErrMissing, ErrMixed, Pebble's errors.
func Open(fs vfs.FS, dir string, l *slog.Logger, create bool) (*DB, error) {
	return openDB(fs, dir, l, func(o *pebble.Options) { o.ErrorIfNotExists = !create })
}

func openDB(fs vfs.FS, dir string, l *slog.Logger, more func(*pebble.Options)) (*DB, error) {
	d := &DB{log: newLogger(l), dir: dir}
	o := &pebble.Options{
		FS:                 &logFS{markerFS{fs}, d.log, &d.written}, // a pointer, since Pebble compares file systems
		Cache:              pebble.NewCache(cacheBytes),
		MemTableSize:       memTableBytes,
		MaxOpenFiles:       maxOpenFiles,
		FormatMajorVersion: writtenFormat,
		Logger:             d.log,
	}
	// By default Pebble treats corruption as fatal on whichever goroutine finds it. Fail the
	// database instead; the read that found the corruption returns the error in any case.
	o.EventListener = &pebble.EventListener{
		DataCorruption: func(i pebble.DataCorruptionInfo) {
			d.log.fail(fmt.Errorf("%w: %s: %w", ErrFailed, i.Path, i.Details))
		},
		BackgroundError: d.log.background,
	}
	more(o)
	defer o.Cache.Unref()
	o.Experimental.CompactionScheduler = newScheduler(d.log)
	o.CompactionConcurrencyRange = func() (int, int) { return 1, 1 }
	// This makes an ingested checkpoint durable through the manifest alone, without Pebble's
	// WAL.
	o.Experimental.DisableIngestAsFlushable = func() bool { return true }
	o.EnsureDefaults()
	d.options = o
	d.log.opening.Store(true)
	err := d.guard(func() (err error) {
		d.db, err = pebble.Open(dir, o)
		return err
	})
	d.log.opening.Store(false)
	if errors.Is(err, pebble.ErrDBDoesNotExist) {
		err = ErrMissing
	}
	if err == nil {
		err = d.findCut()
		if err == nil && !o.ReadOnly {
			err = d.removeStaged()
		}
		if err != nil {
			err = errors.Join(err, d.Close())
		}
	}
	if _, system := errors.AsType[syscall.Errno](err); err != nil && !system && !d.log.hasFailed() {
		err = fmt.Errorf("%w: %w", errUnreadable, err)
	}
	if err != nil {
		return nil, fmt.Errorf("opening the checkpoint database %s: %w", dir, err)
	}
	return d, nil
}

// markerFS syncs the directory before a marker file is created, so that no crash leaves
// a marker that names a missing manifest. Pebble covers both names with one directory
// sync, which does not order them.
type markerFS struct{ vfs.FS }

func (fs markerFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasPrefix(fs.PathBase(name), "marker.") {
		d, err := fs.OpenDir(fs.PathDir(name))
		if err != nil {
			return nil, err
		}
		if err := errors.Join(d.Sync(), d.Close()); err != nil {
			return nil, err
		}
	}
	return fs.FS.Create(name, category)
}

// Unwrap lets Pebble find the file system beneath.
func (fs markerFS) Unwrap() vfs.FS { return fs.FS }

// Close closes the database. If a failure has ended one of Pebble's goroutines, it does
// not wait, because Pebble's Close would block forever.
func (d *DB) Close() error {
	if d.log.hasFailed() { // the failure has already been reported
		closed := make(chan struct{})
		go func() {
			defer close(closed)
			_ = d.db.Close()
		}()
		select {
		case <-closed:
		case <-d.log.exited:
		}
		return nil
	}
	if err := d.guard(d.db.Close); err != nil {
		return fmt.Errorf("closing the checkpoint database: %w", err)
	}
	return nil
}

// Commit makes a checkpoint durable, atomically. It returns the number of bytes written,
// excluding staged pages.
func (d *DB) Commit(c *Cut) (written int, err error) {
	if err := d.log.failure(); err != nil {
		return 0, err
	}
	b := d.db.NewBatch()
	set := func(key, value []byte) { _ = b.Set(key, value, nil) } // fails only on a closed batch
	if c.Meta != nil {
		set([]byte{keyMeta}, appendMeta(c.Meta))
	}
	// Each checkpoint deletes the key with the previous checkpoint's number. If a Pebble log
	// with intermediate checkpoints is lost, two such keys remain, which findCut detects.
	_ = b.Delete(cutKey(d.cut), nil)
	set(cutKey(d.cut+1), []byte{valueVersion})
	set([]byte{keyBounds}, appendBounds(c.WALFrom, c.NextSegment))
	set([]byte{keyEnd}, appendEnd(c.End))
	var staged []string
	for i := range c.Groups {
		putGroup(b, &c.Groups[i])
		if s := c.Groups[i].Staged; s != nil {
			staged = append(staged, s.file())
		}
	}
	for _, f := range c.Removed {
		_ = b.Delete(fileKey(f), nil)
	}
	for i := range c.Files {
		set(fileKey(c.Files[i].FileID), appendFile(&c.Files[i]))
	}
	for i := range c.Partitions {
		set(partitionKey(c.Partitions[i].ID), appendPartition(&c.Partitions[i]))
	}
	for _, p := range c.Forgotten {
		_ = b.Delete(partitionKey(p), nil)
	}
	written = b.Len()
	commit := func() error { return b.Commit(pebble.Sync) }
	if staged != nil {
		commit = func() error { return d.ingest(b, staged) }
	}
	if err := d.guard(commit); err != nil {
		return 0, fmt.Errorf("writing a checkpoint: %w", err)
	}
	d.cut++
	return written, b.Close()
}

// Reached durably records the WAL's end at shutdown.
func (d *DB) Reached(e End) error {
	if err := d.log.failure(); err != nil {
		return err
	}
	if err := d.guard(func() error { return d.db.Set([]byte{keyEnd}, appendEnd(e), pebble.Sync) }); err != nil {
		return fmt.Errorf("recording the end of the log: %w", err)
	}
	return nil
}

func putGroup(b *pebble.Batch, g *GroupCut) {
	_ = b.Set(groupKey(g.ID), appendGroup(&g.Group), nil)
	prefix := pagePrefix(g.ID)
	if g.Dropped() {
		_ = b.DeleteRange(prefix, pageEnd(g.ID), nil)
	}
	for _, p := range g.Pages {
		key := append(slices.Clip(prefix), p.Key...)
		if p.Value == nil {
			_ = b.Delete(key, nil)
		} else {
			_ = b.Set(key, p.Value, nil)
		}
	}
}

// Load returns the checkpoint's state without the pages.
func (d *DB) Load() (*State, error) {
	s := &State{}
	if err := d.scan([]byte{0}, []byte{keyPage}, s.add); err != nil {
		return nil, fmt.Errorf("reading the checkpoint: %w", err)
	}
	return s, nil
}

// findCut loads the latest checkpoint's number. It returns ErrMixed if the database holds more
// than one such number.
func (d *DB) findCut() error {
	return d.scan([]byte{keyCut}, []byte{keyCut + 1}, func(k, _ []byte) error {
		if len(k) != 9 || d.cut != 0 {
			return ErrMixed
		}
		d.cut = binary.BigEndian.Uint64(k[1:])
		return nil
	})
}

func (s *State) add(k, v []byte) (err error) {
	switch k[0] {
	case keyMeta:
		s.Meta, err = parseMeta(v)
	case keyBounds:
		g := open(v)
		s.WALFrom, s.NextSegment = g.uvarint(), g.uvarint()
		err = g.err("the bounds")
	case keyCut: // already read by findCut
	case keyEnd:
		g := open(v)
		s.End = End{g.uvarint(), int64(g.uvarint())}
		err = g.err("the end of the log")
	case keyGroup:
		var g Group
		g, err = parseGroup(k, v)
		s.Groups = append(s.Groups, g)
	case keyFile:
		var f File
		f, err = parseFile(k, v)
		s.Files = append(s.Files, f)
	case keyPartition:
		var p Partition
		p, err = parsePartition(k, v)
		s.Partitions = append(s.Partitions, p)
	default:
		err = fmt.Errorf("a key that begins with %q: %w", k[0], errValue)
	}
	return err
}

// Pages calls yield for a group's pages in key order. All pages come from the same checkpoint.
// The slices are valid only during the call of yield.
func (d *DB) Pages(g record.ShardID, yield func(key, value []byte) error) error {
	prefix := pagePrefix(g)
	return d.scan(prefix, pageEnd(g), func(k, v []byte) error { return yield(k[len(prefix):], v) })
}

// PagesBetween is Pages for the keys in [from, to).
func (d *DB) PagesBetween(g record.ShardID, from, to []byte, yield func(key, value []byte) error) error {
	prefix := pagePrefix(g)
	return d.scan(append(slices.Clip(prefix), from...), append(slices.Clip(prefix), to...), func(k, v []byte) error {
		return yield(k[len(prefix):], v)
	})
}

func (d *DB) scan(from, to []byte, yield func(key, value []byte) error) error {
	if err := d.log.failure(); err != nil {
		return err
	}
	it, err := d.db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		err = yield(it.Key(), it.Value())
	}
	if cerr := it.Close(); err == nil {
		err = cerr
	}
	return err
}

// guard runs fn in its own goroutine, which a fatal Pebble error may terminate, and returns
// fn's error or the fatal error. If fn is waiting for a Pebble goroutine that was terminated,
// fn never returns and its goroutine leaks.
func (d *DB) guard(fn func() error) error {
	done := make(chan error, 1)
	go func() {
		err := ErrFailed
		defer func() {
			// After a failure guard does not wait, so its caller may have closed Pebble, which
			// then panics.
			if d.log.hasFailed() {
				_ = recover()
			}
			done <- err
		}()
		err = fn()
	}()
	var err error
	select {
	case err = <-done:
	case <-d.log.failed:
	}
	if f := d.log.failure(); f != nil {
		return f
	}
	return err
}

// logger forwards Pebble's log messages. Pebble expects Fatalf not to return, so Fatalf exits
// the goroutine instead of the process; the store then stops acknowledging writes.
type logger struct {
	l      *slog.Logger
	failed chan struct{} // closed with the first fatal error
	exited chan struct{} // closed when a goroutine of Pebble's has been ended
	once   sync.Once     // closes logger.exited
	// logger.opening is set while pebble.Open runs, and logger.ingesting while Ingest runs.
	opening, ingesting atomic.Bool

	mu  sync.Mutex
	err error
}

func newLogger(l *slog.Logger) *logger {
	return &logger{l: l, failed: make(chan struct{}), exited: make(chan struct{})}
}

func (l *logger) failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

func (l *logger) hasFailed() bool { return l.failure() != nil }

func (*logger) Infof(string, ...any) {} // a line per flush is of no use to an operator

func (l *logger) Errorf(format string, args ...any) {
	l.l.Error("checkpoint database: " + fmt.Sprintf(format, args...))
}

// background handles errors of Pebble's background work. Once the database has failed, it ends
// the calling goroutine, because Pebble would retry a damaged table in a tight loop. For the
// same reason, these errors fail the database: a disk error, a full disk during Open, and any
// error during Ingest, which waits for a flush.
func (l *logger) background(err error) {
	failing := syserr.Is(err, syscall.EIO, syscall.EROFS)
	if failing || l.opening.Load() && osfs.IsFull(err) || l.ingesting.Load() {
		l.fail(fmt.Errorf("%w: %w", ErrFailed, err))
	}
	if l.hasFailed() {
		l.exit()
	}
	l.Errorf("%v", err)
}

func (l *logger) Fatalf(format string, args ...any) {
	l.fail(fmt.Errorf("%w: %s", ErrFailed, fmt.Sprintf(format, args...)))
	l.exit()
}

// exit ends the calling goroutine, which must be one of Pebble's.
func (l *logger) exit() {
	l.once.Do(func() { close(l.exited) })
	runtime.Goexit()
}

// fail records why the database can no longer be trusted. Only the first error is kept.
func (l *logger) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.err = err
		close(l.failed)
	}
}
