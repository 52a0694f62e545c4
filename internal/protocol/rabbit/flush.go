package rabbit

func (c *conn) scheduleFlush() { c.flusher.Add(c) }

// smallOutputReady leaves a little output to a shared flusher, unless the connection has a writer anyway. A
// broadcast thus wakes one goroutine, and not one for each subscriber.
func (c *conn) smallOutputReady() {
	if c.writer.Load() {
		c.wakeWriter()
		return
	}
	c.scheduleFlush()
}

// Flush writes the outbox without blocking, which is cheaper than waking the writer. Large
// output, and bytes that the socket does not accept, are left to the writer. Flush is called by
// the shared flushers, and by the reader after it has run the broker's loop itself. It is safe
// for concurrent use.
func (c *conn) Flush() {
	if !c.writing.TryLock() {
		c.wakeWriter() // the writer may already have drained the outbox
		return
	}
	done := c.writerDone || c.flushLocked()
	c.writing.Unlock()
	if !done {
		c.wakeWriter()
		return
	}
	c.client.grantCredit() // as the writer does after each write
}

// flushLocked writes pending output without blocking, and reports whether nothing is left for
// the writer.
func (c *conn) flushLocked() bool {
	if len(c.unwritten) > 0 {
		return false
	}
	b, ok := c.client.out.takeSmall(c.spare)
	if !ok {
		return false
	}
	c.spare = b
	n, err := c.socket.Write(b)
	if n > 0 {
		c.written(n)
	}
	if err == nil && n == len(b) {
		return true
	}
	c.unwritten = append(c.unwritten, b[n:]...) // the writer will see any socket error too
	return false
}
