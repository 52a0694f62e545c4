package access

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// ErrInvalidRule rejects an invalid rule.
var ErrInvalidRule = errors.New("invalid access rule")

// Operation is one of Kafka's ACL operations. It has Kafka's number, which is stored in the
// log.
type Operation uint8

// The operations.
const (
	OpAll Operation = iota + 2
	OpRead
	OpWrite
	OpCreate
	OpDelete
	OpAlter
	OpDescribe
	OpClusterAction
	OpDescribeConfigs
	OpAlterConfigs
	OpIdempotentWrite
	OpCreateTokens
	OpDescribeTokens
	OpTwoPhaseCommit
)

var operationNames = [...]string{
	OpAll:             "all",
	OpRead:            "read",
	OpWrite:           "write",
	OpCreate:          "create",
	OpDelete:          "delete",
	OpAlter:           "alter",
	OpDescribe:        "describe",
	OpClusterAction:   "cluster-action",
	OpDescribeConfigs: "describe-configs",
	OpAlterConfigs:    "alter-configs",
	OpIdempotentWrite: "idempotent-write",
	OpCreateTokens:    "create-tokens",
	OpDescribeTokens:  "describe-tokens",
	OpTwoPhaseCommit:  "two-phase-commit",
}

// String returns the operation's name in lower case, its words joined by hyphens.
func (o Operation) String() string {
	if o >= OpAll && int(o) < len(operationNames) {
		return operationNames[o]
	}
	return fmt.Sprintf("operation(%d)", uint8(o))
}

// ParseOperation returns the operation of a name. Errors: ErrInvalidRule.
func ParseOperation(name string) (Operation, error) {
	for o := OpAll; int(o) < len(operationNames); o++ {
		if strings.EqualFold(operationNames[o], strings.ReplaceAll(name, "_", "-")) {
			return o, nil
		}
	}
	return 0, fmt.Errorf("%w: no operation is called '%s'; there are %s", ErrInvalidRule, name, strings.Join(operationNames[OpAll:], ", "))
}

// operations is a bit set of Operation values.
type operations uint32

func setOf(list ...Operation) (s operations) {
	for _, o := range list {
		s |= 1 << o
	}
	return s
}

// allowing lists, for each action, the operations that allow it. As in Kafka, some operations
// imply others.
var allowing = [...]operations{
	Produce:         setOf(OpAll, OpWrite),
	Consume:         setOf(OpAll, OpRead),
	Describe:        setOf(OpAll, OpDescribe, OpRead, OpWrite, OpDelete, OpAlter),
	Create:          setOf(OpAll, OpCreate),
	Delete:          setOf(OpAll, OpDelete),
	Alter:           setOf(OpAll, OpAlter),
	Admin:           setOf(OpAll, OpAlter),
	Replay:          setOf(OpAll, OpRead),
	DescribeConfigs: setOf(OpAll, OpDescribeConfigs, OpAlterConfigs),
	AlterConfigs:    setOf(OpAll, OpAlterConfigs),
	ClusterAction:   setOf(OpAll, OpClusterAction),
}

// denying lists, for each action, the operations whose denial blocks it.
var denying = [...]operations{
	Produce:         setOf(OpAll, OpWrite),
	Consume:         setOf(OpAll, OpRead),
	Describe:        setOf(OpAll, OpDescribe),
	Create:          setOf(OpAll, OpCreate),
	Delete:          setOf(OpAll, OpDelete),
	Alter:           setOf(OpAll, OpAlter),
	Admin:           setOf(OpAll, OpAlter),
	Replay:          setOf(OpAll, OpRead),
	DescribeConfigs: setOf(OpAll, OpDescribeConfigs),
	AlterConfigs:    setOf(OpAll, OpAlterConfigs),
	ClusterAction:   setOf(OpAll, OpClusterAction),
}

// supported are the operations that each type of resource has.
var supported = [...]operations{
	Cluster:         setOf(OpAll, OpCreate, OpAlter, OpDescribe, OpClusterAction, OpDescribeConfigs, OpAlterConfigs, OpIdempotentWrite),
	Topic:           setOf(OpAll, OpRead, OpWrite, OpCreate, OpDelete, OpAlter, OpDescribe, OpDescribeConfigs, OpAlterConfigs),
	Group:           setOf(OpAll, OpRead, OpDelete, OpDescribe, OpDescribeConfigs, OpAlterConfigs),
	TransactionalID: setOf(OpAll, OpWrite, OpDescribe),
}

// Matching says how the name in a rule is compared with the name of a resource. Literal and
// Prefixed have Kafka's numbers. All the numbers are stored in the log.
type Matching uint8

