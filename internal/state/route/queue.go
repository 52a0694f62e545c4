package route

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// Queue is a queue's declaration, stored as attributes of its topic. It is immutable.
type Queue struct {
	Durable, AutoDelete bool
	// Exclusive says that only the owner, a session, may use it.
	Exclusive bool
	// Owner is the session or node incarnation whose end deletes the queue. It is zero for a
	// durable queue.
	Owner Owner
	// Arguments are those of the declaration, byte for byte. Read only.
	Arguments Table
	// Settings are the encoded lease set settings derived from the arguments, before
	// policies. They are empty for streams and undeclared queues.
	Settings []byte
}

// queueVersion begins the encoding of a Queue.
const queueVersion = 1

// AppendTo appends the encoding that DecodeQueue reads (docs/format/route.md).
func (q *Queue) AppendTo(dst []byte) []byte {
	dst = append(dst, queueVersion, flags(q.Durable, q.AutoDelete, q.Exclusive))
	dst = appendOwner(dst, q.Owner)
	dst = codec.AppendBytes(dst, q.Arguments)
	if len(q.Settings) > 0 {
		dst = codec.AppendBytes(dst, q.Settings)
	}
	return dst
}

// DecodeQueue is the inverse of AppendTo. Empty input, as for a queue that was never
// declared, means a durable queue without arguments. b is not retained.
func DecodeQueue(b []byte) (*Queue, error) {
	if len(b) == 0 {
		return &Queue{Durable: true}, nil
	}
	r := codec.NewReader(b)
	if v := r.Byte(); v != queueVersion {
		r.Fail("the attributes of a queue of version %d", v)
	}
	q := &Queue{}
	q.Durable, q.AutoDelete, q.Exclusive = readFlags(&r)
	q.Owner, q.Arguments = readOwner(&r), readTable(&r)
	if r.Len() > 0 {
		q.Settings = append([]byte(nil), r.Bytes(MaxTableLen)...)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding the attributes of a queue: %w", err)
	}
	return q, nil
}

// Type returns the queue's x-queue-type argument if it is set, and otherwise def, the tenant's
// default queue type ("" means classic). Non-durable, exclusive and auto-delete queues always
// default to classic.
func (q *Queue) Type(def string) string {
	switch t := q.Arguments.Text("x-queue-type"); {
	case t != "":
		return t
	case !q.Durable || q.Exclusive || q.AutoDelete || def != typeQuorum && def != typeStream:
		return typeClassic
	}
	return def
}

// ParseQueueType parses a tenant's default queue type as RabbitMQ's tools and definitions write
// it; "" and "undefined" mean none. Errors: ErrInvalidArgument.
func ParseQueueType(s string) (string, error) {
	switch s {
	case "", "undefined":
		return "", nil
	case typeClassic, "rabbit_classic_queue":
		return typeClassic, nil
	case typeQuorum, "rabbit_quorum_queue":
		return typeQuorum, nil
	case typeStream, "rabbit_stream_queue":
		return typeStream, nil
	}
	return "", refuse(ErrInvalidArgument, "unsupported queue type '%s'", s)
}

// QueueArguments returns the arguments that a queue is created with: its own, plus x-queue-type
// if the tenant has a default queue type (rabbit_amqqueue:augment_declare_args). It does not
// change q.
func (s *Snapshot) QueueArguments(tenant string, q *Queue) Table {
	t := s.tenant(tenant)
	if t == nil || t.queueType == "" {
		return q.Arguments
	}
	if _, said := q.Arguments.Lookup("x-queue-type"); said {
		return q.Arguments
	}
	return AppendText(slices.Clip(q.Arguments), "x-queue-type", q.Type(t.queueType))
}

// Check refuses arguments that are too long or malformed: ErrInvalidArgument.
func (q *Queue) Check() error {
	if len(q.Arguments) > MaxTableLen/2 {
		return fmt.Errorf("%w: the arguments are longer than %d bytes", ErrInvalidArgument, MaxTableLen/2)
	}
	if err := q.Arguments.Check(); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidArgument, err)
	}
	return nil
}

// MayUse returns ErrLocked, with RabbitMQ's message, if the queue is exclusive to
// another session.
func (q *Queue) MayUse(by Owner, tenant, name string) error {
	if !q.Exclusive || q.Owner == by {
		return nil
	}
	return locked(tenant, name)
}

// DeclaredBy is like MayUse, for a redeclaration. It also refuses a different exclusive flag,
// as RabbitMQ's rabbit_amqqueue:check_exclusive_access does in strict mode.
func (q *Queue) DeclaredBy(again *Queue, tenant, name string) error {
	if q.Exclusive != again.Exclusive || q.Exclusive && q.Owner != again.Owner {
		return locked(tenant, name)
	}
	return nil
}

func locked(tenant, name string) error {
	return refuse(ErrLocked, "cannot obtain exclusive access to locked queue '%s' in vhost '%s'. It could be originally declared on another connection or the exclusive property value does not match that of the original declaration.",
		name, TenantName(tenant))
}
