package access

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
)

// Snapshot is the users at one moment. It never changes and may be used from any
// goroutine.
type Snapshot struct {
	users     immutable.Map[string, *User]
	rules     immutable.Map[principal, *ruleSet]
	everybody *ruleSet // the rules of Any
	index     ruleIndex
	keys      immutable.Map[string, *AccessKey]
	tokens    immutable.Map[string, *Token]
	quotas    immutable.Map[string, *Quota] // by quotaKey
}

func hashOf(name string) uint64 { return immutable.Hash(name) }

// User returns the user of this name, nil if there is none.
func (s *Snapshot) User(name string) *User {
	u, _ := immutable.Get(s.users, hashOf(name), name)
	return u
}

// with returns a snapshot in which the named user is replaced by u, or deleted if u is nil.
func (s *Snapshot) with(name string, u *User) *Snapshot {
	next := *s
	next.users = replaced(s.users, name, u, u != nil)
	if was, now := derivedRules(s.User(name)), derivedRules(u); !slices.Equal(was, now) {
		next.index = s.index.changed(was, true, false).changed(now, true, true)
	}
	return &next
}

// ruleSet returns the stored rules of a principal, nil if it has none.
func (s *Snapshot) ruleSet(of principal) *ruleSet {
	set, _ := immutable.Get(s.rules, hashOf(of.name), of)
	return set
}

// withRules returns a snapshot with new rules of one principal added, or existing ones removed.
func (s *Snapshot) withRules(of principal, list []Rule, add bool) *Snapshot {
	next := *s
	next.index = s.index.changed(list, false, add)
	set := s.ruleSet(of).changed(list, add)
	if set == nil {
		next.rules = immutable.Delete(s.rules, hashOf(of.name), of)
	} else {
		next.rules = immutable.Put(s.rules, hashOf(of.name), of, set)
	}
	if of == (principal{name: Any}) {
		next.everybody = set
	}
	return &next
}

// replaced returns a copy of m in which name is set to v, or deleted if the last argument is
// false.
func replaced[V any](m immutable.Map[string, V], name string, v V, there bool) immutable.Map[string, V] {
	if !there {
		return immutable.Delete(m, hashOf(name), name)
	}
	return immutable.Put(m, hashOf(name), name, v)
}

