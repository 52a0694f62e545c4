package sqs

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/record"
)

// memoryEngine is an in-memory Engine, sufficient for testing the handlers.
type memoryEngine struct {
	mu     sync.Mutex
	queues map[string]*memoryQueue // by tenant and name
	next   record.PartitionID
	now    func() time.Time

	messageSize int // what all queues report
}

func newMemoryEngine() *memoryEngine {
	return &memoryEngine{queues: map[string]*memoryQueue{}, now: time.Now}
}

func (e *memoryEngine) Cluster() [16]byte { return [16]byte{1, 2, 3} }

func (e *memoryEngine) Queue(tenant, name string) Queue {
	e.mu.Lock()
	defer e.mu.Unlock()
	if q := e.queues[tenant+"/"+name]; q != nil {
		return q
	}
	return nil
}

func (e *memoryEngine) Partitions(tenant, name string) int {
	if e.Queue(tenant, name) == nil {
		return 0
	}
	return 1
}

func (e *memoryEngine) Queues(tenant string) iter.Seq[Queue] {
	e.mu.Lock()
	defer e.mu.Unlock()
	var all []Queue
	for _, k := range slices.Sorted(maps.Keys(e.queues)) {
		if q := e.queues[k]; q.tenant == tenant {
			all = append(all, q)
		}
	}
	return slices.Values(all)
}

func (e *memoryEngine) Create(_ shard.Client, tenant, name string, c *Config) (Queue, bool, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if q := e.queues[tenant+"/"+name]; q != nil {
		return q, false, nil
	}
	e.next++
	q := &memoryQueue{
		e:       e,
		tenant:  tenant,
		name:    name,
		id:      e.next,
		config:  c,
		once:    map[[16]byte]record.Offset{},
		arrived: make(chan struct{}),
	}
	e.queues[tenant+"/"+name] = q
	return q, true, nil
}

type memoryQueue struct {
	e            *memoryEngine
	tenant, name string
	id           record.PartitionID

	mu       sync.Mutex
	config   *Config
	messages []*memoryMessage
	once     map[[16]byte]record.Offset
	arrived  chan struct{}
	leases   uint64
}

type memoryMessage struct {
	record   record.Record
	visible  time.Time // when it becomes visible
	lease    uint64
	attempts int32
	deleted  bool
}

func (q *memoryQueue) Name() string           { return q.name }
func (q *memoryQueue) Tenant() string         { return q.tenant }
func (q *memoryQueue) ID() record.PartitionID { return q.id }

func (q *memoryQueue) Config() *Config {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.config
}

func (q *memoryQueue) Change(_ shard.Client, fn func(*Config) error) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	c := q.config.Clone()
	if err := fn(c); err != nil {
		return err
	}
	notes, err := c.Encode()
	if err == nil {
		c, err = DecodeConfig(notes)
	}
	q.config = c
	return err
}

func (q *memoryQueue) Delete(_ shard.Client) error {
	q.e.mu.Lock()
	defer q.e.mu.Unlock()
	delete(q.e.queues, q.tenant+"/"+q.name)
	return nil
}

func (q *memoryQueue) Purge(*aws.Call) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, m := range q.messages {
		m.deleted = true
	}
	clear(q.once)
	return nil
}

func (q *memoryQueue) MessageSize() int { return q.e.messageSize }

func (q *memoryQueue) Counts() (c Counts, _ error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, m := range q.messages {
		switch {
		case m.deleted:
		case !m.visible.After(q.e.now()):
			c.Visible++
		case m.lease == 0:
			c.Delayed++
		default:
			c.InFlight++
		}
	}
	return c, nil
}

func (q *memoryQueue) Send(_ context.Context, all []Outgoing) []Sent {
	q.mu.Lock()
	defer q.mu.Unlock()
	sent := make([]Sent, len(all))
	for i, m := range all {
		if o, known := q.once[m.DedupKey]; known && m.DedupKey != [16]byte{} {
			sent[i].Offset = o
			continue
		}
		r := m.Record.Clone()
		r.Offset = record.Offset(len(q.messages))
		delay := m.Delay
		if delay < 0 {
			delay = q.config.Number(delaySeconds) * 1000
		}
		q.messages = append(q.messages, &memoryMessage{record: r, visible: q.e.now().Add(time.Duration(delay) * time.Millisecond)})
		q.once[m.DedupKey] = r.Offset
		sent[i].Offset = r.Offset
	}
	close(q.arrived)
	q.arrived = make(chan struct{})
	return sent
}

func (q *memoryQueue) Receive(ctx context.Context, spec *Receive) ([]queues.Delivery, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(spec.Wait)*time.Millisecond)
	defer cancel()
	for {
		got, arrived := q.take(spec)
		if len(got) > 0 {
			return got, nil
		}
		select {
		case <-arrived:
		case <-ctx.Done():
			return nil, nil
		}
	}
}

func (q *memoryQueue) take(spec *Receive) (got []queues.Delivery, arrived <-chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, m := range q.messages {
		if len(got) == spec.Max || m.deleted || m.visible.After(q.e.now()) {
			continue
		}
		q.leases++
		m.lease, m.visible = q.leases, q.e.now().Add(time.Duration(spec.For)*time.Millisecond)
		got = append(got, queues.Delivery{
			Lease: queues.LeaseID{Partition: q.id, Offset: m.record.Offset, Term: 1, Counter: m.lease}, Record: m.record, Attempts: m.attempts,
		})
		m.attempts++
	}
	return got, q.arrived
}

// of validates a lease and returns its message.
func (q *memoryQueue) of(id queues.LeaseID) (*memoryMessage, error) {
	m := q.messages[id.Offset]
	switch {
	case m.deleted:
		return m, broker.ErrSettled
	case m.lease != id.Counter:
		return m, broker.ErrLeaseLost
	case !m.visible.After(q.e.now()):
		return m, broker.ErrLeaseOver
	}
	return m, nil
}

func (q *memoryQueue) Accept(leases []queues.LeaseID, strict bool) []error {
	q.mu.Lock()
	defer q.mu.Unlock()
	each := make([]error, len(leases))
	for i, id := range leases {
		m, err := q.of(id)
		if errors.Is(err, broker.ErrLeaseOver) && !strict {
			err = nil
		}
		each[i] = err
		if err == nil {
			m.deleted = true
		}
	}
	return each
}

func (q *memoryQueue) Extend(_ shard.Client, all []Extension) (errs []error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, x := range all {
		m, err := q.of(x.Lease)
		if err == nil {
			m.visible = q.e.now().Add(time.Duration(x.For) * time.Millisecond)
		}
		errs = append(errs, err)
	}
	return errs
}

func (q *memoryQueue) IsTopic() bool { return false }

func (*memoryQueue) End() (record.Offset, error) { return 0, nil }

func (q *memoryQueue) Progress() Progress { return Progress{Running: true} }
