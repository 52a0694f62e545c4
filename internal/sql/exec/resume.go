package exec

import "slices"

// resumption protects the watermark when input resumes after all senders were idle.
//
// The sender that resumes first would move the watermark alone, although the others may have records
// too and merely have not said so yet. So each of them holds the watermark back until it resumes, or
// until its mark has reached the end offsets that the sources had after the input resumed.
type resumption struct {
	// ends provides the barriers. It is nil in a query over history or a pull query.
	ends *merge
	// active means that a sender was not idle at the last look.
	active bool
	// awaited is the value of ends.barriers from which the barrier is recent enough.
	awaited int
	// pending means that some inbox is unconfirmed.
	pending bool
}

// update sets and clears inbox.unconfirmed, after the inboxes were polled.
func (r *resumption) update(all []*inbox) {
	m := r.ends
	if m == nil {
		return
	}
	active := slices.ContainsFunc(all, func(in *inbox) bool { return !in.timeless && !in.mark.idle })
	if active && !r.active {
		r.awaited = m.nextBarrier()
		for _, in := range all {
			in.unconfirmed = in.mark.idle && !in.timeless && !in.mark.chained // see confirmation
			r.pending = r.pending || in.unconfirmed
		}
	}
	if r.active = active; !r.pending {
		return
	}
	m.await(r.awaited)
	r.pending = false
	for i, in := range all {
		in.unconfirmed = in.unconfirmed && in.mark.idle && (m.barriers < r.awaited || !m.reached[i])
		r.pending = r.pending || in.unconfirmed
	}
}

// asking reports whether the task waits for end offsets.
func (r *resumption) asking() bool { return r.pending && r.ends.asking }
