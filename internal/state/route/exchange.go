package route

import (
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
)

// ID is the number of an exchange, never reused. 0 is none.
type ID uint64

// Kind is an exchange's routing algorithm. The numbers are logged.
type Kind uint8

// The kinds.
const (
	Direct     Kind = iota + 1 // bindings with an equal routing key
	Fanout                     // all bindings
	Topic                      // bindings whose pattern matches the key
	Headers                    // bindings that match the headers
	Hash                       // one binding, by consistent hash of the key (x-consistent-hash)
	Random                     // one binding at random (x-random, x-local-random)
	Modulus                    // one binding, by key hash modulo their number (x-modulus-hash)
	Federation                 // all bindings, subject to Reach (x-federation-upstream)
)

// delayedType is the exchange type that delays messages by their x-delay header.
// x-delayed-type selects its routing.
const delayedType = "x-delayed-message"

var kindNames = [...]string{
	"", "direct", "fanout", "topic", "headers", "x-consistent-hash", "x-random", "x-modulus-hash", "x-federation-upstream",
}

// localRandomType is treated as x-random, since every node stores every queue.
const localRandomType = "x-local-random"

// String returns the name of an exchange type.
func (k Kind) String() string {
	if k > 0 && int(k) < len(kindNames) {
		return kindNames[k]
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

// anyKey reports whether the kind ignores binding keys.
func (k Kind) anyKey() bool { return k == Fanout || k == Random || k == Modulus || k == Federation }

func parseKind(name string) (Kind, error) {
	if name == localRandomType {
		return Random, nil
	}
	for k := Direct; int(k) < len(kindNames); k++ {
		if kindNames[k] == name {
			return k, nil
		}
	}
	return 0, refuse(ErrUnknownType, "unknown exchange type '%s'", name)
}

// Exchange is the definition of an exchange. It is immutable.
type Exchange struct {
	ID           ID
	Tenant, Name string // tenant "" is the default one
	// Type is the name of the type as it was declared.
	Type                          string
	Durable, AutoDelete, Internal bool
	// Home is the node incarnation that declared a non-durable exchange. The exchange is
	// deleted when that incarnation ends.
	Home Owner
	// Arguments are those of the declaration, byte for byte. Read only.
	Arguments Table

	// The remaining fields are derived from Type and Arguments.

	// Kind is the exchange's routing algorithm.
	Kind Kind
	// Delays means that the exchange is of type x-delayed-message.
	Delays bool
	// FIFO means that the exchange is an SNS FIFO topic.
	FIFO bool
	// Alternate receives unroutable messages, if HasAlternate is set.
	Alternate    string
	HasAlternate bool
	// Policy is the effective policy, or nil. Operator policies do not apply to
	// exchanges.
	Policy *Policy
	// hashHeader or hashProperty names the header or property that a Hash exchange hashes
	// instead of the routing key. Both are "" if it hashes the key.
	hashHeader, hashProperty string
	reach                    Reach // of kind Federation
}

// predeclared are the exchanges that every tenant has, in the order of their
// ids. (The default exchange has no number: it routes to the queue that the key
// names.)
var predeclared = [...]struct {
	name     string
	kind     Kind
	internal bool
}{
	{"amq.direct", Direct, false},
	{"amq.fanout", Fanout, false},
	{"amq.headers", Headers, false},
	{"amq.match", Headers, false},
	{"amq.rabbitmq.trace", Topic, true},
	{"amq.topic", Topic, false},
}

// predeclaredExchange returns a tenant's predeclared exchange number i, given the id of its
// first predeclared exchange.
func predeclaredExchange(tenant string, first ID, i int) *Exchange {
	p := &predeclared[i]
	return &Exchange{
		ID: first + ID(i), Tenant: tenant, Name: p.name, Type: p.kind.String(), Kind: p.kind,
		Durable: true, Internal: p.internal,
	}
}

// Reserved reports whether clients may not declare or delete an exchange or queue with this
// name: "" (the default exchange) and names that start with "amq.".
func Reserved(name string) bool { return name == "" || strings.HasPrefix(name, "amq.") }

// interpret validates type and arguments and sets the derived fields.
func (x *Exchange) interpret() error {
	if len(x.Arguments) > MaxTableLen {
		return fmt.Errorf("%w: the arguments are longer than %d bytes", ErrInvalidArgument, MaxTableLen)
	}
	if err := x.Arguments.Check(); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidArgument, err)
	}
	name := x.Type
	if name == delayedType {
		x.Delays = true
		name = x.Arguments.Text("x-delayed-type")
		if name == delayedType || name == "" {
			return refuse(ErrInvalidArgument, "Invalid argument, 'x-delayed-type' must be an existing exchange type")
		}
	}
	var err error
	if x.Kind, err = parseKind(name); err != nil {
		if x.Delays {
			return refuse(ErrInvalidArgument, "Invalid argument, 'x-delayed-type' must be an existing exchange type")
		}
		return err
	}
	if v, ok := x.Arguments.Lookup("alternate-exchange"); ok {
		x.Alternate, x.HasAlternate = v.Text()
		if !x.HasAlternate {
			return fmt.Errorf("%w: 'alternate-exchange' must be a text", ErrInvalidArgument)
		}
	}
	x.FIFO = x.Kind == Fanout && strings.EqualFold(x.Arguments.SNSAttribute(FIFOTopic), "true")
	if x.Kind == Federation {
		return x.interpretReach()
	}
	return x.interpretHash()
}

// hashProperties are the properties that can be hashed.
var hashProperties = [...]string{"correlation_id", "message_id", "timestamp"}

func (x *Exchange) interpretHash() error {
	if x.Kind != Hash {
		return nil
	}
	if v, ok := x.Arguments.Lookup("hash-header"); ok {
		x.hashHeader, ok = v.Text()
		if !ok {
			return fmt.Errorf("%w: 'hash-header' must be a text", ErrInvalidArgument)
		}
	}
	if v, ok := x.Arguments.Lookup("hash-property"); ok {
		x.hashProperty, _ = v.Text()
		switch {
		case x.hashHeader != "":
			return refuse(ErrInvalidArgument, "hash-header and hash-property are mutually exclusive")
		case !slices.Contains(hashProperties[:], x.hashProperty):
			return refuse(ErrInvalidArgument, "Unsupported property: %s", v.text())
		}
	}
	return nil
}

// Owner is the node incarnation (if Number is 0) or session whose end deletes an exchange or
// queue. The zero value means no owner.
type Owner struct {
	Node        record.NodeID
	Incarnation uint64
	Number      uint64
}
