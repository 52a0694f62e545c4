package mqttstore

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// The kinds of messages between nodes.
const (
	msgEvict    byte = 64 + iota // asks an owner to release its session
	msgReleased                  // the owner has released it, has failed to, or is unknown
)

type message struct {
	kind byte
	// number identifies the request at its sender. It is 0 if the answer is not awaited.
	number     uint64
	owner      route.Owner
	byOperator bool
}

func (m *message) fields(f *codec.Fields) {
	codec.Uint(f, &m.kind)
	codec.Uint(f, &m.number)
	ownerFields(f, &m.owner)
	f.Bool(&m.byOperator)
}

// IsPeerMessage reports whether a message from another node is for Hooks.Received.
func IsPeerMessage(body []byte) bool {
	return len(body) > 0 && (body[0] == msgEvict || body[0] == msgReleased)
}

// Connect sets the transport to other nodes.
func (h Hooks) Connect(l shard.Links) { atomicptr.Store(&h.store.links, &l) }

// LinksChanged reports a new or lost connection to a node, so a message may have been lost.
func (h Hooks) LinksChanged() { h.store.unverified.Store(true) }

// Received handles a message of another node. An error means that it is malformed.
func (h Hooks) Received(from record.NodeID, body []byte) error {
	var m message
	if err := decode(body, m.fields); err != nil {
		return fmt.Errorf("message from node %d: %w", from, err)
	}
	h.store.handle(from, &m)
	return nil
}

func (x *Store) reachable(node record.NodeID) bool {
	l := atomicptr.Load(&x.links)
	return node == x.node.ID || l != nil && x.node.Connected(node) && !(*l).Silent(node)
}

func (x *Store) send(to record.NodeID, m *message) {
	if to == x.node.ID {
		x.handle(to, m)
	} else if l := atomicptr.Load(&x.links); l != nil {
		(*l).Work(to, 0, uint32(record.MetadataShard), codec.AppendFields(nil, m.fields))
	}
}

func (x *Store) handle(from record.NodeID, m *message) {
	if m.kind == msgReleased {
		x.endEviction(m, true)
		return
	}
	answer := func() { x.send(from, &message{kind: msgReleased, number: m.number, owner: m.owner}) }
	x.mu.Lock()
	s := x.owners[m.owner.Number]
	active := s != nil && s.id == m.owner && !s.pausing
	if active {
		s.successors = append(s.successors, answer)
	}
	x.mu.Unlock()
	switch {
	case !active:
		answer()
	case m.byOperator:
		s.evict(ErrDeleted)
	default:
		s.evict(ErrTakenOver)
	}
}

// eviction is a msgEvict that awaits its answer.
type eviction struct {
	owner   route.Owner
	timeout clock.Timer
	done    func(answered bool)
}

// requestEviction asks an owner to release its session, and calls done within evictionTimeout.
func (x *Store) requestEviction(owner route.Owner, byOperator bool, done func(answered bool)) {
	x.mu.Lock()
	x.lastNumber++
	m := &message{kind: msgEvict, number: x.lastNumber, owner: owner, byOperator: byOperator}
	x.evictions[m.number] = &eviction{owner, x.node.Clock.AfterFunc(evictionTimeout, func() { x.endEviction(m, false) }), done}
	x.mu.Unlock()
	x.send(owner.Node, m)
}

func (x *Store) endEviction(m *message, answered bool) {
	x.mu.Lock()
	e := x.evictions[m.number]
	if e == nil || e.owner != m.owner {
		x.mu.Unlock()
		return
	}
	delete(x.evictions, m.number)
	x.mu.Unlock()
	e.timeout.Stop()
	e.done(answered)
}

// evict calls Claim.Evict, now or as soon as Connect has succeeded.
func (s *Session) evict(reason error) {
	s.store.mu.Lock()
	notify := s.onEvict
	s.onEvict, s.evicted = nil, reason
	s.store.mu.Unlock()
	if notify != nil {
		notify(reason)
	}
}

// evictWith sets Claim.Evict, unless End has been called.
func (s *Session) evictWith(notify func(error)) {
	s.store.mu.Lock()
	reason := s.evicted
	if !s.ended {
		s.onEvict = notify
	}
	if s.unverified {
		s.store.skipped.Store(true)
	}
	s.store.mu.Unlock()
	if reason != nil {
		s.evict(reason)
	}
}

// verifyOwners evicts the connections that have lost their sessions without a message.
func (x *Store) verifyOwners(live incarnations) {
	if x.verifying.Load() {
		return
	}
	everyone := x.unverified.Swap(false)
	if !x.skipped.Swap(false) && !everyone {
		return
	}
	x.verifying.Store(true)
	var all []*Session
	x.mu.Lock()
	for _, number := range shard.SortedKeys(x.owners) {
		if s := x.owners[number]; s.onEvict == nil {
			s.unverified = s.unverified || everyone
		} else if everyone || s.unverified {
			s.unverified, all = false, append(all, s)
		}
	}
	x.mu.Unlock()
	inBatches(all, func(s *Session, done func(error)) {
		x.read(s.key, func(e entry, _ uint64, err error) {
			if live.ended(s.id) || err == nil && e.owner != s.id {
				s.evict(ErrTakenOver)
			}
			done(err)
		})
	}, func(err error) {
		if err != nil {
			x.unverified.Store(true)
		}
		x.verifying.Store(false)
	})
}
