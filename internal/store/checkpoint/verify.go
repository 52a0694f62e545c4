package checkpoint

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/syserr"
)

// errChanged reports a file that does not hold the bytes that were written to it.
var errChanged = errors.New("its checksum is wrong")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// fileKind is a kind of Pebble file, such as a log or manifest. Open reads only the latest file
// of each kind, and Pebble writes a new file of each kind whenever it opens the database.
type fileKind int

const (
	logKind fileKind = iota
	manifestKind
	optionsKind
	temporaryKind // becomes the options file
	fileKinds
)

// writtenFiles holds the length and checksum of the latest file of each kind. Pebble's own
// checksums are not enough, because its reader mistakes damage near the end of a log for a torn
// write.
type writtenFiles struct {
	mu     sync.Mutex
	latest [fileKinds]*writtenFile
}

type writtenFile struct {
	path string
	size int64
	crc  uint32
}

// track wraps f to record the length and checksum of its writes, if path is one of the tracked
// kinds.
func (w *writtenFiles) track(path string, f vfs.File) vfs.File {
	var kind fileKind
	switch name := filepath.Base(path); {
	case strings.HasSuffix(name, ".log"):
		kind = logKind
	case strings.HasPrefix(name, "MANIFEST-"):
		kind = manifestKind
	case strings.HasSuffix(name, ".dbtmp"):
		kind = temporaryKind
	default:
		return f
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.latest[kind] = &writtenFile{path: path}
	return trackedFile{f, &w.mu, w.latest[kind]}
}

func (w *writtenFiles) renamed(old, path string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if f := w.latest[temporaryKind]; f != nil && f.path == old {
		f.path, w.latest[optionsKind] = path, f
	}
}

// get returns the latest file of a kind, with an empty path if there is none.
func (w *writtenFiles) get(kind fileKind) (f writtenFile) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.latest[kind] != nil {
		f = *w.latest[kind]
	}
	return f
}

type trackedFile struct {
	vfs.File
	mu      *sync.Mutex
	written *writtenFile
}

func (f trackedFile) Write(p []byte) (int, error) {
	f.mu.Lock()
	crc := crc32.Update(f.written.crc, castagnoli, p) // Write may modify p
	f.mu.Unlock()
	n, err := f.File.Write(p)
	if err == nil { // after an error the database fails anyway
		f.mu.Lock()
		f.written.size, f.written.crc = f.written.size+int64(n), crc
		f.mu.Unlock()
	}
	return n, err
}

// Verify reads and checks the files that the next Open would need. After each file it calls
// pace with the bytes read, and stops if pace returns false. It may run concurrently with
// Commit and Pages, but not with Close. Use IsDamage to classify the error.
//
// A damaged write-ahead log is not an error, because its contents are still in memory: Verify
// flushes them to a table, and returns the path of the replaced log.
func (d *DB) Verify(pace func(bytes int64) bool) (replaced string, err error) {
	if err := d.log.failure(); err != nil {
		return "", err
	}
	for _, kind := range []fileKind{logKind, manifestKind, optionsKind} {
		f := d.written.get(kind)
		switch err := d.verifyWritten(f); {
		case err == nil, d.written.get(kind).path != f.path: // intact, or Pebble replaced it during the check
		case kind == logKind && IsDamage(err):
			if err := d.guard(func() error { _, err := d.db.AsyncFlush(); return err }); err != nil {
				return "", fmt.Errorf("replacing %s: %w", f.path, err)
			}
			replaced = f.path
		default:
			return replaced, fmt.Errorf("verifying %s: %w", f.path, err)
		}
		if !pace(f.size) {
			return replaced, nil
		}
	}
	return replaced, d.verifyTables(pace)
}

func (d *DB) verifyWritten(want writtenFile) error {
	if want.size == 0 {
		return nil
	}
	f, err := d.options.FS.Open(want.path)
	if err != nil {
		return err
	}
	sum := crc32.New(castagnoli)
	_, err = io.CopyN(sum, f, want.size)
	if err == nil && sum.Sum32() != want.crc || syserr.Is(err, syscall.EIO) {
		err = errors.Join(errChanged, err)
	}
	return errors.Join(err, f.Close())
}

// liveTable is a table file of the database.
type liveTable struct {
	path string
	size int64
}

func (d *DB) liveTables() ([]liveTable, error) {
	var tables []liveTable
	err := d.guard(func() error {
		levels, err := d.db.SSTables()
		for _, t := range slices.Concat(levels...) {
			tables = append(tables, liveTable{d.options.FS.PathJoin(d.dir, t.BackingSSTNum.String()+".sst"), int64(t.Size)})
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("listing the checkpoint's tables: %w", err)
	}
	return tables, nil
}

func (d *DB) verifyTables(pace func(bytes int64) bool) error {
	tables, err := d.liveTables()
	if err != nil {
		return err
	}
	for _, t := range tables {
		if found := d.verifyTable(t.path); found != nil {
			now, err := d.liveTables()
			if err != nil {
				return err
			}
			if slices.Contains(now, t) { // otherwise a compaction has removed the table
				return fmt.Errorf("verifying %s: %w", t.path, found)
			}
		}
		if !pace(t.size) {
			break
		}
	}
	return nil
}

func (d *DB) verifyTable(path string) error {
	r, err := d.openTable(d.options.FS, path)
	if err == nil {
		err = errors.Join(r.ValidateBlockChecksums(), r.Close())
	}
	if errno, system := errors.AsType[syscall.Errno](err); err != nil && (!system || syserr.Is(errno, syscall.EIO)) {
		return fmt.Errorf("%w: %w", errChanged, err)
	}
	return err
}
