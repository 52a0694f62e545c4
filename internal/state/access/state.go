package access

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
	"github.com/polylog-mq/polylog/internal/lib/page"
)

// State is the users and what they may do. It is not safe for concurrent use: it
// belongs to the loop of the metadata group. What Snapshot returns, and the users
// in it, never change and may be handed to any goroutine.
type State struct {
	snapshot *Snapshot
	pages    *page.Set[pageKey]
	// stored is set once checkpoints include the users. Before the first change only the
	// default user exists.
	stored bool
}

// New returns the state of a new cluster: the default user, who may do
// everything. The pages of a checkpoint may follow.
func New() *State {
	s := &State{snapshot: (&Snapshot{}).with(GuestName, guest())}
	s.pages = page.New(s.encodePage)
	return s
}

// Snapshot returns the users as of now.
func (s *State) Snapshot() *Snapshot { return s.snapshot }

// Apply carries out a command, or changes nothing and returns one of the errors
// of this package. It reports whether a user was created.
func (s *State) Apply(cmd Command) (created bool, err error) {
	switch cmd := cmd.(type) {
	case *PutUser:
		return s.putUser(cmd)
	case *DeleteUser:
		if s.snapshot.User(cmd.Name) == nil {
			return false, unknown(cmd.Name)
		}
		s.change(cmd.Name, nil)
		s.changeRules(principal{name: cmd.Name}, s.snapshot.RulesOf(cmd.Name), false)
		s.dropKeys(func(k *AccessKey) bool { return k.User == cmd.Name })
		s.dropTokens(cmd.Name)
	case *PutToken:
		return false, s.putToken(cmd.Token)
	case *DeleteToken:
		return false, s.deleteToken(cmd.ID)
	case *PutVerifier:
		return s.putVerifier(cmd, false)
	case *ReplaceVerifier:
		return s.putVerifier((*PutVerifier)(cmd), true)
	case *DeleteVerifier:
		return false, s.deleteVerifier(cmd, false)
	case *RevokeVerifier:
		return false, s.deleteVerifier((*DeleteVerifier)(cmd), true)
	case *PutAccessKey:
		return false, s.putKey(cmd.AccessKey)
	case *DeleteAccessKey:
		if s.snapshot.AccessKey(cmd.ID) == nil {
			return false, fmt.Errorf("%w: '%s'", ErrUnknownKey, cmd.ID)
		}
		s.changeKey(cmd.ID, nil)
	case *ChangeQuota:
		return false, s.changeQuota(cmd)
	case *PutRules:
		return false, s.putRules(cmd.Rules, Rule.checkBasic)
	case *PutExtendedRules:
		return false, s.putRules(cmd.Rules, Rule.checkExtended)
	case *PutExchangeRules:
		return false, s.putRules(cmd.Rules, Rule.Check)
	case *DeleteExtendedRules:
		s.deleteRules(cmd.Rules)
	case *DeleteRules:
		s.deleteRules(cmd.Rules)
	case *SetPermission:
		return false, s.setPermission(cmd)
	case *ClearPermission:
		return false, s.alter(cmd.User, func(u *User) error {
			u.Permissions = slices.DeleteFunc(slices.Clone(u.Permissions), func(p Permission) bool { return p.Tenant == cmd.Tenant })
			return nil
		})
	case *SetTopicPermission:
		return false, s.setTopicPermission(cmd)
	case *ClearTopicPermission:
		return false, s.alter(cmd.User, func(u *User) error {
			u.Topics = slices.DeleteFunc(slices.Clone(u.Topics), func(p TopicPermission) bool {
				return p.Tenant == cmd.Tenant && (cmd.Exchange == "" || p.Exchange == cmd.Exchange)
			})
			return nil
		})
	}
	return false, nil
}

func unknown(name string) error { return fmt.Errorf("%w: '%s'", ErrUnknownUser, name) }

// change replaces a user, or takes it away if next is nil.
func (s *State) change(name string, next *User) {
	s.store()
	page.Touch(s.pages, pageKey{pageUser, name})
	s.snapshot = s.snapshot.with(name, next)
}

// store makes checkpoints include the users from now on.
func (s *State) store() {
	if s.stored {
		return
	}
	s.stored = true
	page.Touch(s.pages, pageKey{kind: pageRoot})
	for _, u := range s.snapshot.Users() {
		page.Touch(s.pages, pageKey{pageUser, u.Name})
	}
}

// alter changes a copy of a user.
func (s *State) alter(name string, fn func(*User) error) error {
	old := s.snapshot.User(name)
	if old == nil {
		return unknown(name)
	}
	u := *old
	if err := fn(&u); err != nil {
		return err
	}
	s.change(name, &u)
	return nil
}

