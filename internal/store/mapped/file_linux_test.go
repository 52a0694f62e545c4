//go:build !portable

package mapped

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
)

const testSize = 2*BlockSize + 100

// markedFile maps a new file, and marks a batch of its first block.
func markedFile(t *testing.T) (*os.File, *File) {
	t.Helper()
	h, err := os.Create(filepath.Join(t.TempDir(), "data"))
	if err == nil {
		_, err = h.Write(make([]byte, testSize))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = h.Close() })
	f, err := Open(h.Fd(), testSize)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.Close)
	marks, evicted, err := f.Load(0, 2)
	if err != nil || evicted {
		t.Fatalf("the first load: %v, evicted %t", err, evicted)
	}
	marks.Add(5000, leastMarked)
	return h, f
}

func isMarked(t *testing.T, f *File) bool {
	t.Helper()
	marks, _, err := f.Load(0, 2)
	if err != nil {
		t.Fatal(err)
	}
	return marks.Has(5000, leastMarked)
}

func TestAnEvictedPageIsVerifiedAgain(t *testing.T) {
	_, f := markedFile(t)
	if !isMarked(t, f) {
		t.Fatal("an unchanged file has lost its mark")
	}
	// The page stays in the page cache, as if another reader had brought it back.
	if err := unix.Madvise(f.Bytes()[BlockSize:][:os.Getpagesize()], unix.MADV_DONTNEED); err != nil {
		t.Fatal(err)
	}
	if isMarked(t, f) {
		t.Error("the mark has outlived a page")
	}
}

func TestAChangedFileIsVerifiedAgain(t *testing.T) {
	h, f := markedFile(t)
	for changed := f.changed; changed == f.changed; changed, _ = changeTime(f.fd) { // the file's clock may be coarse
		if _, err := h.WriteAt([]byte{1}, 5001); err != nil {
			t.Fatal(err)
		}
	}
	if isMarked(t, f) {
		t.Error("the mark has outlived a write")
	}
}

func TestAnUnreadablePageIsAnError(t *testing.T) {
	h, f := markedFile(t)
	if err := h.Truncate(BlockSize); err != nil {
		t.Fatal(err)
	}
	if _, _, err := f.Load(1, 1); err == nil {
		t.Error("a missing block was loaded")
	}
	touch := func() error { return errors.New(string(f.Bytes()[BlockSize:][:10])) }
	if err := Guard(touch); !errors.Is(err, ErrFault) {
		t.Errorf("touching a missing page: %v", err)
	}
}

func TestGuardPassesOtherPanicsOn(t *testing.T) {
	defer func() {
		if recover() != "bug" {
			t.Error("the panic was swallowed")
		}
	}()
	_ = Guard(func() error { panic("bug") })
}

func TestSmallBatchesAreNotMarked(t *testing.T) {
	_, f := markedFile(t)
	m := atomicptr.Load(&f.marks)
	m.Add(0, leastMarked-1)
	if m.Has(0, leastMarked-1) || m.Has(leastMarked-1, leastMarked) || m.Has(4990, 10) {
		t.Error("a batch has the mark of its neighbour")
	}
}
