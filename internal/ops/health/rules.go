package health

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// Rule is an expectation or a mute. Object and Mute identify it.
//
// An expectation sets an object's limit, and turns its exemptions and notes into warnings. A mute keeps the warnings of
// one code from failing their check and from alerting.
type Rule struct {
	// Object may have a name that ends with *, which stands for any text.
	Object Object
	// Mute is the muted code, and "" in an expectation.
	Mute Code
	// MaxLag is the limit of an expectation, or 0 for the default.
	MaxLag time.Duration
	Reason string
	// Since and Until are zero unless the rule is a temporary mute.
	Since, Until time.Time
}

// Temporary reports whether the rule ends by itself.
func (r *Rule) Temporary() bool { return !r.Until.IsZero() }

// Expired reports whether a temporary rule has ended.
func (r *Rule) Expired(now time.Time) bool { return r.Temporary() && !now.Before(r.Until) }

// IsPattern reports whether the rule can apply to more than one object.
func (r *Rule) IsPattern() bool { return strings.HasSuffix(r.Object.Name, "*") }

// MatchesName reports whether a name is the rule's own, or fits its pattern.
func (r *Rule) MatchesName(name string) bool {
	prefix, isPattern := strings.CutSuffix(r.Object.Name, "*")
	return name == prefix || isPattern && strings.HasPrefix(name, prefix)
}

// limited lists the kinds for which an expectation has an effect.
var limited = on(Queue, Topic, Group, Exchange, Query, Connector, Mirror)

// Validate returns why a rule can have no effect, or cannot be stored.
func (r *Rule) Validate() error {
	o := r.Object
	switch {
	case slices.ContainsFunc([]string{o.Name, o.Stream, r.Reason}, func(s string) bool {
		return len(s) > MaxRuleText || !utf8.ValidString(s)
	}):
		return fmt.Errorf("a name or a reason is at most %d bytes of UTF-8", MaxRuleText)
	case !slices.ContainsFunc(Catalogue, func(e Entry) bool { return o.Kind != Check && slices.Contains(e.Kinds, o.Kind) }):
		return fmt.Errorf("%q is no kind of object: write KIND/NAME, such as queue/mails or group/billing", o.Kind)
	case o.Kind == Cluster && o.Name != "":
		return errors.New("the cluster has no name: write only cluster")
	case o.Kind != Cluster && o.Name == "":
		return fmt.Errorf("the %[1]s needs a name: write %[1]s/NAME, or %[1]s/* for all", o.Kind)
	case o.Stream != "" && o.Kind != Group:
		return errors.New("only a Redis group has a stream")
	case r.MaxLag < 0, r.MaxLag > 0 && r.MaxLag < time.Millisecond:
		return errors.New("the max lag must be at least 1ms")
	case r.Mute != "":
		return r.validateMute()
	case r.Temporary():
		return errors.New("only a mute can be temporary")
	case !slices.Contains(limited, o.Kind):
		return fmt.Errorf("nothing can be expected of the kind %s; mute its findings instead", o.Kind)
	}
	return nil
}

func (r *Rule) validateMute() error {
	switch e := entries[entryKey{r.Mute, r.Object.Kind}]; {
	case e == nil:
		var codes []string
		for i := range Catalogue {
			if e := &Catalogue[i]; e.Severity != Critical && slices.Contains(e.Kinds, r.Object.Kind) {
				codes = append(codes, string(e.Code))
			}
		}
		return fmt.Errorf("the kind %s has no code %q; it has %s", r.Object.Kind, r.Mute, strings.Join(codes, ", "))
	case e.Severity == Critical:
		return fmt.Errorf("%s is critical, and cannot be muted", r.Mute)
	case r.MaxLag != 0:
		return errors.New("a mute has no max lag")
	}
	return nil
}

type ruleKey struct {
	object Object
	mute   Code
}

// ruleSet finds the rule for an object: the one with its name, or else the longest pattern.
type ruleSet struct {
	exact map[ruleKey]*Rule
	// patterns is keyed by objects without a name. Each list has the longest first.
	patterns map[ruleKey][]*Rule
}

func newRuleSet(all []Rule, now time.Time) ruleSet {
	s := ruleSet{map[ruleKey]*Rule{}, map[ruleKey][]*Rule{}}
	for i := range all {
		switch r, key := &all[i], (ruleKey{all[i].Object, all[i].Mute}); {
		case r.Expired(now):
		case r.IsPattern():
			key.object.Name = ""
			s.patterns[key] = append(s.patterns[key], r)
		default:
			s.exact[key] = r
		}
	}
	for _, list := range s.patterns {
		slices.SortFunc(list, func(a, b *Rule) int { return len(b.Object.Name) - len(a.Object.Name) })
	}
	return s
}

func (s ruleSet) mute(code Code, o Object) *Rule {
	key := ruleKey{o, code}
	if r := s.exact[key]; r != nil {
		return r
	}
	key.object.Name = ""
	for _, r := range s.patterns[key] {
		if r.MatchesName(o.Name) {
			return r
		}
	}
	return nil
}

func (s ruleSet) expectation(o Object) *Rule { return s.mute("", o) }

func (s ruleSet) limit(o Object) time.Duration {
	if r := s.expectation(o); r != nil && r.MaxLag > 0 {
		return r.MaxLag
	}
	return defaultLimit
}

// Expects returns a function that reports whether an object has an expectation.
func Expects(rules []Rule) func(Object) bool {
	s := newRuleSet(rules, time.Time{}) // no expectation is temporary
	return func(o Object) bool { return s.expectation(o) != nil }
}
