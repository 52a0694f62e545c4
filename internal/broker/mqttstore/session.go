package mqttstore

import (
	"bytes"
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Session is the ownership of a session by one connection. The sweep and DeleteSession also own sessions briefly.
type Session struct {
	// Present reports whether an earlier session was resumed. Its queues may have been deleted meanwhile.
	Present bool
	// State is what an earlier connection has saved. It is read only.
	State []byte

	store *Store
	key   item.Key
	id    route.Owner
	epoch uint64

	receipts receipts

	// writes runs Save, SaveReceipts and End one at a time, which guards the fields of this group.
	writes  semaphore
	entry   entry
	version uint64
	queues  sessionQueues
	// withheld is the connection's will while that is not stored, because its user may not publish it.
	withheld *Will
	// mayOwn is set once a write has, or may have, been applied.
	mayOwn bool
	// displaced is the former owner, if it has not released the session.
	displaced route.Owner

	// Store.mu guards the remaining fields.

	onEvict func(reason error) // set between Connect and End
	evicted error
	ended   bool
	// unverified is set if verifyOwners has skipped the session, because Connect had not finished.
	unverified bool
	// successors wait for the current attempt to release the session. pausing is set between two attempts.
	successors []func()
	pausing    bool
}

// Save replaces the state that the session's next connection receives. It copies state. Calls take effect in order.
// Errors: ErrTakenOver, ErrSessionTooLarge, and those of Items.PutItem.
func (s *Session) Save(state []byte, done func(error)) {
	state = bytes.Clone(state)
	s.writes.run(func(done func(error)) {
		next := s.entry
		next.state = state
		switch {
		case !next.connected:
			done(ErrTakenOver)
		case next.tooLarge():
			done(ErrSessionTooLarge)
		default:
			s.write(shard.NoClient, next, s.store.items.PutItem, then(done, func() {
				s.entry = next
				done(nil)
			}))
		}
	}, done)
}

// End records the end of the connection, and must be called once. The session then lasts for expiry; 0 deletes it
// with its queues. A former owner changes nothing. done is called when that is stored and a will without a delay is
// published, or else within endTimeout, while the store keeps trying.
func (s *Session) End(expiry time.Duration, publishWill bool, done func()) {
	x, answer := s.store, sync.OnceFunc(done)
	x.mu.Lock()
	s.onEvict, s.ended = nil, true
	if x.connected[s.key] == s {
		delete(x.connected, s.key)
	}
	delete(x.withholding, s)
	x.mu.Unlock()
	timeout := x.node.Clock.AfterFunc(endTimeout, answer)
	s.writes.run(func(done func(error)) {
		e := &s.entry
		s.queues = x.queuesOf(s.key, expiry == 0)
		if expiry == e.expiry {
			s.queues.kept = nil // they have this expiry
		}
		e.connected, e.since, e.expiry = false, x.now(), expiry
		e.will, e.receipts = cmp.Or(e.will, s.withheld), s.receipts.final()
		if !publishWill {
			e.will = nil
		}
		s.release(firstRetry, done)
	}, func(error) {
		timeout.Stop()
		answer()
	})
}

// putFunc is Items.PutItem, or Items.ForceItem for a write that no limit may refuse.
type putFunc func(client shard.Client, c *item.Put, spread bool, done func(*item.Item, error))

// write stores an entry. It fails with ErrTakenOver if another owner has written the item.
func (s *Session) write(client shard.Client, e entry, put putFunc, done func(error)) {
	x, c := s.store, &item.Put{Key: s.key, Was: s.version}
	switch {
	case e.owned() || e.will != nil || x.followsQueues(s.key, &e):
		c.Value = e.encode()
	case e.expired(x.now()):
		c.Delete = true
	default:
		c.Value, c.Ends = e.encode(), record.LogTime(e.since+e.expiry.Milliseconds())
	}
	c.Large = len(c.Value) > item.MaxValue // only with receipts, which came with member.LargeItems
	put(client, c, true, func(i *item.Item, err error) {
		if errors.Is(err, item.ErrChanged) { // perhaps by an own write whose outcome was unknown
			s.confirm(then(done, func() { s.write(client, e, put, done) }))
			return
		}
		s.mayOwn = s.mayOwn || err == nil || errors.Is(err, replica.ErrUnknown)
		if err == nil && i != nil {
			s.version = i.Version
		}
		if err == nil && s.displaced.Node != 0 { // its node may have returned, and verified it before this write
			x.send(s.displaced.Node, &message{kind: msgEvict, owner: s.displaced})
			s.displaced = route.Owner{}
		}
		done(err)
	})
}

// confirm reads the item's version, or fails with ErrTakenOver.
func (s *Session) confirm(done func(error)) {
	s.store.read(s.key, func(e entry, version uint64, err error) {
		if err == nil && e.owner != s.id {
			err = ErrTakenOver
		} else if err == nil {
			s.version = version
		}
		done(err)
	})
}

// hold stores s.entry, which names s as the owner.
func (s *Session) hold(client shard.Client, done func(error)) {
	s.write(client, s.entry, s.store.items.ForceItem, done)
}

// clean drops a will that its user may not publish, publishes one that is due, and deletes the obsolete queues, as the
// session's owner.
func (s *Session) clean(client shard.Client, done func(error)) {
	x := s.store
	deleteQueues := then(done, func() { x.deleteQueues(client, s.queues.obsolete, done) })
	switch refusal := x.willRefusal(s.key, &s.entry); {
	case refusal != nil:
		cleanTheRest := then(done, func() { s.clean(client, done) })
		x.wills.slots.run(func(done func(error)) { s.handOverWill(refusal, done) }, cleanTheRest)
	case s.entry.willDue(x.now()):
		x.wills.slots.run(func(done func(error)) { s.publishWill(client, done) }, deleteQueues)
	case len(s.queues.obsolete) > 0:
		s.hold(client, deleteQueues)
	default:
		done(nil)
	}
}

// release cleans the session and leaves it without an owner. done receives the result of the first attempt. Further
// attempts follow, the next one after pause.
func (s *Session) release(pause time.Duration, done func(error)) {
	x := s.store
	s.tryRelease(func(err error) {
		if err == nil || errors.Is(err, ErrTakenOver) || x.node.Closed() {
			s.forget()
		} else {
			s.setPausing(true)
			x.node.Clock.AfterFunc(pause, func() {
				s.setPausing(false)
				s.release(min(2*pause, lastRetry), func(error) {})
			})
		}
		done(err)
	})
}

func (s *Session) tryRelease(done func(error)) {
	x := s.store
	disown := then(done, func() {
		e := s.entry
		e.owner = route.Owner{}
		if x.isUnusable(s.key, &e) {
			e.expiry = 0
		}
		s.write(shard.NoClient, e, x.items.ForceItem, done)
	})
	s.clean(shard.NoClient, then(done, func() {
		if len(s.queues.kept) == 0 || s.entry.expiry == 0 {
			disown(nil)
			return
		}
		s.hold(shard.NoClient, then(done, func() { x.setExpiries(shard.NoClient, s.queues.kept, s.entry.expiry, disown) }))
	}))
}

// setPausing lets successors pass while s does nothing. That is safe because each attempt begins with a write.
func (s *Session) setPausing(pausing bool) {
	s.store.mu.Lock()
	successors := s.successors
	s.pausing, s.successors = pausing, nil
	s.store.mu.Unlock()
	for _, proceed := range successors {
		proceed()
	}
}

// forget removes an owner that will write no more.
func (s *Session) forget() {
	s.store.mu.Lock()
	delete(s.store.owners, s.id.Number)
	s.store.mu.Unlock()
	s.setPausing(true)
}
