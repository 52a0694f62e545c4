package amqp

import (
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// bareFile is the size of the file, which is overwritten in a cycle.
	bareFile = 128 << 20
	// largePage is the size of a huge page, which the disk can transfer in one piece.
	largePage = 2 << 20
)

// bareDisk is a file that is overwritten with direct I/O. The file is written once in advance,
// so later writes change no metadata. A synced write takes one system call and no copy.
type bareDisk struct {
	fd  int
	buf []byte // aligned to huge pages
	at  int
}

func newBareDisk(path string) (*bareDisk, error) {
	if err := os.WriteFile(path, make([]byte, bareFile), 0o644); err != nil {
		return nil, fmt.Errorf("create a file: %w", err)
	}
	unix.Sync()
	fd, err := unix.Open(path, unix.O_WRONLY|unix.O_DIRECT|unix.O_DSYNC|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s for direct I/O: %w", path, err)
	}
	buf, err := unix.Mmap(-1, 0, bareBuffer+largePage, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return nil, fmt.Errorf("map a buffer: %w", err)
	}
	buf = buf[-uintptr(unsafe.Pointer(&buf[0]))%largePage:][:bareBuffer]
	_ = unix.Madvise(buf, unix.MADV_HUGEPAGE) // on failure, normal pages are used
	return &bareDisk{fd: fd, buf: buf}, nil
}

// write writes the first n bytes of the buffer, and returns when they are durable. Like
// poll.Set.Wait, it bypasses Go's scheduler.
func (d *bareDisk) write(n int) error {
	const page = 4096
	n = (n + page - 1) / page * page
	if d.at+n > bareFile {
		d.at = 0
	}
	for from := 0; from < n; {
		k, _, err := unix.RawSyscall6(unix.SYS_PWRITE64, uintptr(d.fd), uintptr(unsafe.Pointer(&d.buf[from])),
			uintptr(n-from), uintptr(d.at+from), 0, 0)
		if err != 0 && err != unix.EINTR {
			return fmt.Errorf("write: %w", err)
		}
		if err == 0 {
			from += int(k)
		}
	}
	d.at += n
	return nil
}
