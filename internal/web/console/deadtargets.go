package console

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/browse"
	"github.com/polylog-mq/polylog/internal/record"
)

// deadTarget is a queue that dead letters go to.
type deadTarget struct {
	queue *browse.Log
	// The source queues that have this queue as their dead-letter target.
	from []queueName
	// deadTarget.next is the first offset whose dead letter has not been counted.
	next record.Offset
	// census is guarded by history.mu, and nil until a page needs it.
	census *census
}

// deadLetterTrack holds the statistics of the messages dead-lettered from one queue.
type deadLetterTrack struct {
	fresh int64 // dead letters since the last sample
	trace *trace
	now   float32 // dead letters per minute
	// reason and Last are the reason and time of the latest dead letter. First is the time of the
	// first dead letter that followed ten minutes without any.
	reason deadLetterReason
	// mixed says that the counted dead letters have different reasons.
	mixed       bool
	First, Last time.Time
	Count       int64 // dead letters since the time First
	// Why and Target are set only in the copy that recentDeadLetters returns for one user.
	Why, Target string
}

// kept returns a sentence that says where the dead letters are kept, and for how long.
func (d *deadLetterTrack) kept() string {
	if limit := keptFor(d.reason.target); limit != "" {
		return "They are kept in " + d.Target + " " + limit + "."
	}
	return "They are kept in " + d.Target + "."
}

// keptFor says what limits the time that a dead-letter target keeps a message, or returns "" if nothing does.
func keptFor(target *browse.Log) string {
	switch life := target.Lifetime(); {
	case life.ByRetention:
		return "until its retention removes them"
	case life.MaxAgeMs >= 0:
		return "for at most " + millis(life.MaxAgeMs)
	case life.MaxUnusedMs > 0:
		return "until it has been unused for " + millis(life.MaxUnusedMs)
	case life.DropsOldest:
		return "until it is full"
	}
	return ""
}

// deadLetterReason says why a message was dead-lettered.
type deadLetterReason struct {
	target *browse.Log // the dead-letter queue
	// detail may quote the message's headers. summary never does.
	detail, summary string
}

// textFor returns the detail to a user who may read the dead letter, and the summary to other users.
func (r *deadLetterReason) textFor(q *request) string {
	if q.all || r.target.Vhost() == q.vhost && q.mayRead(r.target.Name()) == nil {
		return r.detail
	}
	return r.summary
}

// take completes a sample and returns the dead letters per minute.
func (d *deadLetterTrack) take(seconds float32) float32 {
	d.now = float32(d.fresh) * 60 / seconds
	d.fresh = 0
	if d.trace == nil {
		d.trace = &trace{}
	}
	d.trace.add(d.now)
	return d.now
}

// The constant quiet is how long a dead letter is shown as recent.
const quiet = 10 * time.Minute

// findTargets finds the queues that dead letters go to, if queues, policies or bindings have
// changed.
func (h *history) findTargets(ctx context.Context) {
	targets, changed := h.survey.DeadLetterTargets(ctx)
	if !changed {
		return
	}
	found := map[record.PartitionID]*deadTarget{}
	for to, sources := range targets {
		t := &deadTarget{queue: to, next: -1}
		for _, q := range sources {
			t.from = append(t.from, queueName{q.Vhost(), q.Name()})
		}
		found[to.ID()] = t
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for id, t := range found {
		if old := h.dead[id]; old != nil {
			t.next = old.next
		}
	}
	h.dead = found
}

// followDeadLetters reads the dead letters that have arrived since its previous call.
func (h *history) followDeadLetters(silent ops.Silent) {
	h.mu.Lock()
	targets := make([]*deadTarget, 0, len(h.dead))
	for _, t := range h.dead {
		if !browse.Hidden(silent, t.queue) {
			targets = append(targets, t)
		}
	}
	h.mu.Unlock()
	for _, t := range targets {
		end, err := t.queue.End()
		if err != nil {
			continue
		}
		if t.next < 0 {
			t.next = max(end-deadLettersAtOnce, 0) // the server has just started
		}
		if t.next >= end {
			continue
		}
		if end-t.next > deadLettersAtOnce {
			t.next = end - deadLettersAtOnce
		}
		t.queue.Skim(t.next, func(rec *record.Record) { h.countDeadLetter(t, rec) })
		t.next = end
	}
}

// deadLettersAtOnce bounds the dead letters read from one queue per sample.
const deadLettersAtOnce = 2000

// countDeadLetter counts a dead letter for its source queue.
func (h *history) countDeadLetter(t *deadTarget, rec *record.Record) {
	history := browse.PathOf(rec)
	if len(history) == 0 {
		return
	}
	died := deadLetteredAt(rec, history)
	if time.Since(died) > quiet {
		return
	}
	reason := deadLetterReason{target: t.queue, summary: "The message " + cmp.Or(reasons[history[0].Reason].summary, "was dead-lettered")}
	reason.detail, _ = reasonOf(rec, history)
	h.mu.Lock()
	defer h.mu.Unlock()
	name := queueName{t.queue.Vhost(), history[0].Queue}
	d := h.deaths[name]
	if d == nil {
		if len(h.deaths) >= maxTraced {
			return
		}
		d = &deadLetterTrack{}
		h.deaths[name] = d
	}
	if time.Since(d.Last) > quiet {
		d.First, d.Count, d.reason, d.mixed = died, 0, reason, false
		h.noteLocked(event{Text: name.Name + " dead-lettered a message", vhost: name.Vhost, queue: name.Name, reason: reason})
	}
	d.mixed = d.mixed || d.reason.summary != reason.summary
	d.Last, d.reason = time.Now(), reason
	d.fresh++
	d.Count++
}

// recentDeadLetters returns a queue's recent dead-letter statistics as the user may see them. It
// returns nil if the queue has no recent dead letters, or if the dead-letter queue is empty again.
func (h *history) recentDeadLetters(q *request, name queueName) *deadLetterTrack {
	h.mu.Lock()
	d := h.deaths[name]
	if d == nil || time.Since(d.Last) >= quiet || d.reason.target.Deleted() {
		h.mu.Unlock()
		return nil
	}
	c, target := *d, d.reason.target
	h.mu.Unlock()
	if !target.IsStream() {
		c.Count = min(c.Count, h.stillHeld(target, name.Name))
	}
	if c.Count == 0 {
		return nil
	}
	c.Why, c.Target = d.reason.textFor(q), "its dead-letter queue"
	if c.mixed {
		c.Why = "Several causes; the latest: " + c.Why
	}
	if q.mayLook(target.Name()) == nil {
		c.Target = target.Name()
	}
	return &c
}

// targets returns the dead-letter queues that the user may see, sorted by name.
func (h *history) targets(q *request) []*deadTarget {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []*deadTarget
	for _, t := range h.dead {
		if !t.queue.Deleted() && t.queue.Vhost() == q.vhost && q.mayLook(t.queue.Name()) == nil {
			all = append(all, t)
		}
	}
	slices.SortFunc(all, func(a, b *deadTarget) int { return compareNames(a.queue.Name(), b.queue.Name()) })
	return all
}
