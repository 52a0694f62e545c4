package connect

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/secret"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// The errors of a Service, besides those of the broker.
var (
	// ErrUnknown means that a connector or a class does not exist.
	ErrUnknown = errors.New("not found")
	// ErrExists refuses to create a connector whose name is taken.
	ErrExists = errors.New("already exists")
	// ErrInvalid refuses a configuration, a name or offsets.
	ErrInvalid = errors.New("the request is invalid")
	// ErrChanged means that another request has changed the connector at the same time.
	ErrChanged = errors.New("the connector was changed meanwhile: try again")
)

// Options holds a service's dependencies and settings.
type Options struct {
	Broker    *broker.Broker
	Clock     clock.Clock
	Scheduler clock.Scheduler
	Logger    *slog.Logger
	// Budget may be nil.
	Budget *budget.Budget
	// Classes are the connectors. Transforms adds to the general ones.
	Classes    []*plugin.Class
	Transforms []*plugin.TransformClass
	Secrets    secret.Resolver
	// SQLTopics, if set, describes by name the topics of a tenant's streams and tables.
	SQLTopics func(now *metadata.JobsAndRelations, tenant string) map[string]plugin.SQLTopic

	// The remaining fields supply the plugin.Host. SpoolDir creates the folder when it is first needed.
	Dial            plugin.Dial
	Through         func(proxy *url.URL) plugin.Dial
	SpoolDir        func() (string, error)
	NodeCredentials bool
	Version         string
}

// Service is a node's connectors. Its methods work at any node and may be called concurrently. They check
// no permission of their caller. In them, the default tenant is "".
//
// Without connectors, a service has no goroutine, timer or file.
type Service struct {
	opts   Options
	broker *broker.Broker
	jobs   *job.Runtime
	// encoders has an element for each running call of plugin.SinkTask.Encode.
	encoders chan struct{}
	// running counts the connectors' goroutines.
	running sync.WaitGroup
	// lifetime ends the waits of goroutines that belong to no connector. Close calls end.
	lifetime context.Context //nolint:containedctx // it lives as long as the service
	end      context.CancelFunc

	mu sync.Mutex
	// objects holds the results of Task.Share, inspections the latest looks at outside systems, and plugins
	// the results of Instantiate, all by the job's revision.
	objects     map[uint64]*sharedObject
	inspections map[uint64]*inspection
	plugins     map[uint64]*cachedPlugin
	// receipts holds the counts of requests that this node has yet to store.
	receipts map[job.ID]receipts
	// expiry is the timer that forgets the next deleted connector, or nil.
	expiry clock.Timer
	closed bool
}

// New returns a service. Its Kind may be used at once, and all else after Start.
func New(o Options) *Service {
	lifetime, end := context.WithCancel(context.Background())
	return &Service{
		lifetime: lifetime, end: end,
		opts: o, encoders: newEncoders(o.Budget), broker: o.Broker, receipts: map[job.ID]receipts{},
		objects: map[uint64]*sharedObject{}, inspections: map[uint64]*inspection{}, plugins: map[uint64]*cachedPlugin{},
	}
}

// Start tells the service the runtime that has its Kind.
func (s *Service) Start(jobs *job.Runtime) {
	s.jobs = jobs
	s.expire()
}

// Close waits for a limited time until the connectors have ended. The runtime must be closed first.
func (s *Service) Close() {
	s.end()
	s.mu.Lock()
	s.closed = true
	if s.expiry != nil {
		s.expiry.Stop()
	}
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	go func() {
		s.running.Wait()
		cancel()
	}()
	<-ctx.Done()
}

// Classes returns the classes of connectors.
func (s *Service) Classes() []*plugin.Class { return s.opts.Classes }

func (s *Service) host(tenant, connector string) (*plugin.Host, error) {
	o := &s.opts
	spool, err := o.SpoolDir()
	if err != nil {
		return nil, fmt.Errorf("creating the folder for temporary files: %w", err)
	}
	return &plugin.Host{
		Dial: o.Dial, Through: o.Through, ReadFile: o.Secrets.ReadFile, SpoolDir: spool, NodeCredentials: o.NodeCredentials, Version: o.Version,
		Tenant: tenant, Logger: o.Logger.With("connector", connector),
	}, nil
}

// Connector is a connector's definition as of one revision. It is immutable.
type Connector struct {
	job  *job.Job
	spec *spec
}

// Tenant returns the connector's tenant.
func (c *Connector) Tenant() string { return c.job.Tenant }

// Name returns the connector's name.
func (c *Connector) Name() string { return c.job.Name }

// ID returns a number that differs between two connectors, also if they had the same name.
func (c *Connector) ID() job.ID { return c.job.ID }

// Revision returns a number that no other state of this or another connector has.
func (c *Connector) Revision() uint64 { return c.job.Revision }

// State returns the state that was asked for, or rest.Failed.
func (c *Connector) State() string {
	switch {
	case c.spec.Deleted != 0:
		return rest.Deleted
	case c.job.State == jobstate.Failed:
		return rest.Failed
	case c.job.State == jobstate.Running:
		return rest.Running
	case c.spec.Stopped:
		return rest.Stopped
	}
	return rest.Paused
}

// All returns the connectors of all tenants as this node knows them, by name. It includes the deleted
// connectors whose positions are kept, and never blocks.
func (s *Service) All() (all []*Connector) {
	for _, j := range s.broker.Metadata.Jobs().Jobs.All() {
		if j.Kind != KindName {
			continue
		}
		if sp, err := specOf(j); err == nil { // otherwise the job has failed, and a newer version shows it
			all = append(all, &Connector{j, sp})
		}
	}
	slices.SortStableFunc(all, func(a, b *Connector) int { return strings.Compare(a.Name(), b.Name()) })
	return all
}

// find returns a connector as this node knows it, also a deleted one, or nil.
func (s *Service) find(tenant, name string) (*Connector, error) {
	j := s.broker.Metadata.Jobs().Jobs.Named(tenant, KindName, name)
	if j == nil {
		return nil, nil
	}
	sp, err := specOf(j)
	if err != nil {
		return nil, err
	}
	return &Connector{j, sp}, nil
}

// Get returns a connector as this node knows it. It never blocks. Error: ErrUnknown.
func (s *Service) Get(tenant, name string) (*Connector, error) {
	c, err := s.find(tenant, name)
	if err == nil && (c == nil || c.spec.Deleted != 0) {
		return nil, unknown(name)
	}
	return c, err
}

func unknown(name string) error { return fmt.Errorf("connector %q %w", name, ErrUnknown) }

// Describe returns a connector's definition, with its secrets.
func (s *Service) Describe(c *Connector) rest.Connector {
	d := rest.Connector{Name: c.Name(), Config: c.spec.Config, Tasks: []rest.TaskID{}, Type: c.spec.typeName()}
	for _, task := range s.busyTasks(c) {
		d.Tasks = append(d.Tasks, rest.TaskID{Connector: c.Name(), Task: task})
	}
	return d
}

// busyTasks returns the tasks that users see: none of a stopped connector, and of a sink those with input.
func (s *Service) busyTasks(c *Connector) (tasks []int) {
	if c.spec.Stopped {
		return nil
	}
	inputs := s.inputsOf(c.Tenant(), c.spec)
	for i, t := range c.job.Tasks {
		if !c.spec.Sink || s.queueOfTask(c.job, c.spec, i) != nil ||
			slices.ContainsFunc(inputs, func(p inputPartition) bool { return p.isReadBy(t) }) {
			tasks = append(tasks, i)
		}
	}
	return tasks
}
