package store

import "time"

// A replay takes all the processor time that it can get, in the node and in the kernel, and Go has no
// priorities. So while producers are writing, reads from the bucket give way to them:
//
//   - Loads are small, and start at even intervals. Their rate is pacedBytesPerCore for each core, plus
//     catchUpFactor times the producers' rate, so that a consumer that is behind still gains on them.
//   - Read-ahead stays in memory if it can, and so off the disk that the WAL is on (coldBlock.spill).
//
// Only records count as writing. Requests and acknowledgements do not, or a reader would slow itself.

// pace is the state of that limit. Cold.mu guards it. Times are on the monotonic clock.
type pace struct {
	// debt is by how many bytes the loads were ahead of the limit at the time at, and written is the
	// value of ColdOptions.Written at that time.
	debt    float64
	at      time.Duration
	written uint64
	// until is when the limit ends unless more records are written.
	until time.Duration
	// waking is set while a timer is due to start the loads that wait.
	waking bool
}

// pacedRate returns the bytes per second that loads get however little is written.
func (c *Cold) pacedRate() float64 { return float64(c.o.Cores) * pacedBytesPerCore }

// givingWay brings the pace up to date, and reports whether producers are writing. c.mu is held.
func (c *Cold) givingWay() bool {
	if c.o.Cores == 0 {
		return false
	}
	p, now, written := &c.pace, c.o.Clock.Mono(), c.o.Written()
	if p.debt > 0 { // time that passes unused is not saved for a burst
		p.debt = max(p.debt-c.pacedRate()*(now-p.at).Seconds(), 0)
	}
	if written != p.written {
		p.debt = max(p.debt-catchUpFactor*float64(written-p.written), -maxPaceCredit)
		p.until = now + producerPause
	}
	p.at, p.written = now, written
	return now < p.until
}

// paced reports whether loads must keep to the pace. They need not if readers already wait for so
// many that the last ones might time out. c.mu is held.
func (c *Cold) paced() bool {
	if !c.givingWay() {
		return false
	}
	left := c.pacedRate() * maxPacedWait.Seconds()
	for i := 0; i < len(c.needed) && left >= 0; i++ {
		left -= float64(c.needed[i].size())
	}
	return left >= 0
}

// admit reports whether a queued load may start now, and if so charges it. Otherwise a timer will
// start the workers again. c.mu is held.
func (c *Cold) admit(l *load) bool {
	p := &c.pace
	switch {
	case !c.paced():
		return true
	case p.debt <= 0:
		p.debt += float64(l.size())
		return true
	case !p.waking:
		p.waking = true
		c.o.Clock.AfterFunc(time.Duration(p.debt/c.pacedRate()*float64(time.Second))+1, c.wake)
	}
	return false
}

// wake starts a worker for each load that might start.
func (c *Cold) wake() {
	c.mu.Lock()
	c.pace.waking = false
	workers := min(len(c.needed)+len(c.speculative), maxLoads)
	c.mu.Unlock()
	for range workers {
		c.o.Background(c.work)
	}
}

// aheadGroup returns how many blocks one request of read-ahead fetches. c.mu is held.
func (c *Cold) aheadGroup() int {
	if c.givingWay() { // a block for every two cores, so that a response does not occupy them all
		return min(max(c.o.Cores/2, 1), blocksPerLoad)
	}
	return blocksPerLoad
}
