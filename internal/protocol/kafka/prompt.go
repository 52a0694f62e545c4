package kafka

// Flush answers the ready prompt calls. It leaves other calls, and bytes that the socket does
// not accept at once, to the connection's own writer. The pipeline must be claimed for it.
func (c *conn) Flush() {
	for {
		err := c.work(true)
		if err != nil {
			c.note("writing", err)
			c.Abort()
		}
		if c.pipe.yield(true, c.out.Size() > 0) {
			return
		}
	}
}
