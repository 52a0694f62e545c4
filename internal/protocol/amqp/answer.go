package amqp

// Answer writes the outbox without blocking, which is cheaper than waking the writer.
// Large output, and bytes that the socket does not accept, are left to the writer. A
// helping reader and the answerers call it; it is safe for concurrent use.
func (c *conn) Answer() {
	if !c.writing.TryLock() {
		c.rouse() // the writer may already have drained the outbox
		return
	}
	done := c.over || c.answerLocked()
	c.writing.Unlock()
	if !done {
		c.rouse()
	}
}

// answerLocked reports whether nothing is left for the writer.
func (c *conn) answerLocked() bool {
	if len(c.rest) > 0 {
		return false
	}
	b, ok := c.session.out.takeLittle(c.spare)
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
	c.rest = append(c.rest, b[n:]...) // if it is broken, the writer finds out as well
	return false
}
