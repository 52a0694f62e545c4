package access

import (
	"errors"
	"slices"
	"strings"
)

// Denies reports whether a rule denies the principal action a on r, under r's name or an alias.
// It is for requests that need no explicit permission on r. It allocates nothing.
func (s *Snapshot) Denies(who Principal, a Action, r Resource, aliases ...string) bool {
	_, denied := s.evaluateRules(who, a, r)
	for i := 0; i < len(aliases) && !denied; i++ {
		r.Name = aliases[i]
		_, denied = s.evaluateRules(who, a, r)
	}
	return denied
}

// RuleAllows reports whether a rule allows the principal action a on r, under r's name or an alias.
// Permissions and denials are not considered. It allocates nothing.
func (s *Snapshot) RuleAllows(who Principal, a Action, r Resource, aliases ...string) bool {
	allowed, _ := s.evaluateRules(who, a, r)
	for i := 0; i < len(aliases) && !allowed; i++ {
		r.Name = aliases[i]
		allowed, _ = s.evaluateRules(who, a, r)
	}
	return allowed && s.IsCurrent(who)
}

// MayBeDenied reports whether any deny rule names the user, or all users. It takes constant time.
func (s *Snapshot) MayBeDenied(user string) bool {
	own, all := s.ruleSet(principal{name: user}), s.everybody
	return own != nil && own.allowances < own.size || all != nil && all.allowances < all.size
}

// Denials returns the principal's deny rules for the given types of resources in a tenant.
func (s *Snapshot) Denials(who Principal, tenant string, types ...Type) []Rule {
	if tenant != "" || !s.MayBeDenied(who.Name) {
		return nil
	}
	return slices.DeleteFunc(slices.Concat(s.RulesOf(who.Name), s.RulesOf(Any)), func(r Rule) bool {
		g := grant{host: CanonicalHost(r.Host)}
		return !r.Deny || !slices.Contains(types, r.Type) || !g.holdsFor(who.Host)
	})
}

// Forbids reports whether the rule is a denial of an action.
func (r Rule) Forbids(a Action) bool { return r.Deny && denying[a]&setOf(r.Operation) != 0 }

// PermitsAll reports whether a user's permission for action a covers every name in a tenant, and
// no topic permission limits its routing keys. Denials are not considered.
func (s *Snapshot) PermitsAll(name string, a Action, tenant string) bool {
	u := s.User(name)
	if u == nil || slices.ContainsFunc(u.Topics, func(t TopicPermission) bool { return t.Tenant == tenant }) {
		return false
	}
	p := u.Permission(tenant)
	return p != nil && rights[a] != "" && p.of(rights[a]).re == nil
}

// MayOverlap reports whether some name could match both the rule and a pattern. Where two
// expressions would have to be compared, the answer is true.
func (r Rule) MayOverlap(p Pattern) bool {
	if r.Matching == ByRegex {
		own, _ := NewPattern(r.Name) // an invalid one matches every name
		if matching, name := own.asName(); matching == Literal || matching == Prefixed {
			r.Matching, r.Name = matching, name
		}
	}
	matching, name := p.asName()
	switch {
	case r.Matching == Literal:
		return r.Name == Any || p.Match(r.Name)
	case matching == Literal && name != Any:
		return r.Covers(name)
	case matching == Prefixed && r.Matching == Prefixed:
		return strings.HasPrefix(name, r.Name) || strings.HasPrefix(r.Name, name)
	}
	return true
}

// Refusal returns the error with which Snapshot.Authorize refuses action a on r.
func Refusal(who Principal, a Action, r Resource) error { return &refusal{who, a, r} }

// Refused returns the resource that a Refusal in err's chain names.
func Refused(err error) (r Resource, ok bool) {
	if e, ok := errors.AsType[*refusal](err); ok {
		return e.r, true
	}
	return r, false
}

// Explained is a refusal with a reason that its resource does not show.
type Explained struct {
	// Refusal wraps ErrDenied.
	Refusal error
	// Reason names the denial, and says how the request would get around it.
	Reason string
}

func (e *Explained) Error() string { return e.Refusal.Error() + ": " + e.Reason }

// Unwrap returns e.Refusal.
func (e *Explained) Unwrap() error { return e.Refusal }

// LimitsKeys reports whether a topic permission limits a user's routing keys at an exchange, or there is no such user.
func (s *Snapshot) LimitsKeys(name, tenant, exchange string) bool {
	u := s.User(name)
	return u == nil || slices.ContainsFunc(u.Topics, func(t TopicPermission) bool { return t.Tenant == tenant && t.Exchange == exchange })
}
