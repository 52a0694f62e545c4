package mqttstore

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Rights tells the store what a user may do now, so that it keeps nothing for a user who cannot use it. Any goroutine
// may call the methods, and they must not block.
type Rights interface {
	// AuthorizeWill returns why the will's user may not publish it, or nil.
	AuthorizeWill(w *DueWill) error
	// MayUse reports whether a user may publish or subscribe in a vhost at all.
	MayUse(vhost string, who access.Principal) bool
}

// CheckRightsWith sets the rights, and must precede PublishWillsWith. Without it, all wills and sessions are kept.
func (x *Store) CheckRightsWith(r Rights) { atomicptr.Store(&x.rights, &r) }

// willRefusal returns why the entry's user may not publish its will. It returns nil without a will.
func (x *Store) willRefusal(k item.Key, e *entry) error {
	rights := atomicptr.Load(&x.rights)
	if rights == nil || e.will == nil {
		return nil
	}
	w := e.dueWill(k)
	w.Who = x.logInAgain(e.who, e.login)
	return (*rights).AuthorizeWill(w)
}

// isUnusable reports whether a session without a will should end with its connection, because its user may neither
// publish nor subscribe. A session with a queue stays: the messages wait for the rights to return, or for another user.
func (x *Store) isUnusable(k item.Key, e *entry) bool {
	rights := atomicptr.Load(&x.rights)
	if rights == nil || e.will != nil || x.hasQueues(k) {
		return false
	}
	who, users := e.who, x.meta.UserSnapshot()
	if users.User(who.Name) != nil { // a new password does not end a session
		who = users.LoggedIn(who, who.Name)
	}
	return !(*rights).MayUse(route.TenantName(k.Tenant), who)
}

// lacksRights reports whether releasing a disconnected session would drop its will or delete it.
func (x *Store) lacksRights(k item.Key, e *entry) bool {
	return x.willRefusal(k, e) != nil || x.isUnusable(k, e)
}

// isEmpty reports whether a session has no connection, and nothing that its user could lose.
func (x *Store) isEmpty(k item.Key, f *found) bool {
	if f.connected && !f.orphaned || len(f.state)+len(f.receipts) > 0 || x.hasQueues(k) {
		return false
	}
	return f.will == nil || x.willRefusal(k, &f.entry) != nil
}

// storePermittedWills stores the withheld wills whose users have been granted the right since they connected, so that
// those wills survive a failure of this node.
func (x *Store) storePermittedWills() {
	var changed []*Session
	users := x.meta.UserSnapshot()
	x.mu.Lock()
	for s, checkedWith := range x.withholding {
		if checkedWith != users {
			x.withholding[s] = users
			changed = append(changed, s)
		}
	}
	x.mu.Unlock()
	for _, s := range changed {
		s.writes.run(s.storeWillIfPermitted, func(err error) {
			x.mu.Lock()
			defer x.mu.Unlock()
			if err != nil && !errors.Is(err, ErrTakenOver) && !s.ended {
				x.withholding[s] = nil // the next sweep tries again
			}
		})
	}
}

// storeWillIfPermitted runs under s.writes.
func (s *Session) storeWillIfPermitted(done func(error)) {
	x, next := s.store, s.entry
	next.will = s.withheld
	if !next.connected || next.will == nil || x.willRefusal(s.key, &next) != nil {
		done(nil)
		return
	}
	s.write(shard.NoClient, next, x.items.PutItem, then(done, func() {
		s.entry, s.withheld = next, nil
		x.mu.Lock()
		delete(x.withholding, s)
		x.mu.Unlock()
		done(nil)
	}))
}
