package exec

import "slices"

// resumption protects the watermark when input resumes after all senders were idle.
//
// The sender that resumes first would move the watermark alone, although the others may have records
// too and merely have not said so yet. So each of them holds the watermark back until it resumes, or
// until its mark has reached the end offsets that the sources had after the input resumed.
//
// A producer that loads old records sends each partition's batch on its own, and the first batch may span many
// windows while the others are still on their way. So after old rows, the end offsets are read again a little later.
type resumption struct {
	// ends provides the barriers. It is nil in a query over history or a pull query.
	ends *merge
	// active means that a sender was not idle at the last look.
	active bool
	// awaited is the value of ends.barriers from which the barrier is recent enough.
	awaited int
	// pending means that some inbox is unconfirmed.
	pending bool
	// If settling is set, the barrier that counts is requested at the clock's time settledAt.
	settling  bool
	settledAt int64
}

// update sets and clears inbox.unconfirmed, after the inboxes were polled.
func (r *resumption) update(all []*inbox) {
	m := r.ends
	if m == nil {
		return
	}
	active := slices.ContainsFunc(all, func(in *inbox) bool { return !in.timeless && !in.mark.idle })
	if active && !r.active {
		r.begin(all)
	}
	r.active = active
	if !r.pending {
		return
	}
	switch {
	case m.c.flushing: // a flush concerns only the records that the sources already have
		r.settling = false
	case r.settling && m.c.now >= r.settledAt:
		r.settling, r.awaited = false, m.nextBarrier()
	}
	m.await(r.awaited)
	r.pending = false
	for i, in := range all {
		in.unconfirmed = in.unconfirmed && in.mark.idle && (r.settling || m.barriers < r.awaited || !m.reached[i])
		r.pending = r.pending || in.unconfirmed
	}
}

// begin makes the idle senders unconfirmed, when the first one has resumed.
func (r *resumption) begin(all []*inbox) {
	c := r.ends.c
	idle := c.plan.Settings.Idle
	r.awaited, r.settling, r.settledAt = r.ends.nextBarrier(), false, c.now+min(idle, settleInterval)
	for _, in := range all {
		in.unconfirmed = in.mark.idle && !in.timeless && !in.mark.chained // see confirmation
		r.pending = r.pending || in.unconfirmed
		time := in.mark.time
		if in.hasRow() {
			time = in.headTime()
		}
		r.settling = r.settling || idle > 0 && !in.timeless && !in.mark.idle && time < c.now-idle
	}
}

// wakeAt returns when the idle senders have had their time, or Never.
func (r *resumption) wakeAt() int64 {
	if r.pending && r.settling {
		return max(r.settledAt, r.ends.c.now+retryInterval)
	}
	return Never
}

// asking reports whether the task waits for end offsets.
func (r *resumption) asking() bool { return r.pending && r.ends.asking }
