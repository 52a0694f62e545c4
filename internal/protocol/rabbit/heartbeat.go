package rabbit

// heartbeat sends a heartbeat frame if nothing was written since the last call.
func (c *conn) heartbeat() {
	select {
	case <-c.aborted:
		return
	default:
	}
	if n := c.writes.Load(); n == c.idleWrites {
		c.client.out.append(func(b []byte) []byte { return append(b, c.beatFrame...) })
		c.idleWrites = n + 1
	} else {
		c.idleWrites = n
	}
	c.beat.Reset(c.beatInterval)
}
