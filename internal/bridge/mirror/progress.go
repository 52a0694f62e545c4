package mirror

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// progress is what the controller knows about a topic that is being copied.
type progress struct {
	// latest is from the last round, and nil if that could not read the topic. goal is the oldest
	// that the copy has not reached, or nil. A copy that always lags still reaches one goal after another.
	latest, goal *ends
	// quietSince is when the source was first known to have the ends in latest.
	quietSince time.Duration
	// drainedAt is when the copy was first seen to have them, or 0.
	drainedAt time.Duration
	// positionsAt is the start of the last round whose positions were applied to the topic.
	positionsAt time.Duration
	// caughtUp is set once the copy has reached a goal; from then on it holds positions back. owed has the
	// ends of the last round whose positions were applied without it, or is nil. The first copy is complete only
	// when it has those too, since they may be the output of input that counts as processed.
	caughtUp bool
	owed     *ends
}

// local holds the positions of the partitions of each topic here.
type local map[record.TopicID][]mirrors.Position

func end(p *mirrors.Position) record.Offset    { return p.End }
func stable(p *mirrors.Position) record.Offset { return p.Stable }

// lack returns the number of offsets by which one bound of the partitions here is below e.
func (e *ends) lack(here []mirrors.Position, bound func(*mirrors.Position) record.Offset) (n int64) {
	for i, high := range e.high {
		if i < len(here) {
			high -= bound(&here[i])
		}
		n += int64(max(high, 0))
	}
	return n
}

// measured takes the ends that a round has read, and starts to compare them with the local ones.
func (c *controller) measured(r *round) {
	for _, t := range c.topics {
		if !t.copying() {
			continue
		}
		p, e := cmp.Or(c.progress[t.ID], new(progress)), r.ends[t.ID]
		if e != nil && (p.latest == nil || !slices.Equal(p.latest.high, e.high)) {
			p.quietSince, p.drainedAt = e.answered, 0
		}
		p.latest, p.goal, c.progress[t.ID] = e, cmp.Or(p.goal, e), p
	}
	c.offer(r)
	c.checkAt, c.checkDelay = c.env.Mono(), firstCheckDelay
}

// check reads the local ends, and does all that has waited for them.
func (c *controller) check() {
	topics := slices.DeleteFunc(slices.Clone(c.topics), func(t Topic) bool { return !t.watched() && t.Note.DivergedFrom == "" })
	var partitions []*shard.Partition
	for _, t := range topics {
		partitions = append(partitions, t.Partitions...)
	}
	delay := c.checkDelay
	c.inCheck, c.checkDelay = true, 0
	finish := func(again bool) {
		c.inCheck = false
		if again && c.checkDelay == 0 {
			c.checkAt, c.checkDelay = c.env.Mono()+delay, min(2*delay, maxCheckDelay)
		}
		if !again || delay >= hurriedInterval/2 || delay >= c.spec.Interval()/4 {
			c.commit()
		}
	}
	c.broker.Mirrors.Positions(partitions, then(c.task, func(all []mirrors.Position, err error) {
		c.report.outcome(checking, err)
		if err != nil {
			finish(true)
			return
		}
		here, behind := local{}, false
		for _, t := range topics {
			here[t.ID], all = all[:len(t.Partitions)], all[len(t.Partitions):]
			behind = c.compare(t, here[t.ID]) || behind
		}
		c.noteLateWrites(here)
		c.copyLogStarts(here, func() {
			c.applyPositions(here, func() {
				c.openDrained(here, func() { finish(behind || c.oldest != nil) })
			})
		})
	}))
}

// compare updates a topic's lag, and reports whether its copy has a goal left.
func (c *controller) compare(t Topic, here []mirrors.Position) (behind bool) {
	p, r, now := c.progress[t.ID], c.report.topic(t.ID), c.env.Mono()
	if p == nil {
		return false
	}
	note := t.Note
	since := cmp.Or(r.CompleteAt, t.Created)
	note.MissedTombstones = note.MissedTombstones ||
		p.goal != nil && t.compacted() && c.kind.Clock.Now().UnixMilli()-since > t.Settings.DeleteRetentionMs && p.goal.lack(here, end) > 0
	for _, e := range []*ends{p.goal, p.latest} {
		if p.goal != nil && e != nil && e.lack(here, end) == 0 {
			r.DelayMs = (now - e.answered).Milliseconds()
			r.CompleteAt = c.kind.Clock.Now().Add(e.asked - now).UnixMilli()
			p.goal, p.caughtUp, note.AcceptGaps = p.latest, true, false
			if e == p.latest {
				p.goal = nil
			}
		}
	}
	note.Synced = note.Synced || p.caughtUp && (p.owed == nil || p.owed.lack(here, stable) == 0)
	if p.latest != nil {
		r.Lag = p.latest.lack(here, end)
		if r.Lag == 0 && len(here) >= len(p.latest.high) {
			p.drainedAt = cmp.Or(p.drainedAt, now)
		}
	}
	if note != t.Note {
		t.SetNote(c.broker, note, c.after(func(err error) {
			c.hurry = true
			if !errors.Is(err, topic.ErrStale) {
				c.report.outcome(checking, err)
			}
		}))
	}
	return p.goal != nil
}
