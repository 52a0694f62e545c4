//go:build !portable

package mapped

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pagemap returns a descriptor of this process's page table, or the reason why mapping is unsupported.
var pagemap = sync.OnceValues(func() (int, error) {
	if unsafe.Sizeof(uintptr(0)) < 8 {
		return -1, errors.New("32 bits of addresses are too few")
	}
	probe, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return -1, os.NewSyscallError("mmap", err)
	}
	defer unmap(probe)
	if err := populate(probe); err != nil {
		return -1, fmt.Errorf("MADV_POPULATE_READ needs Linux 5.14: %w", err)
	}
	fd, err := unix.Open("/proc/self/pagemap", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("opening /proc/self/pagemap: %w", err)
	}
	return fd, nil
})

func mapFile(fd int, size int64) ([]byte, error) {
	if _, err := pagemap(); err != nil {
		return nil, fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
	}
	b, err := unix.Mmap(fd, 0, int(size), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, os.NewSyscallError("mmap", err)
	}
	// Both are hints. With them the kernel reads into huge pages where the file system can, which
	// makes filling the page cache as cheap as direct I/O.
	_ = unix.Madvise(b, unix.MADV_SEQUENTIAL)
	_ = unix.Madvise(b, unix.MADV_HUGEPAGE)
	return b, nil
}

func unmap(b []byte) { _ = unix.Munmap(b) } // it fails only for an address that is not mapped

// populate reads the pages and enters them in the page table.
func populate(pages []byte) error {
	for {
		if err := unix.Madvise(pages, unix.MADV_POPULATE_READ); !errors.Is(err, unix.EINTR) {
			return os.NewSyscallError("madvise", err)
		}
	}
}

// present reports whether all pages of a block are in the page table. Unlike mincore(2), that also
// notices a page that was evicted and then read again by another reader of the file.
func present(pages []byte) bool {
	const presentBit, entrySize, leastPage = 1 << 63, 8, 4096
	var table [BlockSize / leastPage]uint64
	size := os.Getpagesize()
	entries := table[:(len(pages)+size-1)/size]
	at := int64(uintptr(unsafe.Pointer(&pages[0]))/uintptr(size)) * entrySize
	fd, _ := pagemap() // mapFile has checked it
	n, err := unix.Pread(fd, unsafe.Slice((*byte)(unsafe.Pointer(&entries[0])), len(entries)*entrySize), at)
	if err != nil || n != len(entries)*entrySize {
		return false
	}
	for _, e := range entries {
		if e&presentBit == 0 {
			return false
		}
	}
	return true
}

func changeTime(fd int) (int64, error) {
	var s unix.Stat_t
	if err := unix.Fstat(fd, &s); err != nil {
		return 0, os.NewSyscallError("fstat", err)
	}
	return s.Ctim.Nano(), nil
}
