package shard

import (
	"sync"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// indexRequests holds the read barriers of a remote shard that wait for the leader, by id. It is
// safe for concurrent use.
type indexRequests struct {
	mu      sync.Mutex
	lastID  uint64
	waiting map[uint64]func(error)
}

// askIndex is replica.Group.ReadIndex for a remote shard. When done receives nil, Seen covers
// everything that was committed before the call.
func (m *Member) askIndex(done func(error)) {
	id, leader := m.indexRequests.add(done), m.Leader()
	if leader == 0 || !m.node.send(leader, m.id, &peerMessage{typ: msgAskIndex, incarnation: m.node.incarnation.Load(), attachment: id}) {
		m.indexRequests.finish(id, replica.ErrNotLeader)
		return
	}
	m.node.Clock.AfterFunc(MaxDelay, func() { m.indexRequests.finish(id, replica.ErrUnknown) })
}

// sendIndex answers a msgAskIndex after a read barrier. If that fails, the sender asks again.
func (m *Member) sendIndex(to record.NodeID, x *peerMessage) {
	m.readBarrier(m.node.Clock.Mono(), func(err error) {
		if err == nil {
			m.node.send(to, m.id, &peerMessage{typ: msgIndex, incarnation: x.incarnation, attachment: x.attachment, number: uint64(m.Seen())})
		}
	})
}

func (r *indexRequests) add(done func(error)) (id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waiting == nil {
		r.waiting = map[uint64]func(error){}
	}
	r.lastID++
	r.waiting[r.lastID] = done
	return r.lastID
}

// finish answers a request, unless it is answered already.
func (r *indexRequests) finish(id uint64, err error) {
	r.mu.Lock()
	done := r.waiting[id]
	delete(r.waiting, id)
	r.mu.Unlock()
	if done != nil {
		done(err)
	}
}

func (r *indexRequests) failAll(err error) {
	r.mu.Lock()
	ids := SortedKeys(r.waiting)
	r.mu.Unlock()
	for _, id := range ids {
		r.finish(id, err)
	}
}
