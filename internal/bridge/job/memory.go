package job

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/fault"
)

// The buffers of all tasks at a node share one pool (ADR 37). What a task does depends on how full it is:
//
//	below half   it keeps its buffers until it has been idle for idleBufferTime
//	above half   it frees them as soon as it is idle, but not while it is busy
//	full         it frees them, and waits in line for its next step
//
// Memory is counted after a step, so the pool can be exceeded by about one step for each worker. Commits and
// deliveries free memory, so they go on while the pool is full.

// MemoryLimits bounds the memory of the jobs at one node, in bytes. 0 is no bound.
type MemoryLimits struct {
	// Buffers is the size of the pool: the setting jobs.memory.
	Buffers int64
	// Fixed bounds the memory that the jobs take even when idle: see Runtime.Admit.
	Fixed int64
	// Transfers, which may be nil, is the budget from which kinds reserve outside their steps. Its reservations
	// take up to half of the pool.
	Transfers *budget.Budget
	// Check, which may be nil, is called between steps whenever they have allocated a few MiB. It may block, to
	// release their garbage, and may call the runtime.
	Check func()
}

// pool is the memory of all runners' buffers.
type pool struct {
	used atomic.Int64
	// unchecked is the bytes that were allocated since the last MemoryLimits.Check.
	unchecked atomic.Int64
	// pressed is set while the node is short of memory.
	pressed atomic.Bool

	// Runtime.mu guards the other fields. waiting lists the runners that were refused a step, next first.
	waiting []*runner
	// granted counts the runners that have left the list and have not ended their turn.
	granted int
	// timer is not nil while unstall is due. moved means that a step was granted since the timer was set.
	timer clock.Timer
	moved bool
}

// share is what others see of a runner's memory. Runtime.mu guards it.
type share struct {
	held             TaskMemory
	waiting, granted bool
}

// memory is a runner's own view of its memory.
type memory struct {
	// held includes the Env's buffers and the deliveries. held.Buffers is the runner's part of pool.used.
	held TaskMemory
	// lastUse is the monotonic time at which a buffer was last filled.
	lastUse time.Duration

	// These describe the current turn. limit is the size of the pool. granted allows a step even if the pool
	// is full, and refused means that a step found it full.
	limit                       int64
	granted, refused, suspended bool
	// grown is by how many bytes the turn has raised held, before any were freed.
	grown int
}

// MemoryLimit returns MemoryLimits.Buffers. A step should stay far below it.
func (e *Env) MemoryLimit() int { return int(e.runner.rt.opts.Memory.Buffers) }

// Allocated notes that a step, of a task or of a client's query, has allocated memory. It may block for a
// garbage collection: steps with large values leave garbage faster than a periodic check can see it.
func (rt *Runtime) Allocated(bytes int) {
	if check := rt.opts.Memory.Check; check != nil && bytes > 0 && rt.pool.unchecked.Add(int64(bytes)) >= checkBytes {
		rt.pool.unchecked.Store(0)
		check()
	}
}

// poolLimit returns the present size of the pool.
func (rt *Runtime) poolLimit() int64 {
	limit := rt.opts.Memory.Buffers
	switch transfers := rt.opts.Memory.Transfers; {
	case limit == 0:
		return math.MaxInt64 / 2
	case rt.pool.pressed.Load():
		return limit / pressedDivisor
	case transfers != nil:
		requests, answers := transfers.Usage()
		limit -= min(requests.Reserved+answers.Reserved, limit/2)
	}
	return limit
}

// beginMemory prepares a turn. mu is held.
func (rt *Runtime) beginMemory(r *runner) {
	m := &r.memory
	m.limit, m.granted, m.refused, m.suspended = rt.poolLimit(), r.share.granted, false, rt.suspensions[r.key.Job].lasts()
}

