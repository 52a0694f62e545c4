package queues

import (
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// Draining is the state of a queue's drain (QueueSettings.Drain).
type Draining uint8

// The states of a drain.
const (
	// Drained: no drain is configured, or no record is left to move.
	Drained Draining = iota
	DrainRuns
	// DrainStuck: the next record's target queue does not exist, or refuses it.
	DrainStuck
)

// initialDrainState returns a drain's initial state.
func initialDrainState(s *lease.Settings) Draining {
	if s.Drain.Below > 0 {
		return DrainRuns
	}
	return Drained
}

// drain moves records out of the queue if its settings say so. They are marked as dead letters,
// so the dead-letter transfer moves them exactly once and in order. It works in batches, so
// that other work gets a turn.
func (d *dispatcher) drain() {
	s := d.Set().Settings().Drain
	if s.Below == 0 || d.drainPending || d.txns.searching || !d.q.shard.Leads() {
		return
	}
	d.drainState = DrainRuns
	if d.Set().DeadLettering() >= maxDeadLetters || d.awaitsDefinitions() {
		return
	}
	d.BeginReceive() // allow several records of one message group
	n := d.markForDrain(&s)
	d.EndReceive()
	if n == 0 {
		return
	}
	d.drainPending = true
	d.q.report(d)
	d.q.afterCommit(func(error) {
		d.q.shard.Post(func() {
			d.drainPending = false
			d.workNow()
		})
	})
}

// markForDrain marks the next records to move as dead letters and returns their number.
func (d *dispatcher) markForDrain(s *lease.Drain) (n int) {
	for n < maxDeadLetters && !d.limited(&d.drainRate, float64(s.Rate)) {
		w, ok := d.Next()
		if !ok {
			d.drainScanned(n)
			return n
		}
		f, ok := d.find(w)
		switch {
		case !ok:
			return n
		case f == nil:
			continue
		case f.record.Offset >= s.Below:
			d.drainScanned(n)
			return n
		}
		if at := d.deadline(f); at <= d.q.logTime() && !d.q.holds(at-f.time) {
			d.expired(w, f, at)
			continue
		}
		if d.drainLetter(d.annotated(&f.record)) == nil {
			d.drainState = DrainStuck
			return n
		}
		d.MarkDead(w, d.found(f), lease.Moved, 0)
		d.drainRate.tokens--
		n++
	}
	return n
}

// drainScanned handles the end of the scan, after n records were marked in this batch.
func (d *dispatcher) drainScanned(n int) {
	if n == 0 && d.Set().DeadLettering() == 0 {
		d.drainState = Drained
	}
}

// drainTarget returns the queue to which a record is to be moved, nil if it does not exist.
func (d *dispatcher) drainTarget(r *record.Record) *Queue {
	name := d.Set().Settings().Drain.To
	if name == "" {
		history, err := deadletter.Deaths(r)
		if err != nil || len(history) == 0 {
			return nil
		}
		name = history[0].Queue
	}
	t := d.q.all.node.Topics.ByName(d.queue.Tenant(), name)
	if t == nil {
		return nil
	}
	return d.q.all.ofTopic(t, r.Key)
}

// drainLetter returns the dead letter that moves a record, nil if its target does not exist or
// refuses it.
func (d *dispatcher) drainLetter(r *record.Record) *checkedLetter {
	to := d.drainTarget(r)
	if to == nil {
		return nil
	}
	out := deadletter.WithOrigin(r, d.part.ID(), r.Offset)
	letter, err := checkLetter(&out, []*Queue{to})
	if err != nil || to.part.CheckSchemas(letter.batch, shard.LocalSchemas) != nil {
		return nil
	}
	return letter
}

// drainedRecord returns the dead letter for a record that was marked to be moved. If its target
// has been deleted or changed since, the record goes to the end of its own queue.
func (d *dispatcher) drainedRecord(r *record.Record) (*checkedLetter, error) {
	if letter := d.drainLetter(r); letter != nil {
		return letter, nil
	}
	out := deadletter.WithOrigin(r, d.part.ID(), r.Offset)
	return checkLetter(&out, []*Queue{d.queue})
}
