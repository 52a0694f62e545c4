package access

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
)

// ruleIndex holds the stored rules and the rules derived from permissions, sorted both by
// principal and by resource name. Finding, adding or deleting a rule takes logarithmic time. An
// index is immutable.
type ruleIndex struct {
	byPrincipal btree.Set[principalOrder]
	byName      btree.Set[nameOrder]
}

// indexed is a rule in the index. The same rule may be there both stored and derived.
type indexed struct {
	Rule
	derived bool // from a permission
}

// principalOrder sorts as Rule.Compare does.
type principalOrder struct{ *indexed }

// Compare implements immutable.Ordered.
func (a principalOrder) Compare(b principalOrder) int {
	return cmp.Or(a.Rule.Compare(b.Rule), compareBool(a.derived, b.derived))
}

// nameOrder sorts by resource name and then by principal, with regular expressions last.
type nameOrder struct{ *indexed }

// Compare implements immutable.Ordered.
func (a nameOrder) Compare(b nameOrder) int {
	if c := cmp.Or(compareBool(a.Matching == ByRegex, b.Matching == ByRegex), strings.Compare(a.Name, b.Name)); c != 0 {
		return c
	}
	return principalOrder(a).Compare(principalOrder(b))
}

// compareBool sorts false before true.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// changed returns the index with rules added or removed.
func (x ruleIndex) changed(list []Rule, derived, add bool) ruleIndex {
	if len(list) == 0 {
		return x
	}
	principals, names := make([]principalOrder, len(list)), make([]nameOrder, len(list))
	for i, r := range list {
		e := &indexed{r, derived}
		principals[i], names[i] = principalOrder{e}, nameOrder{e}
	}
	if add {
		return ruleIndex{btree.With(x.byPrincipal, principals...), btree.With(x.byName, names...)}
	}
	return ruleIndex{btree.Without(x.byPrincipal, principals...), btree.Without(x.byName, names...)}
}

// stores reports whether a rule is stored, and not only derived.
func (x *ruleIndex) stores(r Rule) bool {
	want := principalOrder{&indexed{Rule: r}}
	found, ok := btree.Seek(x.byPrincipal, want)
	return ok && found.Compare(want) == 0
}

// ofPrincipal yields, in order, the rules that have the same principal as the given rule and do
// not sort before it.
func (x *ruleIndex) ofPrincipal(first Rule) iter.Seq[*indexed] {
	return func(yield func(*indexed) bool) {
		for e := range btree.From(x.byPrincipal, btree.Rank(x.byPrincipal, principalOrder{&indexed{Rule: first}})) {
			if e.subject() != first.subject() || !yield(e.indexed) {
				return
			}
		}
	}
}

// appendNamed appends the rules with the given name or regular expression. It searches the
// rules of one principal, or of all principals if the principal argument is the zero value. The
// empty name selects every regular expression.
func (x *ruleIndex) appendNamed(dst []Rule, name string, regex bool, of principal) []Rule {
	first := Rule{PrincipalType: of.kind, Principal: of.name, Name: name}
	if regex {
		first.Matching = ByRegex
	}
	for e := range btree.From(x.byName, btree.Rank(x.byName, nameOrder{&indexed{Rule: first}})) {
		if (e.Matching == ByRegex) != regex || name != "" && (e.Name != name || of.name != "" && e.subject() != of) {
			break
		}
		dst = append(dst, e.Rule)
	}
	return dst
}

// RuleQuery selects rules by their indexed fields. The zero value selects all.
type RuleQuery struct {
	// Principal, if not "", selects the rules of that principal of PrincipalType.
	PrincipalType, Principal string
	// Name, if not "", selects the rules that have this name, prefix or regular expression.
	Name string
	// Covering selects instead the rules that apply to a resource called Name.
	Covering bool
}

// FindRules returns the selected rules, including rules derived from permissions, sorted and
// without duplicates. Its cost grows with the size of the result, not with the number of stored
// rules, except that a Covering query tries every regular expression.
func (s *Snapshot) FindRules(q RuleQuery) (list []Rule) {
	x, of := &s.index, principal{q.PrincipalType, q.Principal}
	switch {
	case q.Name == "" && q.Principal == "":
		for e := range btree.All(x.byPrincipal) {
			list = append(list, e.Rule)
		}
	case q.Name == "":
		for e := range x.ofPrincipal(of.firstRule()) {
			list = append(list, e.Rule)
		}
	case !q.Covering:
		list = x.appendNamed(x.appendNamed(nil, q.Name, false, of), q.Name, true, of)
	default:
		list = x.appendNamed(x.appendNamed(nil, Any, false, of), "", true, of)
		for n := range min(len(q.Name), MaxPatternLen) {
			list = x.appendNamed(list, q.Name[:n+1], false, of)
		}
		list = slices.DeleteFunc(list, func(r Rule) bool { return q.Principal != "" && r.subject() != of || !r.Covers(q.Name) })
	}
	slices.SortFunc(list, Rule.Compare)
	return slices.Compact(list)
}

// Rules returns all rules of the default tenant, including rules derived from permissions,
// sorted and without duplicates.
func (s *Snapshot) Rules() []Rule { return s.FindRules(RuleQuery{}) }

// OwnRules returns the stored rules in order, without those derived from permissions.
func (s *Snapshot) OwnRules() (list []Rule) {
	for e := range btree.All(s.index.byPrincipal) {
		if !e.derived {
			list = append(list, e.Rule)
		}
	}
	return list
}

// RulesOf returns the stored rules of a user or of Any in order, without those derived from
// permissions.
func (s *Snapshot) RulesOf(name string) []Rule { return s.storedRules(principal{name: name}) }

func (s *Snapshot) storedRules(of principal) (list []Rule) {
	if s.ruleSet(of) == nil {
		return nil
	}
	for e := range s.index.ofPrincipal(of.firstRule()) {
		if !e.derived {
			list = append(list, e.Rule)
		}
	}
	return list
}

// Spellings returns the rules that differ from r at most in how the host's address is written.
func (s *Snapshot) Spellings(r Rule) (list []Rule) {
	host := CanonicalHost(r.Host)
	r.Host = ""
	for e := range s.index.ofPrincipal(r) {
		r.Host = e.Host
		if r != e.Rule {
			break
		}
		if CanonicalHost(e.Host) == host {
			list = append(list, e.Rule)
		}
	}
	return list
}

// DeniedPartitionKeys returns the Redis partition keys, of the form topic:{…}, that are named
// in literal deny rules that may apply to the principal. It allocates nothing unless the
// principal has such a rule for some topic.
func (s *Snapshot) DeniedPartitionKeys(who Principal, topic string) (keys []string) {
	for _, name := range [...]string{who.Name, Any} {
		if set := s.ruleSet(principal{name: name}); set == nil || set.partitionDenials == 0 {
			continue
		}
		first := Rule{Principal: name, Type: Topic, Matching: Literal, Name: topic + ":{"}
		for e := range s.index.ofPrincipal(first) {
			if e.Type != Topic || e.Matching != Literal || !strings.HasPrefix(e.Name, first.Name) {
				break
			}
			if e.Deny {
				keys = append(keys, e.Name)
			}
		}
	}
	return keys
}
