package mqttstore

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// sweep finds the delayed wills and the orphaned or expired sessions in the shards that this node leads. It reads all
// sessions of a shard when it begins to lead, or when a node's incarnation has changed. Otherwise it follows the writes.
// Each shard's review adds the sessions whose users lack rights.
type sweep struct {
	running atomic.Bool // sessions are being cleaned

	mu   sync.Mutex
	live incarnations
	led  map[record.ShardID]*ledShard
}

type ledShard struct {
	term record.Term
	// waiting holds the sessions that are orphaned, or wait for their will's delay or their queues' expiry.
	waiting map[item.Key]*entry
	review
}

// errNotDue ends the sweep's takeover of a session that has changed meanwhile.
var errNotDue = errors.New("the session needs no cleaning")

// written is called on a shard's loop for each write of a session.
func (w *sweep) written(id record.ShardID, k item.Key, i *item.Item) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if l := w.led[id]; l != nil {
		l.note(k, i, w.live)
	}
}

func (l *ledShard) note(k item.Key, i *item.Item, live incarnations) {
	e, err := decodeEntry(i)
	released := err == nil && i != nil && !e.owned()
	if err == nil && live.ended(e.owner) || released && i.Ends == 0 {
		l.waiting[k] = &e
	} else {
		delete(l.waiting, k)
	}
	delete(l.refused, k)
	if released {
		l.pending[k] = i
	} else {
		delete(l.pending, k)
	}
}

func (w *sweep) waitingWills() (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.led {
		for _, e := range l.waiting {
			if e.will != nil {
				n++
			}
		}
	}
	return n
}

func (x *Store) scheduleSweep() {
	x.node.Clock.AfterFunc(sweepInterval, func() {
		if !x.node.Closed() {
			x.storePermittedWills()
			x.reviewSessions()
			x.definitions.Post(x.runSweep)
		}
	})
}

// runSweep runs on the metadata group's loop. It cleans nothing while the cluster is paused after a restore.
func (x *Store) runSweep() {
	defer x.scheduleSweep()
	live := x.incarnations()
	x.followLeadership(live)
	x.verifyOwners(live)
	if !x.definitions.HoldsExpiry() && !x.sweep.running.Swap(true) {
		inBatches(x.dueSessions(), x.sweepSession, func(error) { x.sweep.running.Store(false) })
	}
}

// followLeadership updates sweep.live and sweep.led.
func (x *Store) followLeadership(live incarnations) {
	w := &x.sweep
	w.mu.Lock()
	defer w.mu.Unlock()
	if !maps.Equal(live, w.live) {
		w.live = live
		clear(w.led)
		x.unverified.Store(true)
	}
	for _, id := range x.node.Shards() {
		if s := x.node.Shard(id); !s.Leads() {
			delete(w.led, id)
		} else if l := w.led[id]; l == nil || l.term != s.Term() {
			l = &ledShard{term: s.Term(), waiting: map[item.Key]*entry{}, review: newReview(x.meta.AccessVersion())}
			for k, i := range x.items.LocalItems(id, sessionTable) {
				l.note(k, i, live)
			}
			w.led[id] = l
		}
	}
}

// dueSessions returns the sessions to clean, in a deterministic order.
func (x *Store) dueSessions() (keys []item.Key) {
	w, now := &x.sweep, x.now()
	w.mu.Lock()
	for _, l := range w.led {
		for k, e := range l.waiting {
			if e.owned() || x.isDue(k, e, now) {
				keys = append(keys, k)
			}
		}
		keys = slices.AppendSeq(keys, maps.Keys(l.refused))
	}
	w.mu.Unlock()
	slices.SortFunc(keys, func(a, b item.Key) int { return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name)) })
	return slices.Compact(keys)
}

// isDue reports whether a session without an owner needs cleaning.
func (x *Store) isDue(k item.Key, e *entry, now int64) bool {
	return e.willDue(now) || x.hasExpired(k, e, now)
}

func (x *Store) sweepSession(k item.Key, done func(error)) {
	t := x.newTakeover(shard.NoClient, k, done)
	t.check = func(f *found) error {
		released := f.version != 0 && !f.owned()
		if f.orphaned || released && (x.isDue(k, &f.entry, x.now()) || x.lacksRights(k, &f.entry)) {
			return nil
		}
		x.sweep.dismiss(x.items.ItemShard(k, true), k)
		return errNotDue
	}
	t.proceed = func(s *Session) { s.release(firstRetry, done) }
	t.attempt()
}
