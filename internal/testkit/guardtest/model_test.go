package guardtest

import (
	"regexp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// model is the reference for the rules of docs/reference/access.md. It uses package access only for its data types, and
// knows no objects: no answer may depend on which exist.
type model struct {
	// permissions holds each user's patterns for configure, write and read.
	permissions map[string][3]string
	rules       []access.Rule
}

// need is an operation on a name.
type need struct {
	op   access.Operation
	on   access.Type
	name string
}

func covers(r access.Rule, name string) bool {
	return r.Matching == access.Prefixed && strings.HasPrefix(name, r.Name) || r.Name == name || r.Name == access.Any
}

// hasRule reports whether a rule of the user, or of all users, satisfies f.
func (m *model) hasRule(user string, f func(access.Rule) bool) bool {
	return slices.ContainsFunc(m.rules, func(r access.Rule) bool { return (r.Principal == user || r.Principal == access.Any) && f(r) })
}

func (m *model) ruled(user string, deny bool, x need) bool {
	return m.hasRule(user, func(r access.Rule) bool {
		return r.Deny == deny && r.Type == x.on && covers(r, x.name) && (r.Operation == x.op || r.Operation == access.OpAll)
	})
}

// may is rules 1 and 2: a request needs a right on each name, which a denial for its user takes away.
func (m *model) may(user string, needs ...need) bool {
	return !slices.ContainsFunc(needs, func(x need) bool {
		pattern := m.permissions[user][map[access.Operation]int{access.OpWrite: 1, access.OpRead: 2}[x.op]]
		return m.ruled(user, true, x) || !m.ruled(user, false, x) && !regexp.MustCompile(pattern).MatchString(x.name)
	})
}

// mayPublish is may for a publish with routing keys. Without a key it stands for every key (rule 4).
func (m *model) mayPublish(user, exchange string, keys ...string) bool {
	if exchange != "" {
		return m.may(user, need{access.OpWrite, access.Exchange, exchange})
	}
	whole := need{access.OpWrite, access.Exchange, "amq.default"}
	if len(keys) == 0 {
		return m.may(user, whole) && !m.hasRule(user, func(r access.Rule) bool {
			return r.Deny && r.Type == access.Topic && (r.Operation == access.OpWrite || r.Operation == access.OpAll)
		})
	}
	return !m.ruled(user, true, whole) && !slices.ContainsFunc(keys, func(key string) bool {
		queue := need{access.OpWrite, access.Topic, key}
		return m.ruled(user, true, queue) || !m.ruled(user, false, queue) && !m.may(user, whole)
	})
}

// mayRoute is rule 3, for a route that ends at an exchange.
func (m *model) mayRoute(user string, source access.Type, name, exchange string, keys ...string) bool {
	return m.may(user, need{access.OpRead, source, name}) && m.mayPublish(user, exchange, keys...)
}

// maySetPolicy is rule 4, for a policy that matches one name and sends messages to an exchange.
func (m *model) maySetPolicy(user, name, target string) bool {
	return !m.ruled(user, true, need{access.OpWrite, access.Exchange, target}) &&
		!m.hasRule(user, func(r access.Rule) bool { return r.Deny && covers(r, name) })
}

// frozenMayRefuse reports whether any user's denial on topics covers one of the names of exchanges.
func (m *model) frozenMayRefuse(exchanges []string) bool {
	return slices.ContainsFunc(m.rules, func(r access.Rule) bool {
		return r.Deny && r.Type == access.Topic && slices.ContainsFunc(exchanges, func(name string) bool { return name != "" && covers(r, name) })
	})
}
