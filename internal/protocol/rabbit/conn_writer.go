package rabbit

import (
	"errors"
	"os"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// The writer goroutine drains the outbox. It starts on demand and stays for a while,
// since starting a goroutine costs more than waking one; idle connections have none.

// wakeWriter wakes the writer, or starts one. Any goroutine may call it.
func (c *conn) wakeWriter() {
	signal(c.client.out.wake)
	c.startWriter()
}

func (c *conn) startWriter() {
	if !c.writer.Load() && c.writer.CompareAndSwap(false, true) {
		go c.runWriter()
	}
}

func (c *conn) runWriter() {
	c.server.writers.Add(1)
	idle, err := c.writeLoop()
	c.server.writers.Add(-1)
	if idle {
		c.client.creditMemory.release() // the next grant of credit starts a new writer
		return
	}
	c.writing.Lock()
	c.writerDone, c.spare = true, nil
	c.writing.Unlock()
	if err != nil {
		c.logEnd("writing", err)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			listen.Reset(c.nc)
		}
		c.Abort()
	}
	close(c.finished)
}

// writeLoop writes the outbox until the reader has ended and the outbox is empty. After an idle
// period it returns early, with true as its first result.
func (c *conn) writeLoop() (idle bool, err error) {
	tick := time.NewTicker(c.server.times.idle)
	defer tick.Stop()
	out, worked := c.client.out, true
	for {
		last := c.ending.Load()
		some, err := c.writeAll(out)
		if err != nil {
			return false, err
		}
		c.client.grantCredit()
		switch {
		case some:
			worked = true
		case last:
			return false, nil
		case c.server.writers.Load() > maxIdleWriters && c.client.holdsLittleOutput():
			if c.writerMayExit() {
				return true, nil
			}
		default:
			select {
			case <-out.wake:
			case <-tick.C:
				c.releaseOutput(!worked)
				if !worked && c.writerMayExit() {
					return true, nil
				}
				worked = false
			}
		}
		select {
		case <-c.aborted:
			return false, errAborted
		default:
		}
	}
}

// writerMayExit reports whether the idle writer may exit. It must stay if it was signalled
// concurrently.
func (c *conn) writerMayExit() bool {
	c.writer.Store(false)
	select {
	case <-c.client.out.wake:
		return !c.writer.CompareAndSwap(false, true) // unless a new writer has started
	default:
		return true
	}
}

// writeAll writes all pending output, and reports whether there was any.
func (c *conn) writeAll(out *outbox) (some bool, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	some = len(c.unwritten) > 0
	if some {
		if err := c.write(c.unwritten); err != nil {
			return true, err
		}
		c.unwritten = c.unwritten[:0]
	}
	b := out.take(c.spare)
	c.spare = nil
	err = c.write(b)
	c.spare = out.recycle(b, false)
	return some || len(b) > 0, err
}

// write writes b in chunks of at most maxWrite bytes.
func (c *conn) write(b []byte) error {
	for len(b) > 0 {
		if err := c.extendWriteDeadline(); err != nil {
			return err
		}
		c.client.memory.Answers.BeginTransfer()
		n, err := c.writeSome(b)
		c.client.memory.Answers.EndTransfer(n)
		if err != nil {
			return err
		}
		c.written(n)
		b = b[n:]
	}
	return nil
}

func (c *conn) writeSome(b []byte) (int, error) {
	if web, ok := c.nc.(*listen.WebSocketConn); ok {
		return web.WriteSome(b, maxWrite)
	}
	return c.nc.Write(b[:min(len(b), maxWrite)])
}

// written counts a write of n bytes.
func (c *conn) written(n int) {
	c.sent.Add(int64(n))
	c.writes.Add(1)
}

// extendWriteDeadline keeps the write deadline between one and two write timeouts away.
func (c *conn) extendWriteDeadline() error {
	now, limit := time.Now(), c.server.times.write
	if c.writeDeadline.Sub(now) >= limit {
		return nil
	}
	c.writeDeadline = now.Add(2 * limit)
	return c.nc.SetWriteDeadline(c.writeDeadline)
}
