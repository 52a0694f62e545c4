package clouddisk

import (
	"context"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// The properties of the modelled volume.
const (
	Latency   = time.Millisecond
	Bandwidth = 125_000_000 // bytes per second, for reads and writes together
	size      = 32 << 30
)

// queue computes when requests complete. It is safe for concurrent use.
type queue struct {
	mu        sync.Mutex
	busyUntil time.Time // the end of the last request's transfer
}

// admit returns the completion time of a request that arrives now.
func (q *queue) admit(now time.Time, bytes int) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.busyUntil.Before(now) {
		q.busyUntil = now
	}
	q.busyUntil = q.busyUntil.Add(time.Duration(bytes) * time.Second / Bandwidth)
	return q.busyUntil.Add(Latency)
}

// sleepUntil blocks the thread, because Go's timers are rounded to milliseconds in an idle program.
func sleepUntil(t time.Time) {
	for d := time.Until(t); d > 0; d = time.Until(t) {
		_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(d))), nil) // the loop resumes after a signal
	}
}

// volume is the FUSE file behind the loop device.
type volume struct {
	fs.Inode
	queue queue
	image *os.File // never synced, so that the real disk adds no delay
}

// Getattr implements fs.NodeGetattrer.
func (v *volume) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, size
	return fs.OK
}

// Open implements fs.NodeOpener.
func (v *volume) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO | fuse.FOPEN_PARALLEL_DIRECT_WRITES, fs.OK
}

// Read implements fs.NodeReader.
func (v *volume) Read(_ context.Context, _ fs.FileHandle, into []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	defer sleepUntil(v.queue.admit(time.Now(), len(into)))
	n, err := v.image.ReadAt(into, offset)
	return fuse.ReadResultData(into[:n]), fs.ToErrno(err)
}

// Write implements fs.NodeWriter.
func (v *volume) Write(_ context.Context, _ fs.FileHandle, data []byte, offset int64) (uint32, syscall.Errno) {
	defer sleepUntil(v.queue.admit(time.Now(), len(data)))
	n, err := v.image.WriteAt(data, offset)
	return uint32(n), fs.ToErrno(err)
}

// Fsync implements fs.NodeFsyncer. After ENOSYS, the kernel completes all flushes by itself.
func (v *volume) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return syscall.ENOSYS }
