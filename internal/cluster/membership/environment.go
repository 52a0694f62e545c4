package membership

import (
	"context"
	"net"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Environment is this package's access to time, goroutines and the network (ADR 51).
type Environment struct {
	clock.Scheduler
	// Level is the highest feature level that the program supports.
	Level uint32
	// Listen binds an address for other nodes.
	Listen func(ctx context.Context, network, address string) (net.Listener, error)
	// NewPeers creates the connections to the other members.
	NewPeers func(transport.Options) Peers
	// Apply sends a request to join to the node at an address.
	Apply func(ctx context.Context, a *transport.Applicant, address string) (*transport.Admission, error)
}

// Peers is the connections to the other members. *transport.Peers implements it, and documents
// the methods.
type Peers interface {
	replica.Transport
	broker.Links
	Become(transport.Self) error
	Know(addresses map[record.NodeID]string)
	Serve(net.Listener) error
	SilentFor(id record.NodeID, d time.Duration) bool
	Refuses(record.NodeID) bool
	Recovery() string
	WatchAbandoned(addresses []string)
	Outsiders() []transport.Outsider
	Close()
}

// System returns the environment of a real process.
func System(tasks clock.Scheduler) *Environment {
	return &Environment{
		Scheduler: tasks, Level: member.HighestLevel, Listen: new(net.ListenConfig).Listen,
		NewPeers: func(o transport.Options) Peers { return transport.New(o) },
		Apply: func(ctx context.Context, a *transport.Applicant, address string) (*transport.Admission, error) {
			return a.Join(ctx, address)
		},
	}
}

func (e *Environment) since(t time.Time) time.Duration { return e.Now().Sub(t) }

// sleep waits for the given time, and returns sooner if ctx is done or a signal arrives.
func (e *Environment) sleep(ctx context.Context, d time.Duration, signals ...<-chan struct{}) {
	ctx, cancel := e.WithTimeout(ctx, d)
	defer cancel()
	e.Wait(ctx, signals...)
}

// await is broker.AwaitContext for a task.
func (e *Environment) await(ctx context.Context, start func(done func(error))) error {
	f := newFuture[error]()
	start(f.set)
	e.Wait(ctx, f.done)
	if !f.arrived() {
		return ctx.Err()
	}
	return f.value
}

// future is a value that is set once, and for which a task can wait.
type future[T any] struct {
	done  chan struct{} // closed once value is set
	value T
}

func newFuture[T any]() *future[T] { return &future[T]{done: make(chan struct{})} }

func (f *future[T]) set(value T) {
	f.value = value
	close(f.done)
}

// arrived reports whether the value is set.
func (f *future[T]) arrived() bool {
	select {
	case <-f.done:
		return true
	default:
		return false
	}
}
