package replica

// proposalQueue holds a leader's proposals until they are put into an entry (ADR 15).
//
// It is first in, first out, with one exception. Once a few KB are waiting, a Laned proposal is
// deferred, and so are later ones of its lane. The other proposals may overtake the deferred ones, so
// that a small request does not wait for the backlog of a bulk producer. A deferred proposal never
// overtakes anything.
type proposalQueue struct {
	ordinary, deferred fifo
	lanes              map[uint64]int // deferred proposals by lane
	arrivals           uint64
}

// queued is a proposal in the queue.
type queued struct {
	p       Proposal
	size    int
	arrival uint64
	lane    uint64 // set if it is deferred
}

// fifo is a queue whose elements are items[head:].
type fifo struct {
	items []queued
	head  int
	bytes int
}

func (f *fifo) empty() bool    { return f.head == len(f.items) }
func (f *fifo) first() *queued { return &f.items[f.head] }

func (f *fifo) push(x queued) {
	if len(f.items) == cap(f.items) && f.head > len(f.items)/2 { // a queue that never empties must not grow
		n := copy(f.items, f.items[f.head:])
		clear(f.items[n:])
		f.items, f.head = f.items[:n], 0
	}
	f.items = append(f.items, x)
	f.bytes += x.size
}

func (f *fifo) pop() queued {
	x := *f.first()
	*f.first() = queued{}
	f.bytes -= x.size
	f.head++
	if f.empty() {
		f.items, f.head = f.items[:0], 0
	}
	return x
}

func (q *proposalQueue) empty() bool { return q.ordinary.empty() && q.deferred.empty() }
func (q *proposalQueue) bytes() int  { return q.ordinary.bytes + q.deferred.bytes }

// push adds a proposal. It may be deferred if the ordinary ones would exceed the given bytes.
func (q *proposalQueue) push(p Proposal, few int) {
	q.arrivals++
	x := queued{p: p, size: p.Size(), arrival: q.arrivals}
	if many := q.ordinary.bytes+x.size > few; many || !q.deferred.empty() {
		if l, ok := p.(Laned); ok && l.Lane() != 0 && (many || q.lanes[l.Lane()] > 0) {
			if q.lanes == nil {
				q.lanes = map[uint64]int{}
			}
			x.lane = l.Lane()
			q.lanes[x.lane]++
			q.deferred.push(x)
			return
		}
	}
	q.ordinary.push(x)
}

// oldest returns the part of the queue that has the oldest proposal. The queue must not be empty.
func (q *proposalQueue) oldest() *fifo {
	if q.deferred.empty() || !q.ordinary.empty() && q.ordinary.first().arrival < q.deferred.first().arrival {
		return &q.ordinary
	}
	return &q.deferred
}

// pop removes the first proposal of a part of the queue.
func (q *proposalQueue) pop(f *fifo) queued {
	x := f.pop()
	if x.lane != 0 {
		q.lanes[x.lane]--
		if q.lanes[x.lane] == 0 {
			delete(q.lanes, x.lane)
		}
	}
	x.lane = 0
	return x
}

// takeOrdinary moves ordinary proposals to a batch, while they fit into the given bytes.
func (q *proposalQueue) takeOrdinary(b *batch, most int) {
	for !q.ordinary.empty() && b.bytes+q.ordinary.first().size <= most {
		b.add(q.ordinary.pop())
	}
}

// takeOldest moves proposals to a batch in the order of their arrival: the first one, and others while
// they fit into the given bytes with it.
func (q *proposalQueue) takeOldest(b *batch, most int) {
	for taken := 0; !q.empty(); {
		f := q.oldest()
		if taken > 0 && taken+f.first().size > most {
			return
		}
		taken += max(f.first().size, 1)
		b.add(q.pop(f))
	}
}

// endOvertaking makes sure that no later proposal overtakes those in the queue.
func (q *proposalQueue) endOvertaking() {
	if q.deferred.empty() {
		return
	}
	var all fifo
	for !q.empty() {
		all.push(q.pop(q.oldest()))
	}
	q.ordinary = all
}

func (b *batch) add(x queued) {
	b.proposals = append(b.proposals, x.p)
	b.bytes += x.size
}
