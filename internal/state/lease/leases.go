package lease

import (
	"container/heap"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// lease is one record held by a session. Table slots are reused, so l.number distinguishes the
// current lease from earlier leases in the same slot.
type lease struct {
	offset     record.Offset
	holder     *Holder // nil: the slot is free
	number     uint64
	prev, next int32 // the holder's list of leases, as slot plus 1; l.next also links free slots
	size       int32
	level      uint8
}

// slotBits is the number of low bits of a lease's number that hold its slot in the table.
const slotBits = 24

// leases is the table of session leases.
type leases struct {
	table []lease
	free  int32 // the first free slot plus 1
	count int64
	given uint64
}

// full reports whether the table has no room for another lease.
func (t *leases) full() bool { return t.free == 0 && len(t.table) == 1<<slotBits-1 }

// number returns a number for a timed lease, which has no slot in the table.
func (t *leases) number() uint64 {
	t.given++
	return t.given << slotBits
}

func (t *leases) add(h *Holder, o record.Offset, level uint8, size int32) uint64 {
	at := t.free
	if at == 0 {
		t.table = append(t.table, lease{})
		at = int32(len(t.table))
	} else {
		t.free = t.table[at-1].next
	}
	t.given++
	l := &t.table[at-1]
	*l = lease{offset: o, holder: h, number: t.given<<slotBits | uint64(at), next: h.first, size: size, level: level}
	if h.first != 0 {
		t.table[h.first-1].prev = at
	}
	h.first = at
	h.leases++
	t.count++
	return l.number
}

// find returns the slot plus 1 of the lease with this number, or 0 if it has ended or belongs
// to another holder.
func (t *leases) find(h *Holder, number uint64) int32 {
	at := int32(number & (1<<slotBits - 1))
	if at == 0 || int(at) > len(t.table) {
		return 0
	}
	if l := &t.table[at-1]; l.holder != h || l.number != number {
		return 0
	}
	return at
}

// remove ends a lease and returns a copy of it.
func (t *leases) remove(at int32) lease {
	l := &t.table[at-1]
	was := *l
	if l.prev != 0 {
		t.table[l.prev-1].next = l.next
	} else {
		l.holder.first = l.next
	}
	if l.next != 0 {
		t.table[l.next-1].prev = l.prev
	}
	l.holder.leases--
	l.holder, l.prev, l.next = nil, 0, t.free
	t.free = at
	t.count--
	if t.count == 0 && len(t.table) > shrinkLeases {
		t.table, t.free = nil, 0
	}
	return was
}

// upTo returns the distinct holders of any of the first n leases granted.
func (t *leases) upTo(n uint64) (holders []*Holder) {
	for i := range t.table {
		l := &t.table[i]
		if l.holder != nil && l.number>>slotBits <= n && !slices.Contains(holders, l.holder) {
			holders = append(holders, l.holder)
		}
	}
	return holders
}

// sorted returns the offsets that are leased, ascending.
func (t *leases) sorted() []record.Offset {
	list := make([]record.Offset, 0, t.count)
	for i := range t.table {
		if t.table[i].holder != nil {
			list = append(list, t.table[i].offset)
		}
	}
	slices.Sort(list)
	return list
}

// requeued is a record that was returned, or that became deliverable without having been
// delivered before.
type requeued struct {
	offset record.Offset
	fresh  bool
}

// offsetHeap has the record with the lowest offset on top.
type offsetHeap []requeued

func (h offsetHeap) Len() int           { return len(h) }
func (h offsetHeap) Less(i, j int) bool { return h[i].offset < h[j].offset }
func (h offsetHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }

// Push implements heap.Interface.
func (h *offsetHeap) Push(x any) { *h = append(*h, x.(requeued)) }

// Pop implements heap.Interface.
func (h *offsetHeap) Pop() any {
	old := *h
	x := old[len(old)-1]
	*h = old[:len(old)-1]
	return x
}

func (h *offsetHeap) add(x requeued) { heap.Push(h, x) }
func (h *offsetHeap) drop()          { heap.Pop(h) }

// remove removes the record at o, and reports whether the heap had it.
func (h *offsetHeap) remove(o record.Offset) bool {
	i := slices.IndexFunc(*h, func(x requeued) bool { return x.offset == o })
	if i >= 0 {
		heap.Remove(h, i)
	}
	return i >= 0
}
