//go:build !portable

package store

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/mapped"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// sealedOnDisk returns a store on the real disk, where partition 1 fills two sealed files.
func sealedOnDisk(t *testing.T) *simple {
	t.Helper()
	return sealedIn(t, vfs.Default, nil)
}

func sealedIn(t *testing.T, fs vfs.FS, log *slog.Logger) *simple {
	t.Helper()
	x := openSimple(t, Options{FS: fs, Logger: log, Dir: t.TempDir(), WALFileSize: 5 << 20, TailBytes: 1})
	t.Cleanup(func() { _ = x.s.Close() })
	for i := 0; x.s.wal.Active() < 3; i++ {
		x.put(3, 70_000+100*i, int64(i), 1)
		x.put(1, 100, 0, 2)
	}
	return x
}

// readMapped reads partition 1 from its start, until it ends or fails.
func (x *simple) readMapped() (all []byte, err error) {
	r := Result{Mapped: true}
	for next := record.Offset(0); next < x.next[1] && err == nil; r.Release() {
		err = x.s.Read(&r, 1, next, x.next[1], 1<<20, true)
		all, next = append(all, slices.Concat(r.Buffers...)...), r.Next
	}
	return all, err
}

func (x *simple) firstFile() *os.File {
	f, err := os.OpenFile(wal.FilePath(vfs.Default, x.s.walDir(), 1), os.O_RDWR, 0)
	if err != nil {
		x.tb.Fatal(err)
	}
	x.tb.Cleanup(func() { _ = f.Close() })
	return f
}

func TestMappedReads(t *testing.T) {
	x := sealedOnDisk(t)
	var passes [2][]byte
	for i := range passes {
		var err error
		if passes[i], err = x.readMapped(); err != nil {
			t.Fatal(err)
		}
	}
	if n, loaded := x.s.Mapped(), x.s.Stats().PiecesRead.Load(); n != 10<<20 || loaded > 1<<20 {
		t.Errorf("%d bytes are mapped, and %d were read as pieces", n, loaded)
	}
	if want := x.readAll(t, 1, 1<<20); !bytes.Equal(passes[0], want) || !bytes.Equal(passes[1], want) {
		t.Error("a mapping gives other records than the file")
	}
	x.s.unmapIdle()
	x.s.unmapIdle()
	if x.s.Mapped() != 0 {
		t.Errorf("%d bytes of idle files are mapped", x.s.Mapped())
	}
}

// Damage that happens after a batch has been verified is not served either.
func TestDamageInAMappedFile(t *testing.T) {
	for name, damage := range map[string]func(*os.File) error{
		"a flipped bit": func(f *os.File) error {
			_, err := f.WriteAt([]byte{1}, mapped.BlockSize+50_000)
			return err
		},
		"unreadable pages": func(f *os.File) error { return f.Truncate(mapped.BlockSize) },
	} {
		t.Run(name, func(t *testing.T) {
			x := sealedOnDisk(t)
			good, err := x.readMapped()
			if err = errors.Join(err, damage(x.firstFile())); err != nil {
				t.Fatal(err)
			}
			got, err := x.readMapped()
			if !errors.Is(err, ErrDamaged) || !bytes.HasPrefix(good, got) || len(x.s.Damage()) != 1 {
				t.Errorf("%d of %d bytes were read, then %v; damage: %v", len(got), len(good), err, x.s.Damage())
			}
		})
	}
}

func TestAMappedFileIsNotReusedUnderItsReader(t *testing.T) {
	x := sealedOnDisk(t)
	r := Result{Mapped: true}
	if err := x.s.Read(&r, 1, 0, x.next[1], 1<<20, true); err != nil {
		t.Fatal(err)
	}
	want := slices.Concat(r.Buffers...)
	x.s.DropPartition(0, x.last, 1)
	x.s.DropPartition(0, x.last, 2)
	x.checkpoint()
	x.checkpoint()
	if freed := x.s.Stats().FilesFreed.Load(); freed != 2 {
		t.Fatalf("%d files are freed", freed)
	}
	for x.s.wal.Active() < 7 {
		x.put(1, 500_000, 7, 3)
	}
	if x.s.Mapped() != 5<<20 || !bytes.Equal(slices.Concat(r.Buffers...), want) {
		t.Errorf("the records have changed, or %d bytes are mapped", x.s.Mapped())
	}
	r.Release()
	if x.s.Mapped() != 0 {
		t.Error("a freed file stays mapped")
	}
}

// A reader that needs little of a file must not make the disk read all of it.
func TestSparseReadersAreNotMapped(t *testing.T) {
	x := sealedOnDisk(t)
	r := Result{Mapped: true}
	defer r.Release()
	if err := x.s.Read(&r, 2, 0, x.next[2], 1<<20, true); err != nil || x.s.Mapped() != 0 {
		t.Errorf("%d bytes are mapped for %d: %v", x.s.Mapped(), r.Size, err)
	}
	x.s.mappings.debt.Store(2 * maxMappedDebt)
	if _, err := x.readMapped(); err != nil || x.s.Mapped() != 0 {
		t.Errorf("%d bytes are mapped after much was loaded in vain: %v", x.s.Mapped(), err)
	}
}

// unmappableFS opens files whose descriptor is that of a folder, which mmap refuses.
type unmappableFS struct {
	vfs.FS
	folder *os.File
}

type unmappableFile struct {
	vfs.File
	folder *os.File
}

func (fs unmappableFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	return unmappableFile{f, fs.folder}, nil
}

func (f unmappableFile) Fd() uintptr { return f.folder.Fd() }

func TestAFailureToMapIsLoggedOnce(t *testing.T) {
	folder, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer folder.Close()
	var log strings.Builder
	x := sealedIn(t, unmappableFS{vfs.Default, folder}, slog.New(slog.NewTextHandler(&log, nil)))
	if got, err := x.readMapped(); err != nil || !bytes.Equal(got, x.readAll(t, 1, 1<<20)) {
		t.Errorf("the replay differs from the file: %v", err)
	}
	if strings.Count(log.String(), "cannot map") != 1 || !strings.Contains(log.String(), "mmap: ") {
		t.Errorf("the log is %q", &log)
	}
}
