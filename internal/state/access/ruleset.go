package access

import "slices"

// ruleSet is the rules of one principal, prepared for being asked. It never changes.
type ruleSet struct {
	list []Rule // in order

	literal  map[place][]grant
	prefixed map[place][]grant
	lengths  []int // of the prefixes, ascending, each once
	regexes  []regexGrant
	// writes are those that let the principal write to some topic, and those that
	// let it write to none.
	writes []grant
}

type place struct {
	t    Type
	name string
}

// grant is what rules for one place and host say.
type grant struct {
	host        string
	allow, deny operations
}

type regexGrant struct {
	t       Type
	pattern Pattern
	grant
}

// newRuleSet prepares rules that are in order, each once, and have been checked.
func newRuleSet(list []Rule) *ruleSet {
	s := &ruleSet{list: list, literal: map[place][]grant{}, prefixed: map[place][]grant{}}
	for i := range list {
		r := &list[i]
		g := grant{host: r.Host}
		if r.Deny {
			g.deny = setOf(r.Operation)
		} else {
			g.allow = setOf(r.Operation)
		}
		switch at := (place{r.Type, r.Name}); r.Matching {
		case Prefixed:
			s.prefixed[at] = merged(s.prefixed[at], g)
			s.lengths = append(s.lengths, len(r.Name))
		case ByRegex:
			pattern, err := NewPattern(r.Name)
			if err != nil {
				continue // it was checked
			}
			s.regexes = append(s.regexes, regexGrant{r.Type, pattern, g})
		default:
			s.literal[at] = merged(s.literal[at], g)
		}
		if r.Type == Topic && (!r.Deny || r.Name == Any && r.Matching == Literal) {
			s.writes = merged(s.writes, g)
		}
	}
	slices.Sort(s.lengths)
	s.lengths = slices.Compact(s.lengths)
	return s
}

// merged returns the grants of a place with another.
func merged(all []grant, g grant) []grant {
	for i := range all {
		if all[i].host == g.host {
			all[i].allow |= g.allow
			all[i].deny |= g.deny
			return all
		}
	}
	return append(all, g)
}

// holdsFor reports whether a grant applies to a client at host; Any asks about every host.
func (v *grant) holdsFor(host string) bool { return v.host == Any || v.host == host || host == Any }

// sum adds what grants say to somebody from a host.
func (v *grant) sum(all []grant) {
	for i := range all {
		if g := &all[i]; g.holdsFor(v.host) {
			v.allow |= g.allow
			v.deny |= g.deny
		}
	}
}

// ask adds to v what the rules say about a resource to somebody from v.host.
func (s *ruleSet) ask(v *grant, t Type, name string) {
	v.sum(s.literal[place{t, name}])
	v.sum(s.literal[place{t, Any}])
	for _, n := range s.lengths {
		if n > len(name) {
			break
		}
		v.sum(s.prefixed[place{t, name[:n]}])
	}
	for i := range s.regexes {
		if g := &s.regexes[i]; g.t == t && g.holdsFor(v.host) && g.pattern.Match(name) {
			v.allow |= g.allow
			v.deny |= g.deny
		}
	}
}

// judge says what the rules of a principal, and those of everybody, say to an action.
func (s *Snapshot) judge(who Principal, a Action, r Resource) (allowed, denied bool) {
	own, _ := s.rules.Get(hashOf(who.Name), who.Name)
	if own == nil && s.everybody == nil || r.Tenant != "" || int(a) >= len(allowing) {
		return false, false
	}
	name := r.Name
	if r.Type == Cluster {
		name = ClusterName
	}
	v := grant{host: who.Host}
	anywhere := grant{host: who.Host}
	for _, set := range [...]*ruleSet{own, s.everybody} {
		if set != nil {
			set.ask(&v, r.Type, name)
			anywhere.sum(set.writes)
		}
	}
	allow, deny := allowing[a], denying[a]
	if a == Produce && r.Type == Cluster { // an id for an idempotent producer
		allow, deny = setOf(OpAll, OpIdempotentWrite), setOf(OpAll, OpIdempotentWrite)
		if w := setOf(OpAll, OpWrite); anywhere.allow&w != 0 && anywhere.deny&w == 0 {
			return true, false
		}
	}
	return v.allow&allow != 0, v.deny&deny != 0
}

// HasRuleFor reports whether any rule, for whichever principal and host, matches a resource of
// the default tenant. Permissions do not count. Its cost grows with the number of principals.
func (s *Snapshot) HasRuleFor(t Type, name string) bool {
	if t == Cluster {
		name = ClusterName
	}
	for _, set := range s.rules.All() {
		v := grant{host: Any}
		if set.ask(&v, t, name); v.allow|v.deny != 0 {
			return true
		}
	}
	return false
}
