package metadata

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// User is an immutable snapshot of a user and its permissions.
type User = access.User

// UserSpec describes a user to create or change.
type UserSpec struct {
	Name string
	// Password is hashed with new salts, also for SCRAM. If it is empty, Hash and Hashing are
	// used instead: a salt and hash in RabbitMQ's form, which SCRAM cannot check.
	Password string
	Hash     []byte
	Hashing  access.Hashing
	// Verifiers are the SCRAM verifiers of the same password, if known.
	Verifiers []access.Verifier
	// KeepPassword leaves an existing user's password as it is.
	KeepPassword bool
	Tags         []string
	// KeepTags leaves an existing user's tags as they are.
	KeepTags bool
}

// User returns the user of this name, nil if there is none. It takes no lock.
func (x *Metadata) User(name string) *User { return atomicptr.Load(&x.users).User(name) }

// AccessSnapshot returns the current users, permissions and rules. Every change replaces the
// snapshot, so an authorization decision stays valid for as long as AccessSnapshot returns the
// same pointer. It takes no lock.
func (x *Metadata) AccessSnapshot() *access.Snapshot { return atomicptr.Load(&x.users) }

// WatchAccess returns a channel that is closed by the next change of AccessSnapshot. A reader
// that waits for messages calls WatchAccess before it is authorized, and is authorized again
// when the channel is closed.
func (x *Metadata) WatchAccess() <-chan struct{} { return x.accessChanged.Watch() }

// publishAccess makes a snapshot current. A change is also signaled as a route change, so that
// readers waiting for a topic to appear or change need only one channel.
func (x *Metadata) publishAccess(s *access.Snapshot) {
	if atomicptr.Swap(&x.users, s) != s {
		x.node.Routes.Change() // first, so that the readers that wake up find a new AccessVersion
		x.accessChanged.Notify()
	}
}

// Users returns all users, sorted by name.
func (x *Metadata) Users() []*User { return atomicptr.Load(&x.users).Users() }

// Authenticate reports whether a password is the user's. The default user, guest, is
// accepted only over loopback. It takes no lock.
func (x *Metadata) Authenticate(name, password string, loopback bool) bool {
	return atomicptr.Load(&x.users).Authenticate(name, password, loopback)
}

// MayEnter reports whether a user has any permission in a tenant. It takes no
// lock.
func (x *Metadata) MayEnter(user, tenant string) bool {
	return atomicptr.Load(&x.users).MayEnter(user, shard.TenantKey(tenant))
}

// MayConnect is MayEnter for messaging protocols: a rule that applies to all users is also
// sufficient.
func (x *Metadata) MayConnect(user, tenant string) bool {
	return atomicptr.Load(&x.users).MayConnect(user, shard.TenantKey(tenant))
}

// AuthorizeKey returns nil if a user may publish (Produce) or bind (Consume) with a
// routing key at a topic exchange, otherwise an error wrapping access.ErrDenied. Call
// Authorize first.
func (x *Metadata) AuthorizeKey(who access.Principal, a access.Action, r access.Resource, key string) error {
	r.Tenant = shard.TenantKey(r.Tenant)
	return atomicptr.Load(&x.users).AuthorizeKey(who, a, r, key)
}

// PutUser creates a user, or changes an existing user's password and tags. Errors:
// ErrInvalidUser, ErrPolicy.
func (x *Metadata) PutUser(client shard.Client, s *UserSpec, done func(created bool, err error)) {
	cmd := &access.PutUser{Name: s.Name, Hashing: s.Hashing, Hash: s.Hash, Verifiers: s.Verifiers, KeepHash: s.KeepPassword, Tags: s.Tags}
	if cmd.Hashing == 0 {
		cmd.Hashing = access.SHA256
	}
	if s.Password != "" {
		if err := x.hash(cmd, s.Password); err != nil {
			done(false, err)
			return
		}
	}
	keepTags := s.KeepTags
	x.machine.changeBarrier(client, func(err error) {
		if u := x.User(cmd.Name); u != nil && keepTags {
			cmd.Tags = u.Tags
		}
		x.machine.proposeUnless(client, err, cmd, done)
	})
}

// scramSalt is the length of a salt for SCRAM, in bytes.
const scramSalt = 16

