package amqp

import (
	"encoding/binary"
	"fmt"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/bench/poll"
)

const (
	// bareLoops is how many goroutines serve the connections, so that one can work
	// while another waits for the disk.
	bareLoops = 2
	// barePause is the longest time before a loop with consumers notices messages that another
	// loop has stored. A loop without consumers waits for up to bareIdle.
	barePause = time.Millisecond
	bareIdle  = 100 * time.Millisecond
	// bareBuffer is the size of the buffer between sockets and disk, and bareRead is the size
	// of one read from a connection. Both are large, because large writes are faster.
	bareBuffer = 16 << 20
	bareRead   = 4 << 20
)

// Bare runs the bare server (see the package comment) on addr, with its files in dir. It
// returns only on failure.
func Bare(addr, dir string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	runtime.GOMAXPROCS(bareLoops + 1) // a loop occupies a Go processor even while it waits
	failed := make(chan error, bareLoops+1)
	var q bareQueue
	var loops [bareLoops]bareLoop
	for i := range loops {
		if err := loops[i].open(&q, fmt.Sprintf("%s/bare%d", dir, i)); err != nil {
			return err
		}
		go func() { failed <- loops[i].run() }()
	}
	go func() {
		for i := 0; ; i++ {
			c, err := l.Accept()
			if err == nil {
				err = loops[i%bareLoops].add(c.(*net.TCPConn))
			}
			if err != nil {
				failed <- err
				return
			}
		}
	}()
	return <-failed
}

// bareQueue stands in for all queues. It holds only the number of messages and the size of the
// last one.
type bareQueue struct{ length, size atomic.Int64 }

// take removes up to n messages, and returns how many it removed.
func (q *bareQueue) take(n int64) int64 {
	for {
		have := q.length.Load()
		n = min(n, have)
		if n <= 0 || q.length.CompareAndSwap(have, have-n) {
			return max(n, 0)
		}
	}
}

// bareLoop serves some of the connections.
type bareLoop struct {
	queue *bareQueue
	set   *poll.Set
	disk  *bareDisk
	used  int // bytes in the disk's buffer that await a write

	mu        sync.Mutex    // held except while waiting for sockets
	clients   []*bareClient // by their number in the set; nil once closed
	consumers []*bareClient
	owed      []*bareClient // clients with unconfirmed messages
}

func (l *bareLoop) open(q *bareQueue, path string) (err error) {
	l.queue = q
	if l.disk, err = newBareDisk(path); err != nil {
		return err
	}
	l.set, err = poll.NewSet()
	return err
}

// add starts the handshake on a new connection, and adds the connection to the loop.
func (l *bareLoop) add(nc *net.TCPConn) error {
	c, err := newBareClient(nc, l.queue)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clients = append(l.clients, c)
	return l.set.Add(c.Conn, len(l.clients)-1)
}

func (l *bareLoop) run() error {
	for {
		pause := bareIdle
		if len(l.consumers) > 0 {
			pause = barePause
		}
		ready, err := l.set.Wait(pause)
		if err != nil {
			return err
		}
		l.mu.Lock()
		for _, i := range ready {
			if len(l.disk.buf)-l.used < 2*bareRead { // room for one read and a partial frame
				if err := l.commit(); err != nil {
					return err
				}
			}
			if err := l.read(i); err != nil {
				l.drop(i)
			}
		}
		if len(l.owed) > 0 {
			if err := l.commit(); err != nil {
				return err
			}
		}
		for _, c := range l.consumers {
			_ = c.deliver() // the next read detects a closed connection
		}
		l.mu.Unlock()
	}
}

// drop forgets a connection that has ended.
func (l *bareLoop) drop(i int) {
	c := l.clients[i]
	_ = c.Close()
	l.clients[i] = nil
	l.consumers = slices.DeleteFunc(l.consumers, func(other *bareClient) bool { return other == c })
}

// read reads from a connection directly into the disk's buffer.
func (l *bareLoop) read(i int) error {
	c := l.clients[i]
	if c == nil {
		return nil
	}
	b := l.disk.buf[l.used:]
	begun := copy(b, c.rest)
	n, err := c.Read(b[begun : begun+bareRead])
	if err != nil {
		return err
	}
	consumed := c.consumes
	rest, err := c.take(b[:begun+n])
	if err != nil {
		return err
	}
	c.rest = append(c.rest[:0], rest...)
	if c.published > c.confirmed {
		l.owed = append(l.owed, c)
	}
	if c.publishes {
		l.used += begun + n
	}
	if c.consumes && !consumed {
		l.consumers = append(l.consumers, c)
	}
	if n == bareRead {
		return l.set.Again(c.Conn, i)
	}
	return nil
}

// commit writes what has been read, and then confirms all messages in it.
func (l *bareLoop) commit() error {
	if err := l.disk.write(l.used); err != nil {
		return err
	}
	l.used = 0
	for _, c := range l.owed {
		if c.published > c.confirmed {
			l.queue.length.Add(int64(c.published - c.confirmed))
			c.confirmed = c.published
			binary.BigEndian.PutUint64(c.ack[ackTag:], c.confirmed)
			_, _ = c.Write(c.ack) // the next read detects a closed connection
		}
	}
	l.owed = l.owed[:0]
	return nil
}
