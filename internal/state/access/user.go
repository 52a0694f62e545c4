package access

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/regex"
)

// Errors that commands return.
var (
	// ErrInvalidUser rejects an invalid name, hash or tag.
	ErrInvalidUser = errors.New("invalid user")
	// ErrInvalidPattern rejects an invalid regular expression.
	ErrInvalidPattern = regex.ErrInvalid
	// ErrUnknownUser: no user of this name.
	ErrUnknownUser = errors.New("no such user")
	// ErrUnknownKey: no access key of this id.
	ErrUnknownKey = errors.New("no such access key")
	// ErrUnknownToken: no token of this id.
	ErrUnknownToken = errors.New("no such token")
	// ErrTooMany rejects a command that would exceed a limit in limits.go.
	ErrTooMany = errors.New("limit reached")
)

// AdministratorTag is the tag of users who may manage the cluster, and see and change all
// tenants. It grants no access to messages.
const AdministratorTag = "administrator"

// PolicymakerTag is the tag of users who may set the policies and parameters of their tenants.
const PolicymakerTag = "policymaker"

// User holds a user's credentials, tags and permissions. It is immutable.
type User struct {
	Name    string
	Hashing Hashing
	// Hash is the salt followed by the hash. If it is empty, passwords are checked against
	// Verifiers. If both are empty, password login is impossible.
	Hash []byte
	// Verifiers holds at most one SCRAM verifier per mechanism, sorted by mechanism. A user
	// whose password was supplied only as a hash has no verifiers, and cannot log in with
	// SCRAM.
	Verifiers []Verifier
	// Tags are RabbitMQ's roles.
	Tags []string
	// Permissions are sorted by tenant, Topics by tenant and exchange.
	Permissions []Permission
	Topics      []TopicPermission

	incarnation *incarnation
}

// incarnation distinguishes a user from earlier users of the same name, by pointer identity. It
// exists only in this node's memory, like the connections that refer to it; see
// State.KeepLogins.
type incarnation struct{ _ byte } // values of size zero may share an address

// Permission is a user's rights in a tenant. Each pattern selects the queues and exchanges
// whose names contain a match. The empty pattern matches only "".
type Permission struct {
	Tenant                 string // "" is the default one
	Configure, Write, Read Pattern
}

// TopicPermission further limits the routing keys that a user may publish to and
// bind by at a topic exchange. In its patterns {username} and {vhost} stand for the
// names of the user and the tenant, and {client_id} for a ClientID.
type TopicPermission struct {
	Tenant, Exchange string
	Write, Read      Pattern
}

// Pattern is a regular expression, compiled once.
type Pattern struct {
	text string
	re   *regex.Expr // nil if it matches everything
}

// NewPattern compiles a regular expression. Errors: ErrInvalidPattern.
func NewPattern(text string) (Pattern, error) {
	p := Pattern{text: text}
	switch text {
	case ".*", "^.*$", "^.*", ".*$":
		return p, nil
	case "":
		text = "^$"
	}
	if len(text) > MaxPatternLen {
		return p, fmt.Errorf("%w: it is longer than %d bytes", ErrInvalidPattern, MaxPatternLen)
	}
	var err error
	if p.re, err = regex.Compile(text); err != nil {
		return p, fmt.Errorf("a permission: %w", err)
	}
	return p, nil
}

// forUser returns the pattern of a topic permission, in which {username} and {vhost}
// stand for the names of the user and the tenant. more holds further variables, each followed by its quoted value.
func (p Pattern) forUser(user, tenant string, more ...string) Pattern {
	names := strings.NewReplacer(append(more, "{username}", regex.Quote(user), "{vhost}", regex.Quote(shownTenant(tenant)))...)
	text := names.Replace(p.text)
	if text == p.text || len(text) > maxExpanded {
		return p
	}
	if re, err := regex.Compile(text); err == nil { // otherwise keep the unexpanded pattern, which matches nothing
		p.re = re
	}
	return p
}

// String returns the expression as it was given.
func (p Pattern) String() string { return p.text }

// Match reports whether the expression matches anywhere in the name.
func (p Pattern) Match(name string) bool { return p.re == nil || p.re.Match(name) }

// Verifier returns the user's verifier for a SCRAM mechanism, or nil.
func (u *User) Verifier(m Mechanism) *Verifier {
	for i := range u.Verifiers {
		if u.Verifiers[i].Mechanism == m {
			return &u.Verifiers[i]
		}
	}
	return nil
}

// knows reports whether a password is the user's.
func (u *User) knows(password string) bool {
	if len(u.Hash) > 0 {
		return u.Hashing.matches(u.Hash, password)
	}
	for i := range u.Verifiers {
		if u.Verifiers[i].matches(password) {
			return true
		}
	}
	return false
}

// SamePassword reports whether no password or SCRAM credential differs between two versions of
// a user.
func (u *User) SamePassword(other *User) bool {
	return bytes.Equal(u.Hash, other.Hash) &&
		slices.EqualFunc(u.Verifiers, other.Verifiers, func(a, b Verifier) bool { return bytes.Equal(a.StoredKey, b.StoredKey) })
}

// HasTag reports whether the user has a tag.
func (u *User) HasTag(tag string) bool { return slices.Contains(u.Tags, tag) }

// Permission returns what the user may do in a tenant, nil for nothing at all.
func (u *User) Permission(tenant string) *Permission {
	for i := range u.Permissions {
		if u.Permissions[i].Tenant == tenant {
			return &u.Permissions[i]
		}
	}
	return nil
}

func (u *User) check() error {
	if u.Name == "" || len(u.Name) > MaxNameLen || !utf8.ValidString(u.Name) {
		return fmt.Errorf("%w: the name must be 1 to %d bytes of UTF-8", ErrInvalidUser, MaxNameLen)
	}
	if len(u.Hash) != 0 && len(u.Hash) != u.Hashing.size() {
		return fmt.Errorf("%w: a hash of %d bytes by %s", ErrInvalidUser, len(u.Hash), u.Hashing)
	}
	for i := range u.Verifiers {
		if err := u.Verifiers[i].Check(); err != nil {
			return err
		}
		if i > 0 && u.Verifiers[i-1].Mechanism >= u.Verifiers[i].Mechanism {
			return fmt.Errorf("%w: only one verifier is allowed per SCRAM mechanism", ErrInvalidUser)
		}
	}
	if len(u.Tags) > MaxTags {
		return fmt.Errorf("%w: a user has at most %d tags", ErrTooMany, MaxTags)
	}
	for _, t := range u.Tags {
		if len(t) > MaxNameLen {
			return fmt.Errorf("%w: a tag of %d bytes", ErrInvalidUser, len(t))
		}
	}
	return nil
}

// guest returns RabbitMQ's default user with its default password. It may log in only over
// loopback.
func guest() *User {
	all := Pattern{text: ".*"}
	return &User{
		Name: GuestName, Hashing: SHA256, Hash: SHA256.HashPassword([saltLen]byte{}, GuestName), Tags: []string{AdministratorTag},
		Permissions: []Permission{{Configure: all, Write: all, Read: all}},
	}
}

// GuestName is the name, and at first the password, of the default user.
const GuestName = "guest"