// hash sets the command's password hash and SCRAM verifiers.
func (x *Metadata) hash(cmd *access.PutUser, password string) error {
	var salts [4 + 2*scramSalt]byte
	if err := x.node.Random(salts[:]); err != nil {
		return err
	}
	cmd.Hashing, cmd.Hash, cmd.Verifiers = access.SHA256, access.SHA256.HashPassword([4]byte(salts[:]), password), nil
	for i, m := range [...]access.Mechanism{access.ScramSHA256, access.ScramSHA512} {
		v, err := access.NewVerifier(m, password, salts[4+i*scramSalt:][:scramSalt:scramSalt], access.MinIterations)
		if err != nil {
			return err
		}
		cmd.Verifiers = append(cmd.Verifiers, v)
	}
	return nil
}

// PutVerifier sets a user's password from a SCRAM verifier, and creates the user if necessary.
// It invalidates a password set with PutUser, for every mechanism. A verifier that PutVerifier
// set for the other mechanism stays, as in Kafka. Errors: ErrInvalidUser, ErrPolicy.
func (x *Metadata) PutVerifier(client shard.Client, user string, v access.Verifier, done func(error)) {
	if err := v.Check(); err != nil {
		done(err)
		return
	}
	x.machine.proposeAccess(client, &access.ReplaceVerifier{User: user, Verifier: v}, func(_ bool, err error) { done(err) })
}

// DeleteVerifier removes a user's SCRAM verifier. Removing the last one removes the user's
// password for every protocol. Error: ErrUnknownUser, also if there is no such verifier.
func (x *Metadata) DeleteVerifier(client shard.Client, user string, m access.Mechanism, done func(error)) {
	x.machine.proposeAccess(client, &access.RevokeVerifier{User: user, Mechanism: m}, func(_ bool, err error) { done(err) })
}

// AccessKey returns the access key of an id, nil if there is none. It takes no lock.
func (x *Metadata) AccessKey(id string) *access.AccessKey {
	return atomicptr.Load(&x.users).AccessKey(id)
}

// AccessKeys returns all access keys, sorted by id.
func (x *Metadata) AccessKeys() []*access.AccessKey { return atomicptr.Load(&x.users).AccessKeys() }

// HasAccessKeys reports whether there is any access key. It takes no lock.
func (x *Metadata) HasAccessKeys() bool { return atomicptr.Load(&x.users).HasAccessKeys() }

// PutAccessKey creates or replaces an access key. The default tenant is "/" or "".
// Errors: ErrInvalidUser, ErrUnknownUser, ErrUnknownTenant, ErrPolicy.
func (x *Metadata) PutAccessKey(client shard.Client, k access.AccessKey, done func(error)) {
	k.Tenant = shard.TenantKey(k.Tenant)
	x.machine.proposeAccess(client, &access.PutAccessKey{AccessKey: k}, func(_ bool, err error) { done(err) })
}

// DeleteAccessKey deletes an access key. ErrUnknownKey.
func (x *Metadata) DeleteAccessKey(client shard.Client, id string, done func(error)) {
	x.machine.proposeAccess(client, &access.DeleteAccessKey{ID: id}, func(_ bool, err error) { done(err) })
}

// PutToken adds a token. ErrInvalidUser, ErrUnknownUser, ErrPolicy.
func (x *Metadata) PutToken(client shard.Client, t access.Token, done func(error)) {
	x.machine.proposeAccess(client, &access.PutToken{Token: t}, func(_ bool, err error) { done(err) })
}

// DeleteToken deletes a token. ErrUnknownToken.
func (x *Metadata) DeleteToken(client shard.Client, id string, done func(error)) {
	x.machine.proposeAccess(client, &access.DeleteToken{ID: id}, func(_ bool, err error) { done(err) })
}

// UserSnapshot returns the current snapshot of all access state. It takes no lock.
func (x *Metadata) UserSnapshot() *access.Snapshot { return atomicptr.Load(&x.users) }

// ChangeQuota changes the quota for a user, a client or an address. ErrInvalidQuota,
// ErrPolicy.
func (x *Metadata) ChangeQuota(client shard.Client, of []access.Subject, changes []access.LimitChange, done func(error)) {
	x.machine.proposeAccess(client, &access.ChangeQuota{For: of, Changes: changes}, func(_ bool, err error) { done(err) })
}

