package mqttstore

import (
	"cmp"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// Claim is a connection's request for a session. It must not be modified after Connect.
type Claim struct {
	Tenant, ClientID string
	Who              access.Principal
	CleanStart       bool
	// Expiry is how long the session outlasts the connection.
	Expiry time.Duration
	// Will may be nil.
	Will *Will
	// Authorize is asked before anything is taken over. It must not block.
	Authorize func(a access.Action, queue string) error
	// Evict tells the connection to release its consumers and exclusive queues, and then to call End. It is called at
	// most once, after Connect's callback has returned, with ErrTakenOver or ErrDeleted. It must not block.
	Evict func(reason error)
}

// authorize checks the claim's rights on the session's queues. An owner decides when they expire, so resuming
// needs Delete too. Another user's session is protected by its queue's name even if it has no queue.
func (c *Claim) authorize(f *found) (err error) {
	if f.ofAnotherUser(c.Who) {
		err = c.Authorize(access.Delete, QueueName(c.ClientID, 1))
	}
	for _, t := range f.queues.obsolete {
		err = cmp.Or(err, c.Authorize(access.Delete, t.Name))
	}
	for _, t := range f.queues.kept {
		err = cmp.Or(err, c.Authorize(access.Consume, t.Name), c.Authorize(access.Delete, t.Name))
	}
	return err
}

// Connect makes a connection the owner of its session. When it succeeds, the former connection's will is published
// or cancelled, the queues that are not resumed are deleted, and this node's metadata is current. An exclusive
// consumer that this node then starts on a session's queue displaces that of a former owner, which is cancelled
// with queues.ErrExclusive.
//
// Errors: those of c.Authorize and Items.PutItem, ErrSessionTooLarge, ErrUnknownTenant, ErrBusy if the session stays
// contended, and the error that keeps the former will from being published.
func (x *Store) Connect(client shard.Client, c *Claim, done func(*Session, error)) {
	next := entry{connected: true, expiry: c.Expiry, who: c.Who, will: c.Will}
	if c.Will != nil {
		next.login = fingerprint(x.meta.UserSnapshot().User(c.Who.Name))
	}
	if len(c.ClientID) > item.MaxNameLen || next.tooLarge() {
		done(nil, ErrSessionTooLarge)
		return
	}
	t := x.newTakeover(client, sessionKey(c.Tenant, c.ClientID), func(err error) { done(nil, err) })
	t.discard = c.CleanStart
	t.check = func(f *found) error {
		if !f.ofAnotherUser(c.Who) || !x.isEmpty(t.key, f) {
			return c.authorize(f)
		}
		// Any user may replace an empty session. It is not resumed, since the client would then not subscribe.
		f.expiry = 0
		return nil
	}
	t.proceed = func(s *Session) {
		s.connect(client, next, func(err error) {
			switch {
			case err == nil:
				done(s, nil)
				s.evictWith(c.Evict)
				return
			case s.mayOwn:
				s.release(firstRetry, func(error) {})
			default:
				s.forget()
			}
			t.retryIfOvertaken(err)
		})
	}
	t.attempt()
}

// connect replaces the former connection's entry with next. After an error s.entry is still the former one.
func (s *Session) connect(client shard.Client, next entry, done func(error)) {
	x, former := s.store, &s.entry
	s.Present = len(s.queues.kept) > 0 || !former.expired(x.now())
	if s.Present {
		s.State, next.receipts = former.state, former.receipts
	}
	next.owner, next.since, next.state = s.id, x.now(), s.State
	var withheld *Will
	if x.willRefusal(s.key, &next) != nil {
		withheld, next.will = next.will, nil
	}
	put := x.items.PutItem
	switch size := len(next.encode()); {
	case next.tooLarge():
		done(ErrSessionTooLarge)
		return
	case size <= smallSession && (s.version != 0 || s.Present || next.expiry == 0):
		put = x.items.ForceItem // no further item outlasts the connection, and consumers are what ends an alarm
	}
	register := then(done, func() {
		s.entry, s.withheld, s.epoch, s.queues = next, withheld, s.version, sessionQueues{}
		s.loadReceipts()
		x.mu.Lock()
		if withheld != nil {
			x.withholding[s] = nil
		}
		if other := x.connected[s.key]; other == nil || other.id.Number < s.id.Number {
			x.connected[s.key] = s
		}
		x.mu.Unlock()
		done(nil)
	})
	s.clean(client, then(done, func() {
		s.write(client, next, put, then(done, func() { x.setExpiries(client, s.queues.kept, next.expiry, register) }))
	}))
}

// DeleteSession closes a session's connection, publishes its will, and deletes it with its queues. Errors:
// ErrUnknownSession, and those of Connect, after which the deletion may still follow.
func (x *Store) DeleteSession(client shard.Client, tenant, clientID string, done func(error)) {
	t, existed := x.newTakeover(client, sessionKey(tenant, clientID), done), false
	t.discard, t.byOperator = true, true
	t.check = func(f *found) error {
		existed = existed || f.version != 0 || len(f.queues.obsolete) > 0
		if !existed {
			return ErrUnknownSession
		}
		return nil
	}
	t.proceed = func(s *Session) { s.release(firstRetry, t.retryIfOvertaken) }
	t.attempt()
}
