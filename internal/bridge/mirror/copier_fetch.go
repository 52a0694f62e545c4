package mirror

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// leader is a copier's state for one node of the source.
type leader struct {
	id       int32
	fetching bool
	// responses counts those that are being fetched or written.
	responses int
	// size is the number of bytes that the next fetch asks for.
	size      int
	notBefore time.Duration
	// turn rotates the partitions, since a source fills a response from its start.
	turn int
}

// response is one fetch, from its request until its batches are written.
type response struct {
	leader     *leader
	partitions []*partition
	size       int
	started    time.Duration
	memory     budget.Reservation
	// pending counts the fetch and the appends that have not ended.
	pending int
}

// fetch starts a fetch at each leader that has room for one.
func (c *copier) fetch() {
	ready := c.idle(func(p *partition) bool { return p.loaded && p.described && (p.appends == 0 || !p.comparing()) })
	for len(ready) > 0 {
		r := &response{leader: c.leader(ready[0].at.Leader), pending: 1}
		ready = slices.DeleteFunc(ready, func(p *partition) bool {
			if p.at.Leader == r.leader.id {
				r.partitions = append(r.partitions, p)
			}
			return p.at.Leader == r.leader.id
		})
		if l := r.leader; !l.fetching && l.responses < responsesInFlight && c.due(l.notBefore) && c.accepting() && c.admit(r) {
			c.send(r)
		}
	}
}

func (c *copier) leader(id int32) *leader {
	i := slices.IndexFunc(c.leaders, func(l *leader) bool { return l.id == id })
	if i < 0 {
		i, c.leaders = len(c.leaders), append(c.leaders, &leader{id: id, size: minFetchBytes})
	}
	return c.leaders[i]
}

// accepting reports whether this node takes writes. If not, it requests a later step.
func (c *copier) accepting() bool {
	if c.broker.Jobs.Alarm() != nil {
		c.env.WakeAfter(firstRetryDelay)
		return false
	}
	if !c.awaitsRoom {
		c.awaitsRoom = !c.broker.Accepting(func() { c.post(func() { c.awaitsRoom = false }) })
	}
	return !c.awaitsRoom
}

// admit sets a fetch's size within the rate and the memory budget. If there is no room, it requests
// a later step and returns false.
func (c *copier) admit(r *response) bool {
	r.size = r.leader.size
	if rate := c.spec.BytesPerSecond; rate > 0 {
		if !c.due(c.kind.charge(c.env.Job.ID, rate, 0)) {
			return false
		}
		// All shards may fetch at once, and should together take no more than one second's bytes.
		r.size = int(max(min(int64(r.size), rate/int64(len(c.env.Job.Tasks))), 1))
	}
	if c.kind.Budget == nil {
		return true
	}
	if c.memory == nil {
		c.memory = c.kind.Budget.Open("mirror "+c.env.Job.Name, nil, func() { c.post(func() { c.fenced = true }) })
	}
	// The batches exist in the response and in their commands.
	r.memory = c.memory.Requests.NewReservation()
	if !r.memory.Try(2 * min(r.size, minFetchBytes)) {
		c.env.WakeAfter(firstRetryDelay)
		return false
	}
	r.size = min(r.size, r.memory.Offer(2*r.size)/2)
	return true
}

// pace is a mirror's rate in bytes per second, and the monotonic time at which its fetches may go on.
type pace struct {
	rate      int64
	paidUntil time.Duration
}

// charge adds the time that some bytes take at a mirror's rate, and returns the monotonic time from
// which it may fetch again. A new rate does not wait for what the old one has left.
func (k *Kind) charge(id job.ID, rate int64, bytes int) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.paces == nil {
		k.paces = map[job.ID]pace{}
	}
	// Unused time counts for a second, so that the duration of a fetch does not lower the rate.
	from := k.Clock.Mono() - time.Second
	if p := k.paces[id]; p.rate == rate {
		from = max(from, p.paidUntil)
	}
	k.paces[id] = pace{rate, from + time.Duration(int64(bytes)*int64(time.Second)/rate)}
	return k.paces[id].paidUntil
}

func (c *copier) send(r *response) {
	l := r.leader
	l.fetching, l.responses, l.turn, r.started = true, l.responses+1, l.turn+1, c.env.Mono()
	first := l.turn % len(r.partitions)
	r.partitions = slices.Concat(r.partitions[first:], r.partitions[:first])
	wants := make([]source.Want, len(r.partitions))
	for i, p := range r.partitions {
		p.busy, wants[i] = true, p.want()
	}
	c.source.Fetch(wants, r.size, then(c.task, func(results []source.Fetched, err error) {
		if err != nil {
			results = slices.Repeat([]source.Fetched{{Err: err}}, len(wants))
			for _, p := range r.partitions {
				p.seenAt = 0
			}
		}
		c.received(r, results)
	}))
}