// DeleteUser deletes a user with its permissions. ErrUnknownUser.
func (x *Metadata) DeleteUser(client shard.Client, name string, done func(error)) {
	x.machine.proposeAccess(client, &access.DeleteUser{Name: name}, func(_ bool, err error) { done(err) })
}

// SetPermission sets a user's permissions in a tenant, as regular expressions over
// queue and exchange names. Errors: ErrUnknownUser, ErrUnknownTenant,
// ErrInvalidPattern, ErrPolicy.
func (x *Metadata) SetPermission(client shard.Client, user, tenant, configure, write, read string, done func(error)) {
	cmd := &access.SetPermission{User: user, Tenant: shard.TenantKey(tenant), Configure: configure, Write: write, Read: read}
	x.machine.proposeAccess(client, cmd, func(_ bool, err error) { done(err) })
}

// ClearPermission removes a user's permissions in a tenant. Error: ErrUnknownUser.
func (x *Metadata) ClearPermission(client shard.Client, user, tenant string, done func(error)) {
	x.machine.proposeAccess(client, &access.ClearPermission{User: user, Tenant: shard.TenantKey(tenant)}, func(_ bool, err error) {
		done(err)
	})
}

// SetTopicPermission limits the routing keys that a user may publish with and
// bind by at a topic exchange. Errors as for SetPermission.
func (x *Metadata) SetTopicPermission(client shard.Client, user, tenant, exchange, write, read string, done func(error)) {
	cmd := &access.SetTopicPermission{User: user, Tenant: shard.TenantKey(tenant), Exchange: exchange, Write: write, Read: read}
	x.machine.proposeAccess(client, cmd, func(_ bool, err error) { done(err) })
}

// ClearTopicPermission removes a user's topic permission for one exchange, or for all
// in the tenant if exchange is "". Error: ErrUnknownUser.
func (x *Metadata) ClearTopicPermission(client shard.Client, user, tenant, exchange string, done func(error)) {
	cmd := &access.ClearTopicPermission{User: user, Tenant: shard.TenantKey(tenant), Exchange: exchange}
	x.machine.proposeAccess(client, cmd, func(_ bool, err error) { done(err) })
}

// proposeAccess proposes an access command. Safe from any goroutine.
func (m *machine) proposeAccess(client shard.Client, cmd access.Command, done func(created bool, err error)) {
	m.changeBarrier(client, func(err error) { m.proposeUnless(client, err, cmd, done) })
}

// proposeUnless proposes an access command, unless the step before it has failed with err.
func (m *machine) proposeUnless(client shard.Client, err error, cmd access.Command, done func(created bool, err error)) {
	if err == nil {
		err = m.meta.CopyRefusal(client, cmd)
	}
	if err != nil {
		done(false, err)
		return
	}
	m.Proposer().Propose(client, shard.KindAccess, cmd.AppendTo(nil), func(result any, err error) {
		created, _ := result.(bool)
		m.awaitReplicas(func() { done(created, wrapLimitError(err)) })
	})
}

// applyAccess applies a command about users.
func (m *machine) applyAccess(_ record.LogTime, payload []byte) error {
	cmd, err := access.DecodeCommand(payload)
	if err != nil {
		return err
	}
	local := m.locals.Command()
	created := false
	err = m.checkPermission(cmd)
	if err == nil {
		created, err = m.users.Apply(cmd)
	}
	if gone, ok := cmd.(*access.DeleteUser); ok && err == nil {
		m.parameters.UserGone(gone.Name)
		m.jobs.UserGone(gone.Name)
		m.relations.UserGone(gone.Name)
	}
	m.recheckLinkPolicies()
	if local != nil {
		local.Result, local.Err = created, err
	}
	return nil
}

// checkPermission refuses permissions in a tenant that does not exist.
func (m *machine) checkPermission(cmd access.Command) error {
	tenant := ""
	switch cmd := cmd.(type) {
	case *access.SetPermission:
		tenant = cmd.Tenant
	case *access.SetTopicPermission:
		tenant = cmd.Tenant
	case *access.PutAccessKey:
		tenant = cmd.Tenant
	}
	if m.routes.Tenant(tenant) == nil {
		return fmt.Errorf("%w: '%s'", route.ErrUnknownTenant, route.TenantName(tenant))
	}
	return nil
}
