package access

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/ipaddr"
)

// Kafka stores ACLs that have no effect, and tools that import or reconcile ACLs expect to read
// back what they wrote. A rule that PutRules does not accept is called extended: its principal
// is not a user, its host is not an address in canonical form, or its operation does not apply
// to its resource type. PutExtendedRules stores such rules.

// CanonicalHost returns the form of an IP address in which it is compared, and any other text
// as it is.
func CanonicalHost(host string) string {
	if host != Any {
		host, _ = ipaddr.Canonical(host)
	}
	return host
}

// hasAddress reports whether the rule's host is an IP address or Any.
func (r Rule) hasAddress() bool {
	_, ok := ipaddr.Canonical(r.Host)
	return ok || r.Host == Any
}

// CheckEffective is like Check, but also rejects a rule that would have no effect. It is for
// rules that a person enters.
func (r Rule) CheckEffective() error {
	switch {
	case r.PrincipalType != "":
		return fmt.Errorf("%w: a principal is a user, not a %s", ErrInvalidRule, r.PrincipalType)
	case !r.hasAddress():
		return fmt.Errorf("%w: a host is an IP address or *, not '%s'", ErrInvalidRule, r.Host)
	case r.Type != Exchange:
	case r.Operation < OpAll || r.Operation > OpDescribe:
		return fmt.Errorf("%w: the operation %s does not apply to an exchange", ErrInvalidRule, r.Operation)
	default:
		r.Type = Topic // the remaining checks are the same
	}
	return r.checkBasic()
}

// Check returns ErrInvalidRule or ErrInvalidPattern if the rule cannot be stored. It accepts
// every ACL that Kafka accepts, except for deny rules that Polylog could not enforce, and the
// rules for exchanges that have an effect. Applying PutExchangeRules calls it.
func (r Rule) Check() error {
	if r.Type == Exchange {
		return r.CheckEffective()
	}
	return r.checkExtended()
}

// checkExtended returns the error with which PutExtendedRules rejects the rule, or nil. As for
// checkBasic, the result must never change.
func (r Rule) checkExtended() error {
	wrong := func(format string, args ...any) error {
		return fmt.Errorf("%w: %s", ErrInvalidRule, fmt.Sprintf(format, args...))
	}
	switch kind := r.PrincipalType; {
	case len(kind) > MaxNameLen || !utf8.ValidString(kind) || strings.Contains(kind, ":") || kind == UserPrincipal:
		return wrong("'%s' cannot be the type of a principal", kind)
	case r.Deny && kind != "":
		return wrong("a denial for %s:%s cannot be enforced, since clients are known only as users; deny each user", kind, r.Principal)
	case r.Deny && !r.hasAddress():
		return wrong("a denial for the host '%s' cannot be enforced; name an IP address or *", r.Host)
	case r.Type < Cluster || r.Type > KafkaUser || r.Type == Exchange:
		return wrong("there are no rules for a %s", r.Type)
	case r.Operation < OpAll || r.Operation > OpTwoPhaseCommit:
		return wrong("there is no %s", r.Operation)
	}
	// The remaining checks are the same for every operation, and for every type except Cluster.
	r.Operation = OpAll
	if r.Type != Cluster || r.Matching == Prefixed && r.Name == ClusterName {
		r.Type = Topic
	}
	return r.checkBasic()
}
