package kinesis

import (
	"log/slog"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Options configures the service.
type Options struct {
	Broker *broker.Broker
	Access aws.Authorizer
	// Clock expires iterators and subscriptions; default: the system clock.
	Clock clock.Clock
	// Ages receives the iterator age of every read; default: a tracker of the service's own.
	Ages *IteratorAges
	// Logger defaults to none.
	Logger *slog.Logger
}

// service carries out the operations.
type service struct {
	Options
	subscriptions subscriptions
	// puts and reads are pools of *put and *shard.Result.
	puts, reads sync.Pool
}

// New returns the service.
func New(opts Options) aws.Service {
	if opts.Clock == nil {
		opts.Clock = clock.System()
	}
	if opts.Ages == nil {
		opts.Ages = NewIteratorAges(opts.Clock)
	}
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.DiscardHandler)
	}
	s := &service{Options: opts}
	s.puts.New = func() any { return &put{filling: map[int32]*batch{}} }
	s.reads.New = func() any { return new(shard.Result) }
	s.subscriptions.current = map[subscriptionKey]*subscription{}
	return aws.Service{
		Name: "kinesis", Target: "Kinesis_20131202", Namespace: "com.amazonaws.kinesis", CBOR: true,
		Subset: subset, Operations: s.operations(),
	}
}

// now returns the time in ms since the Unix epoch.
func (s *service) now() int64 { return s.Clock.Now().UnixMilli() }

// request is a request that is being carried out.
type request struct {
	*aws.Call
	*service
	needs access.Action
	// byOperator marks a request of an Admin, which has no AWS caller to authorize.
	byOperator bool

	// The following fields are set by locate: the stream with its tenant and, if the request
	// names them, a consumer and a token.
	tenant   string
	stream   *stream
	consumer consumerID
	token    token

	guard  *guard.Guard  // nil before the first read
	giveUp time.Duration // retry deadline on the monotonic clock; 0 before the first retry
}

// allowed returns nil if the caller has the permission that the operation needs.
func (r *request) allowed(t access.Type, name string) error {
	if err := r.Authorize(r.Access, r.needs, access.Resource{Tenant: r.tenant, Type: t, Name: name, Naming: access.KinesisName}); err != nil {
		return aws.ErrAccessDenied.Say("%v", err)
	}
	return nil
}

// checkGuard returns the refusal of a reader that has lost its permission since its request arrived.
func (r *request) checkGuard() error {
	if r.guard == nil {
		r.guard = guard.New(r.Broker.Metadata, func() error { return r.allowed(access.Topic, r.stream.Name) })
	}
	return r.guard.Check()
}

// retry waits briefly for a stream change in progress, and refreshes the request's view of the
// stream. Once the request has waited too long, it returns the given error.
func (r *request) retry(cause error) error {
	now := r.Clock.Mono()
	if r.giveUp == 0 {
		r.giveUp = now + retryTimeout
	}
	if now > r.giveUp || r.Context.Err() != nil {
		return cause
	}
	changed, was := r.Broker.WatchRoutes(), r.stream
	if err := r.refresh(); err != nil || r.stream != was {
		return err
	}
	paused := make(chan struct{})
	timer := r.Clock.AfterFunc(retryPause, func() { close(paused) })
	defer timer.Stop()
	select {
	case <-changed:
	case <-paused:
	}
	return r.refresh()
}
