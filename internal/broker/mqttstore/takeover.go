package mqttstore

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// takeover reads a session, and asks its owner to release it.
type takeover struct {
	store  *Store
	client shard.Client
	key    item.Key
	began  time.Duration
	// discard ends the session instead of resuming it.
	discard, byOperator bool
	// check may refuse each attempt, before that has any effect.
	check func(*found) error
	// proceed receives the next owner, which has not written the item yet. Otherwise done is called.
	proceed func(*Session)
	done    func(error)
	// asked is the version of the item whose owner has had its time to release it.
	asked uint64
}

// found is a session as one attempt sees it.
type found struct {
	entry
	version uint64
	queues  sessionQueues
	// orphaned means that the owner's incarnation has ended.
	orphaned bool
}

func (f *found) ofAnotherUser(who access.Principal) bool {
	return f.version != 0 && f.who.Name != who.Name
}

func (x *Store) newTakeover(client shard.Client, k item.Key, done func(error)) *takeover {
	return &takeover{store: x, client: client, key: k, began: x.node.Clock.Mono(), done: done}
}

// attempt reads the item and then the metadata, which therefore has the owner's node and queues.
func (t *takeover) attempt() {
	x := t.store
	if x.node.Closed() {
		t.done(replica.ErrStopped)
		return
	}
	if x.node.Clock.Mono()-t.began > takeoverTimeout {
		t.done(fmt.Errorf("%w: MQTT session %q is still in use", replica.ErrBusy, t.key.Name))
		return
	}
	x.read(t.key, func(e entry, version uint64, err error) {
		if err != nil {
			t.done(err)
			return
		}
		x.node.ReadBarrier(record.MetadataShard, then(t.done, func() {
			x.definitions.Post(func() { t.decide(&found{entry: e, version: version}) })
		}))
	})
}

func (t *takeover) retryIfOvertaken(err error) {
	if errors.Is(err, ErrTakenOver) {
		t.attempt()
		return
	}
	t.done(err)
}

// decide runs on the metadata group's loop.
func (t *takeover) decide(f *found) {
	x, live := t.store, t.store.incarnations()
	// Queues without an item, such as those imported from RabbitMQ, are resumed.
	ends := t.discard || f.version != 0 && (f.expiry == 0 || x.hasExpired(t.key, &f.entry, x.now()))
	f.queues, f.orphaned = x.queuesOf(t.key, ends), live.ended(f.owner)
	switch err := cmp.Or(x.checkWrite(t.key.Tenant), t.check(f)); {
	case err != nil:
		t.done(err)
	case x.node.Abandoned(t.client, t.began), x.definitions.Owner(0).Incarnation == 0:
		t.done(shard.UnavailableError(false))
	case f.owned() && !f.orphaned && f.version != t.asked:
		t.evict(f)
	default:
		if ends {
			f.expiry = 0
		}
		t.proceed(x.newOwner(t.key, f, live[x.node.ID]))
	}
}

// evict asks the owner to release the session, and starts the next attempt. An owner that may be publishing the will
// is awaited for as long as its node is reachable, so that the will cannot follow the next connection's messages.
func (t *takeover) evict(f *found) {
	x, publishing := t.store, !f.connected && f.will != nil
	if !publishing && !x.reachable(f.owner.Node) {
		t.asked = f.version
		t.decide(f)
		return
	}
	x.requestEviction(f.owner, t.byOperator, func(answered bool) {
		if answered || !publishing || !x.reachable(f.owner.Node) {
			t.asked = f.version
		}
		t.attempt()
	})
}

// newOwner returns the next owner of a session. A connection that has not recorded its end counts as broken now.
func (x *Store) newOwner(k item.Key, f *found, incarnation uint64) *Session {
	s := &Session{store: x, key: k, entry: f.entry, version: f.version, queues: f.queues, displaced: f.owner}
	s.writes.limit = 1
	e := &s.entry
	if e.connected {
		e.connected, e.since = false, x.now()
		if fault.On(fault.TakeoverDropsWill) && !f.orphaned {
			e.will = nil
		}
	}
	if e.will != nil {
		e.who = x.logInAgain(e.who, e.login)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.lastNumber++
	s.id = route.Owner{Node: x.node.ID, Incarnation: incarnation, Number: x.lastNumber}
	e.owner, x.owners[s.id.Number] = s.id, s
	return s
}

// incarnations holds the current incarnation of each member.
type incarnations map[record.NodeID]uint64

// incarnations must be called on the metadata group's loop.
func (x *Store) incarnations() incarnations {
	routes := x.definitions.Routes()
	live := incarnations{x.node.ID: routes.Incarnation(x.node.ID)}
	for _, n := range x.meta.Members().Nodes() {
		live[n.ID] = routes.Incarnation(n.ID)
	}
	return live
}

// ended reports whether an owner's node has restarted, is considered dead, or is no member.
func (live incarnations) ended(o route.Owner) bool { return live[o.Node] != o.Incarnation }
