package job

import (
	"time"

	"github.com/polylog-mq/polylog/internal/lib/budget"
)

// memory is a runner's part of the memory budget (ADR 37): the buffers of its inputs, its commits
// and its deliveries. The state of a task is its kind's concern.
type memory struct {
	client   *budget.Client // nil before the first reservation, and without a budget
	reserved budget.Reservation
	// lastUse is the monotonic time at which a buffer was last filled.
	lastUse time.Duration
}

// reserve reports whether the budget has room for more bytes, and reserves them until the end of
// the turn. If it has not, a later turn is requested.
func (r *runner) reserve(bytes int) bool {
	m := &r.memory
	if r.rt.opts.Budget == nil {
		return true
	}
	if m.client == nil {
		m.client = r.rt.opts.Budget.Open("task "+r.key.String()+" of a job", nil, r.wake)
		m.reserved = m.client.Requests.NewReservation()
	}
	ok := m.reserved.Try(m.reserved.Size() + bytes)
	if !ok {
		r.retrySoon()
	}
	return ok
}

// account frees the buffers that are kept only for speed, if they are unused or memory is scarce,
// and sets the reservation to what remains.
func (r *runner) account() {
	m := &r.memory
	held := r.bufferBytes(false)
	if held > 0 && (m.client != nil && !r.again && m.client.Requests.Scarce() || r.reached(m.lastUse+idleBufferTime)) {
		held = r.bufferBytes(true)
	}
	if m.client != nil {
		m.reserved.Resize(held + r.deliveringBytes)
	}
}

// bufferBytes returns the size of the buffers of the task or standby. With free, it first frees
// those that hold nothing uncommitted.
func (r *runner) bufferBytes(free bool) int {
	switch {
	case r.env != nil:
		return r.env.bufferBytes(free)
	case r.standby != nil:
		return r.standbyEnv.changelog.bufferBytes(free)
	}
	return 0
}

func (m *memory) close() {
	if m.client != nil {
		m.client.Close()
	}
}
