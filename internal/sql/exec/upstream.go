package exec

import "github.com/polylog-mq/polylog/internal/record"

// Rounds tells a source task about the writers of its topic: the queries that have it as their sink. A
// partition of such a topic interleaves the rows of several tasks, so its highest timestamp proves nothing.
// No method blocks.
type Rounds interface {
	// Chained reports whether the task must take its time from rounds. After the first true, the task's
	// position remembers the answer.
	Chained() bool
	// Latest returns the latest round, which is read-only, or nil if there is none for the present writers.
	// From the first call on, the task gets a step after each round that has news or was requested.
	Latest() *Round
	// Request asks for a round soon. Rounds from the returned number on begin after the call.
	Request() (number uint64)
}

// Upstream is all that a source task needs to follow its topic's writers.
type Upstream interface {
	Rounds
	// Scan returns a second input for the task's partition, which begins at an offset, is not committed,
	// and is valid until EndScan. The error may be ErrNotYet.
	Scan(from record.Offset) (Input, error)
	EndScan()
}

// Round is one answer of a topic's writers.
type Round struct {
	// Number grows with each round, from 1. Writers changes with the writers' definitions.
	Number, Writers uint64
	// Ends has an offset for each partition. The writers' rows from there on are not before Time, unless
	// they were out of order in their sources.
	Ends []record.Offset
	Time int64
	// Untimed means that the writers' time says nothing about the timestamps of their records.
	Untimed bool
	// Complete means that the round is a barrier: the writers have processed the input that their chains had
	// at its start, and the results are below Ends. Idle means that they are all idle too, or gone.
	Complete, Idle bool
}

// chainClock computes the stream time of a source task whose topic has writers.
type chainClock struct {
	c        *taskContext
	upstream Upstream
	input    Input
	backlog  backlog

	// round is the last one taken, or nil. It lets the time rise to goal at the offset goalEnd. A task that
	// lags keeps it until then, because it would never reach the latest round.
	round   *Round
	goal    promise
	goalEnd record.Offset
	// promised is the highest goal that was reached, and reached the number of the last such round.
	promised promise
	reached  uint64
	// seen and seenTo are the highest timestamp and the offset from before the round number requested.
	seen      int64
	seenTo    record.Offset
	requested uint64
	// flushRound is the number of the round that a flush waits for, or 0.
	flushRound uint64
}

// promise is how far the stream time may rise.
type promise struct {
	// writers is the writers' time. seen is the highest timestamp from before a barrier. It may be that of a
	// scanned record which the query drops, so it holds only as far as the task's rows reach.
	writers, seen int64
}

func noPromise() promise { return promise{noTime, noTime} }

func newChainClock(c *taskContext, input Input) *chainClock {
	return &chainClock{
		c: c, upstream: c.config.Upstream, input: input, backlog: backlog{c: c, highest: noTime},
		goal: noPromise(), promised: noPromise(), seen: noTime,
	}
}

// joinChain makes a source follow its topic's writers once there are any.
func (t *Task) joinChain() error {
	c, s := &t.c, t.source
	if s == nil || s.chain != nil || c.config.Upstream == nil || !c.mark.chained && !c.config.Upstream.Chained() {
		return nil
	}
	if !c.bounded() { // no time passes in a query over history
		s.chain = newChainClock(c, s.cursor.Input)
	}
	if c.mark.chained {
		return nil
	}
	c.mark.chained, c.changed = true, true
	if t.exchange == nil {
		return nil
	}
	return t.exchange.sendMarks() // the receivers must know it before the first row
}

// untimed reports whether the task's timestamps are not those that the writers promise something about.
func (k *chainClock) untimed(r *Round) bool { return r.Untimed || k.c.stage.Source.Timestamp != nil }

// publish raises the task's stream time. It returns whether the writers let the task be idle, and when the
// clock next gives it work.
func (k *chainClock) publish() (mayIdle bool, wakeAt int64) {
	c, next, latest := k.c, k.input.Next(), k.upstream.Latest()
	if k.round != nil && (latest == nil || latest.Writers != k.round.Writers) {
		k.round, k.goal, k.goalEnd, k.promised = nil, noPromise(), 0, noPromise()
	}
	known := max(next, k.backlog.scanned)
	if k.reach(known) && latest != nil && latest != k.round {
		k.take(latest)
		k.reach(known)
	}
	if (k.highest() > k.seen || next > k.seenTo) && (k.requested == 0 || k.round != nil && k.round.Number >= k.requested) {
		k.request()
	}
	time := min(max(k.promised.writers, min(k.promised.seen, c.mark.progress)), k.backlog.lowestFrom(next))
	wakeAt = Never
	// The new rows may be those of a producer that is behind the writers.
	if quietAt := c.lastRowAt + quietInterval; c.now < quietAt && k.flushRound == 0 && time > c.mark.progress {
		time, wakeAt = c.mark.progress, quietAt
	}
	c.mark.time = max(c.mark.time, time)
	if k.reached >= k.flushRound {
		k.flushRound = 0
	}
	return latest != nil && (latest.Idle || k.untimed(latest)), wakeAt
}

// highest returns the highest timestamp that the task has passed on or scanned.
func (k *chainClock) highest() int64 { return max(k.c.mark.progress, k.backlog.highest) }

// request asks for a round that follows all that the task has seen.
func (k *chainClock) request() {
	k.seen, k.seenTo, k.requested = k.highest(), k.input.Next(), k.upstream.Request()
}

// take sets the goal from a new round.
func (k *chainClock) take(r *Round) {
	k.round, k.goal, k.goalEnd = r, noPromise(), r.Ends[k.c.config.ID.Index]
	if !k.untimed(r) {
		k.goal.writers = r.Time
	}
	if r.Number >= k.requested && (r.Idle || r.Complete && k.untimed(r)) {
		k.goal.seen = k.seen
	}
}

// reach reports whether the task is done with its round, given the offset below which it knows all timestamps.
func (k *chainClock) reach(known record.Offset) bool {
	both := promise{max(k.promised.writers, k.goal.writers), max(k.promised.seen, k.goal.seen)}
	if both != k.promised && known < k.goalEnd {
		return false
	}
	if k.round != nil {
		k.promised, k.reached = both, k.round.Number
	}
	return true
}

// AwaitTime makes TimeIsCurrent false until the task's time reflects all that its topic's writers, or its
// senders, have done before the call. A flush calls it once the task has consumed its input.
func (t *Task) AwaitTime() {
	if t.inboxes != nil {
		t.inboxes.confirmation.flushGoal = t.inboxes.confirmation.wanted
	} else if k := t.source.chain; k != nil {
		k.request()
		k.flushRound = k.requested
	}
}

// TimeIsCurrent reports whether the wait that AwaitTime began is over.
func (t *Task) TimeIsCurrent() bool {
	if s := t.inboxes; s != nil {
		return s.clock.watermark >= min(s.confirmation.flushGoal, s.confirmation.wanted)
	}
	return t.source.chain == nil || t.source.chain.flushRound == 0
}
