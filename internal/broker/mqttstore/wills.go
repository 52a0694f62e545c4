package mqttstore

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// Will is the message that is published when a connection breaks.
type Will struct {
	// Delay is the time within which a new connection that resumes the session cancels the will.
	Delay time.Duration
	Topic string
	// Data is the rest of the message, in the protocol's encoding.
	Data []byte
}

// DueWill is a will to publish. It is read only.
type DueWill struct {
	// Tenant is the vhost's name, so "/" for the default one.
	Tenant, ClientID string
	// Who has no rights if its user has been deleted. Unless the connection's own End publishes the will, a user
	// with another password counts as deleted and created again.
	Who access.Principal
	// Refusal, unless it is nil, is the error of Rights.AuthorizeWill. The will must then only be reported as refused.
	Refusal error
	Will
}

type wills struct {
	publish   atomicptr.Pointer[func(*DueWill, func(error))]
	slots     semaphore
	published atomic.Int64
	start     sync.Once
}

// PublishWillsWith sets the function that publishes wills, and starts the sweep. Every node must call it, also
// without an MQTT listener. publish must not block, and must call done in bounded time: with nil if the will is
// published or permanently refused, and with an error to have it repeated later.
func (x *Store) PublishWillsWith(publish func(w *DueWill, done func(error))) {
	atomicptr.Store(&x.wills.publish, &publish)
	x.wills.start.Do(x.scheduleSweep)
}

func (e *entry) dueWill(k item.Key) *DueWill {
	return &DueWill{Tenant: route.TenantName(k.Tenant), ClientID: k.Name, Who: e.who, Will: *e.will}
}

// publishWill publishes the will as the session's owner, and clears it in s.entry.
func (s *Session) publishWill(client shard.Client, done func(error)) {
	s.hold(client, then(done, func() {
		// The write's answer may have been held up by a network cut, during which the session was taken over.
		s.confirm(then(done, func() { s.handOverWill(nil, done) }))
	}))
}

// handOverWill passes the will to the protocol, and clears it in s.entry. refusal is DueWill.Refusal.
func (s *Session) handOverWill(refusal error, done func(error)) {
	x, publish := s.store, atomicptr.Load(&s.store.wills.publish)
	if publish == nil {
		done(fmt.Errorf("%w: this node does not publish wills yet", replica.ErrBusy))
		return
	}
	due := s.entry.dueWill(s.key)
	due.Refusal = refusal
	(*publish)(due, then(done, func() {
		x.wills.published.Add(1)
		s.entry.will = nil
		done(nil)
	}))
}

// fingerprint tells a user, which may be nil, from others of the same name. Users have no replicated identity, so
// it uses the salted password, as access.State.KeepLogins does.
func fingerprint(u *access.User) uint64 {
	if u == nil {
		return 0
	}
	secret := u.Hash
	if len(secret) == 0 && len(u.Verifiers) > 0 {
		secret = u.Verifiers[0].StoredKey
	}
	sum := sha256.Sum256(secret)
	return binary.BigEndian.Uint64(sum[:])
}

// logInAgain gives a decoded principal the rights of its stored user, if that still has the fingerprint.
func (x *Store) logInAgain(who access.Principal, login uint64) access.Principal {
	users := x.meta.UserSnapshot()
	if u := users.User(who.Name); who.Stored && u != nil && fingerprint(u) == login {
		return users.LoggedIn(who, who.Name)
	}
	return who
}
