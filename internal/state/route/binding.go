package route

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/filterpolicy"
	"github.com/polylog-mq/polylog/internal/record"
)

// Dest is the destination of a binding: a topic (queues are topics) or an exchange. The unused
// field is 0.
type Dest struct {
	Topic    record.TopicID
	Exchange ID
}

// Compare orders destinations: exchanges, then topics in the order of their creation.
func (d Dest) Compare(o Dest) int {
	return cmp.Or(cmp.Compare(d.Topic, o.Topic), cmp.Compare(d.Exchange, o.Exchange))
}

// Binding connects a source exchange to a destination. It is immutable.
type Binding struct {
	// Number is the binding's sequence number, never reused.
	Number uint64
	Source ID
	Dest   Dest
	Key    string
	// Arguments are those of the bind, byte for byte. Read only.
	Arguments Table

	// Queue is set instead of Dest if an SNS subscription goes by its queue's name: it is older than the queue, or
	// has outlived one. The broker resolves the name when it routes a message.
	Queue string
	// Author is the user who last made or changed an SNS subscription, or "" for an administrator or a client
	// without a login. HasAuthor is false if that was not recorded.
	Author    string
	HasAuthor bool

	// Filter and Wrapped are derived from the arguments of an SNS subscription. The queue receives
	// only the messages that match Filter, unless that is nil, and in SNS's envelope if Wrapped is
	// set.
	Filter  *filterpolicy.Policy
	Wrapped bool

	pattern pattern // for headers exchanges only
	weight  int     // for consistent-hash exchanges only
}

// Compare orders bindings by creation.
func (b *Binding) Compare(o *Binding) int { return cmp.Compare(b.Number, o.Number) }

func (b *Binding) key() bindingKey {
	return bindingKey{b.Source, b.Dest, b.Queue, b.Key, string(b.Arguments)}
}

// bindingKey is a binding's identity.
type bindingKey struct {
	source    ID
	dest      Dest
	queue     string
	key       string
	arguments string
}

// interpret validates and parses key and arguments for an exchange of kind k.
func (b *Binding) interpret(k Kind) error {
	if len(b.Key) > MaxKeyLen {
		return fmt.Errorf("%w: the routing key is longer than %d bytes", ErrInvalidArgument, MaxKeyLen)
	}
	if len(b.Arguments) > MaxTableLen {
		return fmt.Errorf("%w: the arguments are longer than %d bytes", ErrInvalidArgument, MaxTableLen)
	}
	if err := b.Arguments.Check(); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidArgument, err)
	}
	var err error
	switch k {
	case Headers:
		b.pattern, err = newPattern(b.Arguments)
	case Fanout:
		b.interpretSubscription()
	case Hash:
		b.weight, err = newWeight(b.Key)
	case Topic:
		if n := strings.Count(b.Key, "#"); n > MaxHashes {
			err = fmt.Errorf("%w: more than %d '#' in '%s'", ErrInvalidArgument, MaxHashes, b.Key)
		}
	default: // other kinds accept any key and arguments
	}
	return err
}

// newWeight parses the binding key of a consistent-hash exchange, which is the binding's
// weight.
func newWeight(key string) (int, error) {
	n, err := strconv.Atoi(key)
	switch {
	case key == "":
		return 0, refuse(ErrInvalidArgument, "The binding key must be an integer: <<>>")
	case err != nil:
		return 0, refuse(ErrInvalidArgument, "The binding key must be an integer: <<%q>>", key)
	case n < 1:
		return 0, refuse(ErrInvalidArgument, "The binding key must be greater than 0")
	case n > MaxWeight:
		return 0, refuse(ErrInvalidArgument, "The binding key must be %d at most", MaxWeight)
	}
	return n, nil
}

// pattern is the match condition of a binding to a headers exchange.
type pattern struct {
	any    bool // one field suffices
	fields []field
}

type field struct {
	name  []byte
	value Value
}

// newPattern parses a binding's arguments. x-match says whether all or any of the other fields
// must match, and whether fields whose names start with "x-" are included. The default is all,
// excluding those fields.
func newPattern(args Table) (pattern, error) {
	var p pattern
	withX := false
	if v, ok := args.Lookup("x-match"); ok {
		how, ok := v.Text()
		if !ok {
			return p, fmt.Errorf("%w: the value of x-match must be a text", ErrInvalidArgument)
		}
		switch how {
		case "all":
		case "any":
			p.any = true
		case "all-with-x":
			withX = true
		case "any-with-x":
			p.any, withX = true, true
		default:
			return p, refuse(ErrInvalidArgument, "Invalid x-match field value %q; expected all, any, all-with-x, or any-with-x", how)
		}
	}
	for name, v := range args.All() {
		if string(name) == "x-match" || !withX && bytes.HasPrefix(name, xPrefix) {
			continue
		}
		p.fields = append(p.fields, field{name, v})
	}
	return p, nil
}

var xPrefix = []byte("x-")

// matches compares headers as RabbitMQ does: by value, regardless of type. A void field matches
// any value.
func (p *pattern) matches(headers Table) bool {
	for i := range p.fields {
		f := &p.fields[i]
		v, ok := headers.lookup(f.name)
		ok = ok && (f.value.Type == TypeVoid || f.value.Equal(v))
		if ok == p.any {
			return p.any
		}
	}
	return !p.any
}
