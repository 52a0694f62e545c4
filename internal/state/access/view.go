package access

import (
	"slices"
	"strings"
)

// This file presents permissions as rules. Every permission for the default tenant can be
// expressed as rules, but not the reverse, so both are stored.

// equivalentRules maps each right to its equivalent rules.
var equivalentRules = map[right][]struct {
	t Type
	o Operation
}{
	configure: {{Topic, OpCreate}, {Topic, OpDelete}, {Topic, OpAlter}, {Topic, OpAlterConfigs}, {Group, OpDelete}},
	write:     {{Topic, OpWrite}, {TransactionalID, OpWrite}},
	read:      {{Topic, OpRead}, {Group, OpRead}},
}

// rulesOf returns the rules that are equivalent to one of the user's rights in the default
// tenant.
func (u *User) rulesOf(r right) []Rule {
	p := u.Permission("")
	if p == nil {
		return nil
	}
	matching, name := p.of(r).asName()
	if name == "" {
		return nil
	}
	var list []Rule
	for _, x := range equivalentRules[r] {
		list = append(list, Rule{Principal: u.Name, Type: x.t, Matching: matching, Name: name, Operation: x.o, Host: Any})
	}
	return list
}

// asName converts the pattern to a rule's Matching and Name. The name is "" if the pattern
// matches nothing.
func (p Pattern) asName() (Matching, string) {
	if p.re == nil {
		return Literal, Any
	}
	if p.text == "" || p.text == "^$" {
		return 0, ""
	}
	rest, atStart := strings.CutPrefix(p.text, "^")
	if !atStart {
		return ByRegex, p.text
	}
	matching := Prefixed
	if cut, ended := strings.CutSuffix(rest, "$"); ended {
		rest, matching = cut, Literal
		if cut, open := strings.CutSuffix(rest, ".*"); open {
			rest, matching = cut, Prefixed
		}
	} else {
		rest = strings.TrimSuffix(rest, ".*")
	}
	if name, ok := plain(rest); ok {
		return matching, name
	}
	return ByRegex, p.text
}

// plain returns the text that an expression without special characters stands for.
func plain(expression string) (text string, ok bool) {
	var b strings.Builder
	for i := 0; i < len(expression); i++ {
		c := expression[i]
		if c == '\\' && i+1 < len(expression) && strings.IndexByte(`.-_+`, expression[i+1]) >= 0 {
			i++
			b.WriteByte(expression[i])
			continue
		}
		if strings.IndexByte(`\.+*?()|[]{}^$`, c) >= 0 {
			return "", false
		}
		b.WriteByte(c)
	}
	return b.String(), b.Len() > 0
}

// derivedRules returns the rules that are equivalent to a user's permission in the default
// tenant. It returns nil for a nil user.
func derivedRules(u *User) []Rule {
	if u == nil {
		return nil
	}
	return slices.Concat(u.rulesOf(configure), u.rulesOf(write), u.rulesOf(read))
}
