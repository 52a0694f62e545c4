package kafka

// Flush answers the ready calls that have call.prompt set. It leaves other calls, and bytes
// that the socket does not accept at once, to the connection's own writer. The pipeline must
// already be claimed on the caller's behalf.
func (c *conn) Flush() {
	for {
		err := c.work(true)
		if err != nil {
			c.endWriting(err)
		}
		if c.pipe.yield(true, c.out.Size() > 0) {
			return
		}
	}
}