// Users returns all users, sorted by name.
func (s *Snapshot) Users() []*User {
	list := make([]*User, 0, immutable.Len(s.users))
	for _, u := range immutable.All(s.users) {
		list = append(list, u)
	}
	slices.SortFunc(list, func(a, b *User) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// Authenticate reports whether a password is the user's. The default user may log in only over
// loopback.
func (s *Snapshot) Authenticate(name, password string, loopback bool) bool {
	u := s.User(name)
	if u == nil {
		SHA256.matches(make([]byte, SHA256.size()), password) // take as long as for an existing user
		return false
	}
	return (loopback || name != GuestName) && u.knows(password)
}

// MayEnter reports whether a user has any permission in a tenant.
func (s *Snapshot) MayEnter(name, tenant string) bool {
	u, set := s.User(name), s.ruleSet(principal{name: name})
	return u != nil && (u.Permission(tenant) != nil || tenant == "" && set != nil && set.allowances > 0)
}

// MayConnect is like MayEnter, for protocols that authorize every request. It also admits a
// user on the basis of an allow rule for all principals. MayEnter ignores such rules, because
// they must not let every user list objects through the management API.
func (s *Snapshot) MayConnect(name, tenant string) bool {
	return s.MayEnter(name, tenant) || tenant == "" && s.User(name) != nil && s.everybody != nil && s.everybody.allowances > 0
}

// right is one of RabbitMQ's three permissions.
type right string

const (
	configure right = "configure"
	write     right = "write"
	read      right = "read"
)

// rights maps each action to the permission that it needs. Describe needs any permission; Admin
// needs only the administrator tag.
var rights = [...]right{
	Produce: write, Consume: read, Create: configure, Delete: configure, Alter: configure, Replay: read,
	DescribeConfigs: configure, AlterConfigs: configure,
}

// DefaultExchange is the name under which patterns and rules match the default exchange.
const DefaultExchange = "amq.default"

// Authorize returns nil if the principal may perform action a on r, and otherwise an error,
// worded like RabbitMQ's, that wraps ErrDenied. aliases are the object's other names: a right
// under any name allows the action, and a denial under any name overrides that. Only r.Name can
// allow Create, since it may name a new object. Administrators may manage the cluster whatever
// the rules say, so that nobody can lock them out. It allocates nothing when it allows the
// action.
func (s *Snapshot) Authorize(who Principal, a Action, r Resource, aliases ...string) error {
	u := s.User(who.Name)
	if !s.isCurrent(who, u) {
		return &refusal{who, a, r}
	}
	if (a == Admin || r.Type == Cluster) && u != nil && u.HasTag(AdministratorTag) {
		return nil
	}
	allowed, denied := s.evaluateRules(who, a, r)
	allowed = allowed || u != nil && u.permits(a, r)
	for _, name := range aliases {
		alias := Resource{Tenant: r.Tenant, Type: r.Type, Name: name}
		yes, no := s.evaluateRules(who, a, alias)
		allowed = allowed || a != Create && (yes || u != nil && u.permits(a, alias))
		denied = denied || no
	}
	if denied || !allowed {
		return &refusal{who, a, r}
	}
	return nil
}

// LoggedIn returns the principal of a client that has authenticated as the named user.
func (s *Snapshot) LoggedIn(client Principal, name string) Principal {
	client.Name, client.Stored, client.incarnation = name, false, nil
	if u := s.User(name); u != nil {
		client.Stored, client.incarnation = true, u.incarnation
	}
	return client
}

// IsCurrent reports whether the user and the access key with which the principal logged in
// still exist.
func (s *Snapshot) IsCurrent(who Principal) bool { return s.isCurrent(who, s.User(who.Name)) }

func (s *Snapshot) isCurrent(who Principal, u *User) bool {
	if who.AccessKey == "" {
		return !who.Stored || u != nil && u.incarnation == who.incarnation
	}
	k := s.AccessKey(who.AccessKey)
	return k != nil && k.User == who.Name
}

// permits reports whether the user's permissions allow action a on r.
func (u *User) permits(a Action, r Resource) bool {
	p := u.Permission(r.Tenant)
	if p == nil {
		return false
	}
	if r.Type == Cluster { // any user who may produce may get a producer id
		return a == Produce && p.Write.text != "" && p.Write.text != "^$"
	}
	name := r.ruleName()
	if a == Describe {
		return r.Type != TransactionalID && (p.Configure.Match(name) || p.Read.Match(name)) || r.Type != Group && p.Write.Match(name)
	}
	return int(a) < len(rights) && rights[a] != "" && p.of(rights[a]).Match(name)
}

func (p *Permission) of(r right) *Pattern {
	switch r {
	case configure:
		return &p.Configure
	case write:
		return &p.Write
	default:
		return &p.Read
	}
}

// AuthorizeKey returns nil if a user may publish with (Produce) or bind by
// (Consume) a routing key at a topic exchange. Without a topic permission for the
// exchange everything is allowed.
func (s *Snapshot) AuthorizeKey(who Principal, a Action, r Resource, key string) error {
	u := s.User(who.Name)
	if u == nil {
		return nil // Authorize has already decided
	}
	for i := range u.Topics {
		t := &u.Topics[i]
		if t.Tenant != r.Tenant || t.Exchange != r.Name {
			continue
		}
		t = who.ClientID.expand(t, who.Name)
		if a == Produce && t.Write.Match(key) || a == Consume && t.Read.Match(key) {
			return nil
		}
		return fmt.Errorf("%w: %s access to topic '%s' in exchange '%s' in vhost '%s' refused for user '%s'",
			ErrDenied, rights[a], key, r.Name, shownTenant(r.Tenant), who.Name)
	}
	return nil
}

// refusal is an access denial, worded like RabbitMQ's error message.
type refusal struct {
	who Principal
	a   Action
	r   Resource
}

func (e *refusal) Error() string {
	right := string(rights[min(int(e.a), len(rights)-1)])
	if e.a == Describe || e.a == Admin || right == "" {
		right = e.a.String()
	}
	what := e.r.Type.String()
	switch {
	case e.r.Type != Topic, e.r.Naming == KafkaName:
	case e.r.Naming == KinesisName:
		what = "stream"
	default:
		what = "queue"
	}
	return fmt.Sprintf("%s access to %s '%s' in vhost '%s' refused for user '%s'", right, what, e.r.Name, shownTenant(e.r.Tenant), e.who)
}

func (e *refusal) Unwrap() error { return ErrDenied }

func shownTenant(t string) string {
	if t == "" {
		return "/"
	}
	return t
}