func (s *State) putUser(cmd *PutUser) (created bool, err error) {
	old := s.snapshot.User(cmd.Name)
	u := &User{Name: cmd.Name, Hashing: cmd.Hashing, Hash: cmd.Hash, Verifiers: cmd.Verifiers, Tags: cmd.Tags}
	if old == nil {
		u.incarnation = new(incarnation)
	} else {
		u.Permissions, u.Topics, u.incarnation = old.Permissions, old.Topics, old.incarnation
		if cmd.KeepHash {
			u.Hashing, u.Hash, u.Verifiers = old.Hashing, old.Hash, old.Verifiers
		}
	}
	if err := u.check(); err != nil {
		return false, err
	}
	if old == nil && immutable.Len(s.snapshot.users) >= MaxUsers {
		return false, fmt.Errorf("%w: a cluster has at most %d users", ErrTooMany, MaxUsers)
	}
	s.change(cmd.Name, u)
	return old == nil, nil
}

// deleteVerifier applies DeleteVerifier or, with revoke, RevokeVerifier.
func (s *State) deleteVerifier(cmd *DeleteVerifier, revoke bool) error {
	return s.alter(cmd.User, func(u *User) error {
		if u.Verifier(cmd.Mechanism) == nil {
			return fmt.Errorf("%w with %s: '%s'", ErrUnknownUser, cmd.Mechanism, cmd.User)
		}
		u.Verifiers = slices.DeleteFunc(slices.Clone(u.Verifiers), func(v Verifier) bool { return v.Mechanism == cmd.Mechanism })
		if revoke && len(u.Verifiers) == 0 {
			u.Hash = nil
		}
		return nil
	})
}

// putVerifier applies PutVerifier or, with replace, ReplaceVerifier.
func (s *State) putVerifier(cmd *PutVerifier, replace bool) (created bool, err error) {
	old := s.snapshot.User(cmd.User)
	if old == nil {
		return s.putUser(&PutUser{Name: cmd.User, Hashing: SHA256, Verifiers: []Verifier{cmd.Verifier}})
	}
	return false, s.alter(cmd.User, func(u *User) error {
		if replace && len(u.Hash) > 0 {
			u.Verifiers = nil
		}
		u.Hash = nil
		i, found := slices.BinarySearchFunc(u.Verifiers, cmd.Verifier.Mechanism, func(v Verifier, m Mechanism) int {
			return cmp.Compare(v.Mechanism, m)
		})
		u.Verifiers = slices.Clone(u.Verifiers)
		if found {
			u.Verifiers[i] = cmd.Verifier
		} else {
			u.Verifiers = slices.Insert(u.Verifiers, i, cmd.Verifier)
		}
		return u.check()
	})
}

func (s *State) setPermission(cmd *SetPermission) error {
	p := Permission{Tenant: cmd.Tenant}
	err := compile(&p.Configure, cmd.Configure, &p.Write, cmd.Write, &p.Read, cmd.Read)
	if err != nil {
		return err
	}
	return s.alter(cmd.User, func(u *User) error {
		u.Permissions, err = put(u.Permissions, p, func(a, b Permission) int { return cmp.Compare(a.Tenant, b.Tenant) })
		return err
	})
}

func (s *State) setTopicPermission(cmd *SetTopicPermission) error {
	p := TopicPermission{Tenant: cmd.Tenant, Exchange: cmd.Exchange}
	var nothing Pattern
	err := compile(&p.Write, cmd.Write, &p.Read, cmd.Read, &nothing, "")
	if err != nil {
		return err
	}
	p.Write, p.Read = p.Write.forUser(cmd.User, cmd.Tenant), p.Read.forUser(cmd.User, cmd.Tenant)
	return s.alter(cmd.User, func(u *User) error {
		u.Topics, err = put(u.Topics, p, func(a, b TopicPermission) int {
			return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Exchange, b.Exchange))
		})
		return err
	})
}

// compile compiles three expressions.
func compile(a *Pattern, textA string, b *Pattern, textB string, c *Pattern, textC string) (err error) {
	for _, x := range [...]struct {
		to   *Pattern
		text string
	}{{a, textA}, {b, textB}, {c, textC}} {
		if *x.to, err = NewPattern(x.text); err != nil {
			return err
		}
	}
	return nil
}

// put returns a sorted list with an element added or replaced.
func put[P any](list []P, p P, compare func(a, b P) int) ([]P, error) {
	list = slices.Clone(list)
	i, found := slices.BinarySearchFunc(list, p, compare)
	switch {
	case found:
		list[i] = p
	case len(list) >= MaxPermissions:
		return nil, fmt.Errorf("%w: a user has at most %d permissions", ErrTooMany, MaxPermissions)
	default:
		list = slices.Insert(list, i, p)
	}
	return list, nil
}

// TenantGone removes the permissions and access keys of a deleted tenant.
func (s *State) TenantGone(tenant string) {
	s.dropKeys(func(k *AccessKey) bool { return k.Tenant == tenant })
	for _, u := range s.snapshot.Users() {
		next := *u
		next.Permissions = slices.DeleteFunc(slices.Clone(u.Permissions), func(p Permission) bool { return p.Tenant == tenant })
		next.Topics = slices.DeleteFunc(slices.Clone(u.Topics), func(p TopicPermission) bool { return p.Tenant == tenant })
		if len(next.Permissions) != len(u.Permissions) || len(next.Topics) != len(u.Topics) {
			s.change(u.Name, &next)
		}
	}
}
