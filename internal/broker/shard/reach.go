package shard

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// reach asks other members of a group whether they have applied an entry. It belongs to
// the group's loop.
type reach struct {
	// asked holds this node's requests, by number. questions holds other nodes'
	// requests, which wait until their entry is applied here.
	asked     map[uint64]*awaiting
	last      uint64
	questions []question
}

// awaiting is a call of AwaitMembers.
type awaiting struct {
	left []record.NodeID
	done func()
}

type question struct {
	from   record.NodeID
	index  record.Index
	number uint64
}

// reachPatience is how long to wait for a silent member. By then it has been cut off
// from the majority for so long that it no longer routes publishes.
const reachPatience = 5500 * time.Millisecond

// AwaitMembers calls done when all other members of the group that this node is
// connected to have applied an entry, or after reachPatience. It is called, and calls, on
// the group's loop.
func (m *Member) AwaitMembers(i record.Index, done func()) {
	r := &m.reach
	a := &awaiting{done: done}
	if m.node.links.Load() != nil {
		r.last++
		for _, n := range m.Others() {
			if m.node.say(n, m.id, &laneMessage{what: reachAsk, attachment: r.last, number: uint64(i)}) {
				a.left = append(a.left, n)
			}
		}
	}
	if len(a.left) == 0 {
		done()
		return
	}
	if r.asked == nil {
		r.asked = map[uint64]*awaiting{}
	}
	number := r.last
	r.asked[number] = a
	m.node.Clock.AfterFunc(reachPatience, func() { m.group.Post(func() { r.end(number) }) })
}

func (r *reach) end(number uint64) {
	if a := r.asked[number]; a != nil {
		delete(r.asked, number)
		a.done()
	}
}

// reached handles another member's reachAsk or reachTold.
func (m *Member) reached(from record.NodeID, x *laneMessage) {
	r := &m.reach
	if x.what == reachAsk {
		r.questions = append(r.questions, question{from, record.Index(x.number), x.attachment})
		m.tellReached(m.group.Applied())
		return
	}
	r.answered(x.attachment, from)
}

// excuse ends the waits for a node whose connection has ended.
func (r *reach) excuse(node record.NodeID) {
	for _, number := range SortedKeys(r.asked) {
		r.answered(number, node)
	}
}

func (r *reach) answered(number uint64, from record.NodeID) {
	a := r.asked[number]
	if a == nil {
		return
	}
	if a.left = slices.DeleteFunc(a.left, func(n record.NodeID) bool { return n == from }); len(a.left) == 0 {
		r.end(number)
	}
}

// tellReached replies to the members whose awaited entries are now applied.
func (m *Member) tellReached(applied record.Index) {
	r := &m.reach
	if len(r.questions) == 0 {
		return
	}
	r.questions = slices.DeleteFunc(r.questions, func(q question) bool {
		if q.index > applied {
			return false
		}
		m.node.say(q.from, m.id, &laneMessage{what: reachTold, attachment: q.number})
		return true
	})
}