// received appends a response's batches, and adapts the next fetch to its size.
func (c *copier) received(r *response, results []source.Fetched) {
	bytes, behind := 0, false
	for i, p := range r.partitions {
		f := &results[i]
		bytes, behind = bytes+len(f.Batches), behind || f.Err == nil && f.Next < f.High
		if f.Err == nil {
			p.seenAt = c.env.Mono()
		}
		p.busy = false
		if p.loaded && !p.dropped && (p.compared || !c.compareLast(p, f)) {
			c.take(r, p, f)
		}
	}
	l := r.leader
	l.fetching = false
	switch {
	case behind && bytes > 0:
		l.size = min(4*l.size, maxFetchBytes)
	case bytes < l.size/4:
		l.size = max(l.size/2, minFetchBytes)
	}
	if !behind || bytes == 0 {
		l.notBefore = r.started + fetchPause
	}
	if rate := c.spec.BytesPerSecond; rate > 0 {
		c.kind.charge(c.env.Job.ID, rate, bytes)
	}
	if c.memory != nil {
		r.memory.Resize(2 * bytes)
		c.fetchedBytes += r.memory.Size()
	}
	c.release(r)
}

func (c *copier) release(r *response) {
	r.pending--
	if r.pending == 0 {
		r.leader.responses--
		c.fetchedBytes -= r.memory.Size()
		r.memory.Release()
	}
}

// take handles the result for one partition.
func (c *copier) take(r *response, p *partition, f *source.Fetched) {
	note := &p.topic.Note
	switch {
	case f.Err == nil:
		c.appendBatches(r, p, f)
	case errors.Is(f.Err, source.ErrRemoved) && (note.AcceptGaps || p.end == 0 && (!note.Synced || note.Whole)):
		if p.end > 0 {
			c.log().Warn("a mirror skips records that its source has removed",
				"topic", p.topic.Name, "partition", p.Number(), "from", p.from, "to", f.Start)
		}
		p.from, p.lastEpoch = f.Start, source.NoEpoch
	case errors.Is(f.Err, source.ErrRemoved):
		c.stopAtGap(p, fmt.Errorf("%w: offsets %d to %d of partition %d; 'polylog mirror resume --accept-gaps' goes on without them",
			f.Err, p.from, f.Start-1, p.Number()))
	case errors.Is(f.Err, source.ErrTruncated), errors.Is(f.Err, source.ErrUnreadable):
		c.stop(p, fmt.Errorf("partition %d: %w", p.Number(), f.Err))
	default:
		p.described = false
		p.failed(c.env.Mono(), f.Err)
	}
}

// appendBatches proposes a fetch's batches, in commands of a bounded size. Without batches it still
// follows the source's end if the partition is empty there. It removes records only at an accepted gap; see copyLogStarts.
func (c *copier) appendBatches(r *response, p *partition, f *source.Fetched) {
	logStart := p.logStart
	if p.end == 0 {
		logStart = max(f.Start, p.from)
	} else if p.topic.Mirror.OwnRetention || p.topic.Note.AcceptGaps && f.Start > p.end { // a gap ends the open transactions
		logStart = f.Start
	}
	a := mirrors.Append{LogStart: logStart, End: p.end, SourceEpoch: p.lastEpoch}
	rest, origins, size, count := f.Batches, f.Origins, 0, 0
	flush := func() {
		a.Batches, rest = rest[:size], rest[size:]
		if origins != nil {
			a.Origins, origins = origins[:count], origins[count:]
		}
		size, count = 0, 0
		c.propose(r, p, a)
	}
	err := record.Walk(f.Batches, func(batch []byte, h record.Header) error {
		if h.BaseOffset < a.End {
			return fmt.Errorf("%w: its batch at offsets %d to %d overlaps the copy, which ends at %d",
				source.ErrTruncated, h.BaseOffset, h.LastOffset(), a.End)
		}
		if size > 0 && size+len(batch) > mirrors.MaxBytes {
			flush()
		}
		size, count, a.End, a.SourceEpoch = size+len(batch), count+1, h.LastOffset()+1, h.Epoch
		p.lastTimestamp = h.MaxTimestamp
		return nil
	})
	if err != nil {
		c.stop(p, fmt.Errorf("partition %d: %w", p.Number(), err))
		return
	}
	// Offsets without records are passed only at the source's end: a log start may lie inside a batch.
	if f.Next > a.End && f.Next >= f.High {
		a.End, a.SourceEpoch, p.lastTimestamp = f.Next, source.NoEpoch, record.NoTimestamp
	}
	if a.End > p.end {
		flush()
	} else if p.appends == 0 {
		p.retry = retry{}
	}
	p.from, p.lastEpoch = max(f.Next, p.end), a.SourceEpoch
}

func (c *copier) propose(r *response, p *partition, a mirrors.Append) {
	a.Task, a.Epoch = jobstate.Key{Job: c.env.Job.ID, Task: int32(c.env.Task)}, c.env.Epoch()
	a.Partition, a.Expected = p.Partition, p.end
	p.end, p.logStart, p.appends, r.pending = a.End, min(a.LogStart, a.End), p.appends+1, r.pending+1
	c.broker.Mirrors.AppendAt(&a, c.after(func(err error) {
		p.appends--
		c.release(r)
		switch {
		case errors.Is(err, jobstate.ErrFenced):
			c.fenced = true
		case !p.loaded: // an earlier append has failed
		case err != nil:
			p.loaded = false
			p.failed(c.env.Mono(), fmt.Errorf("writing the copy: %w", err))
		case p.described:
			p.retry = retry{}
		}
	}))
}
