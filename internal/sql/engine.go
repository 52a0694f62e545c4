package sql

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/rpc"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// Options holds an engine's dependencies. All but Captures and Workers are required.
type Options struct {
	Broker *broker.Broker
	// Jobs runs the persistent queries.
	Jobs *job.Runtime
	// Tasks is the kind of those jobs, and has the node's copies of tables.
	Tasks *task.Kind
	Peers rpc.Carrier
	// Captures, if set, allows captured tables.
	Captures Captures
	// Write appends records to a topic, queue or stream, by the rules of the protocol that created it,
	// and returns when they are committed. If the log's settings refuse one record, it writes none.
	// It checks no rights.
	Write  func(ctx context.Context, b *broker.Broker, to *shard.Topic, records []record.Record) error
	Clock  clock.Clock
	Logger *slog.Logger
	// Budget is the memory budget that the buffers of clients' queries count against.
	Budget *budget.Budget
	// Memory is the setting sql.memory, which the persistent queries share.
	Memory *store.Memory
	// Workers bounds the clients' queries that compute at once. Default: half the cores, at least one.
	Workers int
}

// Engine executes SQL at one node. It has no goroutine or timer of its own, and is safe for
// concurrent use.
type Engine struct {
	opts   Options
	broker *broker.Broker
	// turns has an element for each client's query that computes now.
	turns chan struct{}
	// changing has an element while a statement changes definitions, so that the statements of one
	// node do not make each other stale.
	changing chan struct{}
	// checking has an element while a statement reads a whole topic: see sinkCheck.
	checking chan struct{}

	decoded decodedTenants
	clients clientQueries

	statements, failures, rowsSent atomic.Int64
}

// New returns an engine. It allocates almost nothing. A broker can have only one.
func New(o Options) *Engine {
	workers := cmp.Or(o.Workers, max(runtime.GOMAXPROCS(0)/2, 1))
	e := &Engine{
		opts:     o,
		broker:   o.Broker,
		turns:    make(chan struct{}, workers),
		changing: make(chan struct{}, 1),
		checking: make(chan struct{}, 1),
	}
	o.Broker.Metadata.GuardPartitions(e.checkPartitionChange)
	e.servePeers(o.Peers)
	return e
}

// Close ends the queries that clients wait for, with an error of the kind Unavailable.
func (e *Engine) Close() { e.clients.close() }

// Totals sums up SQL at one node.
type Totals struct {
	// Streams and Tables count the relations of all tenants.
	Streams, Tables int
	// Persistent counts the persistent queries of all tenants by state.
	Persistent map[State]int
	// Clients is the number of queries and PRINT statements that clients of this node wait for.
	Clients int
	// Statements counts the statements since the node started, and Failures those with an error.
	Statements, Failures int64
	// RowsSent counts the rows that clients' queries have returned since the node started.
	RowsSent int64
	// MemoryBytes is the part of sql.memory that is in use, and MemoryLimit is the setting.
	MemoryBytes, MemoryLimit int64
}

// Totals returns the node's totals. It does not block, and is cheap while SQL is unused.
func (e *Engine) Totals() Totals {
	t := Totals{
		Persistent: map[State]int{}, Clients: len(e.clients.list()),
		Statements: e.statements.Load(), Failures: e.failures.Load(), RowsSent: e.rowsSent.Load(),
		MemoryBytes: e.opts.Memory.Used(), MemoryLimit: e.opts.Memory.Limit(),
	}
	now := e.broker.Metadata.Jobs()
	for _, tenant := range now.Relations.Tenants() {
		for _, r := range now.Relations.All(tenant) {
			switch r.Kind {
			case relation.Stream:
				t.Streams++
			case relation.Table:
				t.Tables++
			case relation.Type:
			}
		}
	}
	for _, j := range now.Jobs.All() {
		if j.Kind == task.KindName {
			t.Persistent[stateOf(j)]++
		}
	}
	return t
}

// TenantQuery is a persistent query with its tenant, which is "" for the default tenant.
type TenantQuery struct {
	Tenant string
	*Query
}

// PersistentQueries returns the persistent queries of all tenants with their Status, for metrics
// and health. It checks no rights. A query whose status cannot be read before the context ends has none.
// MemoryBytes covers only this node.
func (e *Engine) PersistentQueries(ctx context.Context) (all []TenantQuery) {
	var stored []*storedQuery
	for _, tenant := range e.broker.Metadata.Jobs().Relations.Tenants() {
		stored = append(stored, e.definitions(tenant).queries...)
	}
	for i, q := range e.describeWithStatus(ctx, stored, func(*storedQuery) bool { return true }) {
		all = append(all, TenantQuery{stored[i].Tenant, q})
	}
	return all
}

// now returns the clock's time in ms since 1970.
func (e *Engine) now() int64 { return e.opts.Clock.Now().UnixMilli() }

// sleep waits for a duration of the engine's clock, or until the context ends.
func (e *Engine) sleep(ctx context.Context, d time.Duration) error {
	over := make(chan struct{})
	defer e.opts.Clock.AfterFunc(d, func() { close(over) }).Stop()
	select {
	case <-over:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// awaitAll starts an operation for each element, and returns the first error, or nil when all have succeeded.
func awaitAll[T any](ctx context.Context, list []T, start func(element T, done func(error))) error {
	results := make(chan error, len(list))
	for _, element := range list {
		start(element, func(err error) { results <- err })
	}
	for range list {
		select {
		case err := <-results:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// acquire adds an element to a channel that serves as a semaphore. Waiters are served in order.
func acquire(ctx context.Context, semaphore chan<- struct{}) error {
	select {
	case semaphore <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// randomSource feeds RANDOM and UUID from the runtime's generator.
type randomSource struct{}

func (randomSource) Uint64() uint64 { return rand.Uint64() }

// decodedTenants caches each tenant's latest definitions.
type decodedTenants struct {
	mu       sync.Mutex
	byTenant map[string]*definitions
}
