package rabbit

import "time"

// startHeartbeats sends frame after each interval without output; 0 disables that.
func (c *conn) startHeartbeats(interval time.Duration, frame []byte) {
	c.beatInterval, c.beatFrame = interval, frame
	if interval > 0 {
		c.beat.Reset(interval)
	}
}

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