// The pattern types.
const (
	Literal  Matching = 3 // exact match; "*" matches every name
	Prefixed Matching = 4 // prefix match
	// ByRegex matches a regular expression anywhere in the name, as RabbitMQ's permissions do.
	ByRegex Matching = 100
)

// Any stands for every principal, every name and every host.
const Any = "*"

// ClusterName is the name of the cluster in rules.
const ClusterName = "kafka-cluster"

// Rule allows or denies a principal an operation on the matching resources of the default
// tenant. A denial overrides all allow rules and permissions.
type Rule struct {
	// PrincipalType is "" for a user, else another of Kafka's types, such as "Group". Rules for
	// those are stored and apply to no client.
	PrincipalType string
	// Principal is a user's name, or Any. There need not be such a user.
	Principal string
	Type      Type // Topic includes queues, and Exchange SNS topics
	Matching  Matching
	Name      string
	Operation Operation
	Deny      bool
	// Host is the address that the principal must come from, as it was written, or Any.
	Host string
}

// UserPrincipal is Kafka's name for the PrincipalType "".
const UserPrincipal = "User"

// principal is the subject of rules: a Rule's PrincipalType and Principal.
type principal struct{ kind, name string }

func (r Rule) subject() principal { return principal{r.PrincipalType, r.Principal} }

// firstRule returns a rule that sorts before all valid rules of the principal.
func (p principal) firstRule() Rule { return Rule{PrincipalType: p.kind, Principal: p.name} }

// String returns the rule in words.
func (r Rule) String() string {
	verb, how := "allow", ""
	if r.Deny {
		verb = "deny"
	}
	switch r.Matching {
	case Prefixed:
		how = "prefix "
	case ByRegex:
		how = "regex "
	default:
	}
	who := r.Principal
	if r.PrincipalType != "" {
		who = r.PrincipalType + ":" + who
	}
	s := fmt.Sprintf("%s %s %s on %s %s'%s'", verb, who, r.Operation, r.Type, how, r.Name)
	if r.Host != Any {
		s += " from " + r.Host
	}
	return s
}

// Compare orders rules by principal, resource and operation.
func (r Rule) Compare(o Rule) int {
	if c := cmp.Or(cmp.Compare(r.PrincipalType, o.PrincipalType), cmp.Compare(r.Principal, o.Principal)); c != 0 {
		return c
	}
	return cmp.Or(
		cmp.Compare(r.Type, o.Type), cmp.Compare(r.Matching, o.Matching), cmp.Compare(r.Name, o.Name),
		compareBool(o.Deny, r.Deny), cmp.Compare(r.Operation, o.Operation), cmp.Compare(r.Host, o.Host),
	)
}

// checkBasic returns the error with which PutRules rejects the rule (ErrInvalidRule or
// ErrInvalidPattern), or nil. Logs written by released versions contain that command, so the
// result must never change.
func (r Rule) checkBasic() error {
	wrong := func(format string, args ...any) error {
		return fmt.Errorf("%w: %s", ErrInvalidRule, fmt.Sprintf(format, args...))
	}
	if r.Principal == "" || len(r.Principal) > MaxNameLen || !utf8.ValidString(r.Principal) {
		return wrong("the principal must be 1 to %d bytes of UTF-8", MaxNameLen)
	}
	if int(r.Type) >= len(supported) || supported[r.Type] == 0 {
		return wrong("there are no rules for a %s", r.Type)
	}
	if r.Operation > OpIdempotentWrite || supported[r.Type]&setOf(r.Operation) == 0 {
		return wrong("the operation %s does not apply to a %s", r.Operation, r.Type)
	}
	if r.Host == "" || len(r.Host) > MaxNameLen {
		return wrong("the host must be an address or *")
	}
	switch {
	case r.Name == "" || !utf8.ValidString(r.Name):
		return wrong("the resource has no name")
	case r.Type == Cluster && (r.Matching != Literal || r.Name != ClusterName && r.Name != Any):
		return wrong("the name of the cluster is '%s'", ClusterName)
	case r.Matching == ByRegex:
		_, err := NewPattern(r.Name)
		return err
	case r.Matching != Literal && r.Matching != Prefixed:
		return wrong("a name is compared as literal, prefixed or regex")
	case len(r.Name) > MaxNameLen:
		return wrong("the name of the resource has more than %d bytes", MaxNameLen)
	}
	return nil
}

// Covers reports whether the rule matches a resource name.
func (r Rule) Covers(name string) bool {
	switch r.Matching {
	case Prefixed:
		return strings.HasPrefix(name, r.Name)
	case ByRegex:
		p, err := NewPattern(r.Name)
		return err == nil && p.Match(name)
	default:
		return r.Name == Any || r.Name == name
	}
}
