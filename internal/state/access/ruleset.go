package access

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
)

// ruleSet is the stored rules of one principal, prepared for authorization. It never changes; a
// changed copy shares most of its memory.
type ruleSet struct {
	// size is the number of rules, allowances the number of allow rules, and partitionDenials
	// the number of deny rules that may name a single partition; see DeniedPartitionKeys.
	size, allowances, partitionDenials int

	places  immutable.Map[place, multiset[grant]]
	lengths multiset[int] // the lengths of the rules' prefixes
	regexes []regexGrant
	// writes are the rules that allow something on some topic, and those that deny something on
	// all topics.
	writes multiset[grant]
}

// place is a literal name or a prefix.
type place struct {
	t        Type
	matching Matching
	name     string
}

// grant is the operations that rules allow and deny to clients at one host. The host is in
// canonical form.
type grant struct {
	host        string
	allow, deny operations
}

type regexGrant struct {
	t       Type
	pattern Pattern
	grant
}

// multiset is a short list of distinct values, each with the number of rules that have it.
type multiset[T comparable] []counted[T]

type counted[T comparable] struct {
	value T
	n     int
}

// changed returns a copy in which the count of v has changed by 1 or -1.
func (m multiset[T]) changed(v T, by int) multiset[T] {
	i := slices.IndexFunc(m, func(c counted[T]) bool { return c.value == v })
	if i < 0 {
		return append(slices.Clip(m), counted[T]{v, by})
	}
	m = slices.Clone(m)
	m[i].n += by
	if m[i].n == 0 {
		return slices.Delete(m, i, i+1)
	}
	return m
}

// changed returns the set with rules added or removed. nil is the empty set.
func (s *ruleSet) changed(list []Rule, add bool) *ruleSet {
	var next ruleSet
	if s != nil {
		next = *s
	}
	by := -1
	if add {
		by = 1
	}
	for i := range list {
		next.count(&list[i], by)
	}
	if next.size == 0 {
		return nil
	}
	return &next
}

// count adds (1) or removes (-1) a rule in a set that is not shared yet.
func (s *ruleSet) count(r *Rule, by int) {
	s.size += by
	g := grant{host: CanonicalHost(r.Host)}
	if r.Deny {
		g.deny = setOf(r.Operation)
	} else {
		g.allow = setOf(r.Operation)
		s.allowances += by
	}
	if r.Type == Topic && (!r.Deny || r.Name == Any && r.Matching == Literal) {
		s.writes = s.writes.changed(g, by)
	}
	switch {
	case r.Matching == ByRegex:
		s.countRegex(r, g, by)
		return
	case r.Matching == Prefixed:
		s.lengths = s.lengths.changed(len(r.Name), by)
	case r.Deny && r.Type == Topic && strings.HasSuffix(r.Name, "}"):
		s.partitionDenials += by
	}
	at := place{r.Type, r.Matching, r.Name}
	if grants := s.grants(at).changed(g, by); len(grants) > 0 {
		s.places = immutable.Put(s.places, hashOf(at.name), at, grants)
	} else {
		s.places = immutable.Delete(s.places, hashOf(at.name), at)
	}
}

func (s *ruleSet) countRegex(r *Rule, g grant, by int) {
	if by > 0 {
		if pattern, err := NewPattern(r.Name); err == nil { // already validated
			s.regexes = append(slices.Clip(s.regexes), regexGrant{r.Type, pattern, g})
		}
		return
	}
	same := func(x regexGrant) bool { return x.t == r.Type && x.pattern.text == r.Name && x.grant == g }
	if i := slices.IndexFunc(s.regexes, same); i >= 0 {
		s.regexes = slices.Concat(s.regexes[:i], s.regexes[i+1:])
	}
}

func (s *ruleSet) grants(at place) multiset[grant] {
	grants, _ := immutable.Get(s.places, hashOf(at.name), at)
	return grants
}

// holdsFor reports whether a grant applies to a client at host. If host is Any, every grant
// applies.
func (v *grant) holdsFor(host string) bool { return v.host == Any || v.host == host || host == Any }

// sum adds to v the grants that apply to v.host.
func (v *grant) sum(all multiset[grant]) {
	for i := range all {
		if g := &all[i].value; g.holdsFor(v.host) {
			v.allow |= g.allow
			v.deny |= g.deny
		}
	}
}

// ask adds to v the operations that the rules allow and deny on a resource for v.host.
func (s *ruleSet) ask(v *grant, t Type, name string) {
	v.sum(s.grants(place{t, Literal, name}))
	v.sum(s.grants(place{t, Literal, Any}))
	for _, n := range s.lengths {
		if n.value <= len(name) {
			v.sum(s.grants(place{t, Prefixed, name[:n.value]}))
		}
	}
	for i := range s.regexes {
		if g := &s.regexes[i]; g.t == t && g.holdsFor(v.host) && g.pattern.Match(name) {
			v.allow |= g.allow
			v.deny |= g.deny
		}
	}
}

// ruleName returns the name under which rules and permissions match a resource.
func (r *Resource) ruleName() string {
	switch {
	case r.Type == Cluster:
		return ClusterName
	case r.Type == Exchange && r.Name == "":
		return DefaultExchange
	}
	return r.Name
}

// evaluateRules evaluates an action against the principal's rules and the wildcard principal's rules.
func (s *Snapshot) evaluateRules(who Principal, a Action, r Resource) (allowed, denied bool) {
	own := s.ruleSet(principal{name: who.Name})
	if own == nil && s.everybody == nil || r.Tenant != "" || int(a) >= len(allowing) {
		return false, false
	}
	name := r.ruleName()
	v := grant{host: who.Host}
	anywhere := grant{host: who.Host}
	for _, set := range [...]*ruleSet{own, s.everybody} {
		if set != nil {
			set.ask(&v, r.Type, name)
			if r.Type == Cluster {
				anywhere.sum(set.writes)
			}
		}
	}
	allow, deny := allowing[a], denying[a]
	if a == Produce && r.Type == Cluster { // the client asks for an idempotent producer id
		allow, deny = setOf(OpAll, OpIdempotentWrite), setOf(OpAll, OpIdempotentWrite)
		if w := setOf(OpAll, OpWrite); anywhere.allow&w != 0 && anywhere.deny&w == 0 {
			return true, false
		}
	}
	return v.allow&allow != 0, v.deny&deny != 0
}

// HasRuleFor reports whether any rule, for whichever principal and host, matches a resource of
// the default tenant. Permissions do not count. Its cost grows with the number of principals.
func (s *Snapshot) HasRuleFor(t Type, name string) bool { return s.hasRule(t, name, false) }

// HasDenialFor is HasRuleFor for deny rules alone. Only package frozen may call it, since no new
// result may depend on another user's denial (ADR 73).
func (s *Snapshot) HasDenialFor(t Type, name string) bool { return s.hasRule(t, name, true) }

func (s *Snapshot) hasRule(t Type, name string, onlyDenials bool) bool {
	if t == Cluster {
		name = ClusterName
	}
	for _, set := range immutable.All(s.rules) {
		v := grant{host: Any}
		set.ask(&v, t, name)
		if v.deny != 0 || v.allow != 0 && !onlyDenials {
			return true
		}
	}
	return false
}