// endMemory publishes the outcome of a turn, and lets waiting runners use the room. mu is held.
func (rt *Runtime) endMemory(r *runner) {
	p, m := &rt.pool, &r.memory
	r.share.held = m.held
	if m.granted {
		r.share.granted = false
		p.granted--
	}
	if m.refused && !r.share.waiting && !r.share.granted {
		r.share.waiting, p.waiting = true, append(p.waiting, r)
	}
	for len(p.waiting) > 0 && p.granted < rt.opts.Workers && p.used.Load() < m.limit {
		rt.grantStep()
	}
	rt.watchPool()
}

// grantStep gives the first waiting runner a step. mu is held.
func (rt *Runtime) grantStep() {
	p := &rt.pool
	r := p.waiting[0]
	p.waiting[0], p.waiting = nil, p.waiting[1:]
	r.share.waiting = false
	if !r.removed {
		r.share.granted, p.moved = true, true
		p.granted++
		rt.schedule(r)
	}
}

// watchPool has unstall called while runners wait. mu is held.
func (rt *Runtime) watchPool() {
	if p := &rt.pool; len(p.waiting) > 0 && p.timer == nil && !rt.closed.Load() {
		p.moved, p.timer = false, rt.opts.Clock.AfterFunc(retryDelay, rt.unstall)
	}
}

// unstall grants a step if the line has not moved. The pool may be full of memory that only a step can free,
// such as fetched records, or of deliveries to a shard that is down. During an alarm no step can be committed.
func (rt *Runtime) unstall() {
	alarm := rt.broker.Jobs.Alarm()
	rt.mu.Lock()
	defer rt.mu.Unlock()
	p := &rt.pool
	p.timer = nil
	if len(p.waiting) > 0 && !p.moved && p.granted == 0 && alarm == nil {
		rt.scheduleIf(func(r *runner) bool { return r.share.held.Buffers > 0 && !r.share.waiting }) // the pool may have shrunk under idle tasks
		rt.grantStep()
	}
	rt.watchPool()
}

// mayStep reports whether the task or standby may fill its buffers. If not, a later turn is certain.
func (r *runner) mayStep() bool {
	m := &r.memory
	m.refused = !m.granted && r.room() <= 0
	return !m.refused
}

func (r *runner) room() int64 { return r.memory.limit - r.rt.pool.used.Load() }

// deliveryRoom lets deliveries exceed the pool a little, since steps take all the room that it has.
func (r *runner) deliveryRoom() int64 { return r.room() + r.memory.limit/4 }

// mayDeliver reports whether a delivery may start. One always may: steps wait for it when outboxes are full.
func (r *runner) mayDeliver() bool {
	return r.deliveringBytes == 0 && !fault.On(fault.StepsStarveDeliveries) || r.deliveryRoom() >= int64(r.deliveringBytes+deliveryBytes)
}

// deliverySize returns how much of an outbox to read. A read returns at least one batch.
func (r *runner) deliverySize() int { return int(min(max(r.deliveryRoom(), 1), deliveryBytes)) }

// account frees the buffers that the pool cannot afford, and counts what remains.
func (r *runner) account() {
	m := &r.memory
	before := m.held.Buffers + m.held.State
	r.measure(false)
	m.grown = m.held.Buffers + m.held.State - before
	if m.held.Buffers == r.deliveringBytes {
		return
	}
	idle := !r.again && (r.env == nil || r.env.Settled())
	if room := r.room(); m.refused || room <= 0 && !r.again || idle && room < m.limit/2 || r.reached(m.lastUse+idleBufferTime) {
		r.measure(true)
	}
}

// measure counts the runner's memory. With free, it first frees the buffers that hold nothing uncommitted.
func (r *runner) measure(free bool) {
	var held TaskMemory
	switch {
	case r.env != nil:
		if err := r.rt.guard(r.key.Job, func() error {
			held = r.env.task.Memory(free)
			return nil
		}); err != nil {
			r.env.broken, r.again = err, true
		}
		held.Buffers += r.env.bufferBytes(free)
	case r.standby != nil:
		held.Buffers = r.standbyEnv.changelog.bufferBytes(free)
	}
	held.Buffers += r.deliveringBytes
	r.rt.pool.used.Add(int64(held.Buffers - r.memory.held.Buffers))
	r.memory.held = held
}
