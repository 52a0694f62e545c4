package sqs

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/record"
)

// Over returns an Engine backed by b.
func Over(b *broker.Broker) Engine { return &overBroker{b} }

type overBroker struct{ b *broker.Broker }

// queue is a Queue of the broker.
type queue struct {
	e *overBroker
	q *queues.Queue
}

func (e *overBroker) Cluster() [16]byte { return e.b.ClusterID() }

func (e *overBroker) Queue(tenant, name string) Queue {
	if q := e.b.Queue(tenant, name); usable(q) {
		return &queue{e, q}
	}
	return nil
}

func (e *overBroker) Partitions(tenant, name string) int {
	if t := e.b.Metadata.TopicOf(tenant, name); t != nil {
		return len(t.Partitions)
	}
	return 0
}

// usable reports whether SQS can use a queue, which may be nil.
func usable(q *queues.Queue) bool {
	if q == nil {
		return false
	}
	d := q.Definition()
	return d == nil || d.UsableBySQS()
}

func (e *overBroker) Queues(tenant string) iter.Seq[Queue] {
	return func(yield func(Queue) bool) {
		for q := range e.b.ListQueues(tenant) {
			if usable(q) && !yield(&queue{e, q}) {
				return
			}
		}
	}
}

func (e *overBroker) Create(client shard.Client, tenant, name string, c *Config) (Queue, bool, error) {
	if !e.b.Metadata.Tenant(tenant) {
		_, err := broker.AwaitValue(func(done func(bool, error)) { e.b.Metadata.CreateTenant(client, tenant, metadata.TenantInfo{}, done) })
		if err != nil {
			return nil, false, err
		}
	}
	type answer struct {
		q       *queues.Queue
		created bool
		err     error
	}
	spec, err := c.queueSpec(tenant, name)
	if err != nil {
		return nil, false, err
	}
	done := make(chan answer, 1)
	e.b.DeclareQueue(client, spec, func(q *queues.Queue, created bool, err error) {
		done <- answer{q, created, err}
	})
	a := <-done
	if t := e.b.Metadata.TopicOf(tenant, name); t != nil && (t.Definition == nil || t.Definition.IsStream()) {
		return nil, false, nameOfLog(name)
	}
	if a.err != nil {
		return nil, false, a.err
	}
	return &queue{e, a.q}, a.created, nil
}

// ask updates the queue settings s for the attributes in which c differs from the previous
// Config, which is the last parameter. Settings that another protocol has set are preserved.
func (c *Config) ask(s *queues.QueueSettings, was *Config) {
	if c.Created != was.Created { // the queue is being created
		s.Grouped, s.Fair, s.InFlightLimit = c.FIFO(), !c.FIFO(), maxInFlight
		s.DeliveryLimit = -1
		s.Age = c.Number(retentionPeriod) * 1000
	}
	if c.Attributes[retentionPeriod] != was.Attributes[retentionPeriod] {
		s.Age = c.Number(retentionPeriod) * 1000
	}
	if c.Attributes[delaySeconds] != was.Attributes[delaySeconds] {
		s.Delay = c.Number(delaySeconds) * 1000
	}
	switch m := c.moving(); {
	case m != nil:
		s.Drain = queues.Drain{Below: m.Below, To: m.To, Rate: int32(m.Rate)}
	case was.moving() != nil: // messages in transit keep their target
		s.Drain.Below = 0
	}
	if c.Attributes[redrivePolicy] == was.Attributes[redrivePolicy] {
		return
	}
	s.DeadLetter, s.KeepKeys, s.DeadLetterExchange, s.DeadLetterKey, s.ReceiveLimit = false, false, "", "", 0
	if p := c.Redrive(); p != nil {
		_, name, _ := parseARN(p.Target) // it was checked when it was set
		s.DeadLetter, s.DeadLetterKey, s.ReceiveLimit = true, name, int32(p.MaxReceives)
	}
}

func (q *queue) Name() string { return q.q.Name() }
func (q *queue) Tenant() string {
	return aws.TenantOf(aws.AccountOf(q.q.Tenant()))
}
func (q *queue) ID() record.PartitionID { return q.q.ID() }

func (q *queue) IsTopic() bool { return q.q.Definition() == nil }

func (q *queue) Config() *Config {
	c, _ := q.q.Topic().ReadProtocolAttributes(shard.SQSAttributes, readConfig).(*Config)
	return c
}

// readConfig returns the *Config in a topic's protocol attributes. Unreadable attributes are
// from a newer version, and are treated as if another protocol had created the queue.
func readConfig(t *shard.Topic) any {
	c, err := DecodeConfig(t.ProtocolAttributes)
	if err != nil {
		c = new(Config)
	}
	if c.Created == 0 {
		c.Created, c.Modified = t.Created/1000, t.Created/1000
	}
	return c
}

func (q *queue) Change(client shard.Client, fn func(*Config) error) error {
	for {
		t := q.q.Topic()
		was := t.ReadProtocolAttributes(shard.SQSAttributes, readConfig).(*Config)
		change := &metadata.QueueChange{Was: t.ProtocolAttributes}
		c := was.Clone()
		if err := fn(c); err != nil {
			return err
		}
		var err error
		if change.ProtocolAttributes, err = c.Encode(); err != nil {
			return err
		}
		switch {
		case q.q.Definition() != nil:
			s := q.q.OwnSettings()
			c.ask(&s, was)
			change.Settings = &s
		case c.moving() != nil:
			return broker.ErrNotQueue
		}
		if err := broker.Await(func(done func(error)) { q.e.b.AlterQueue(client, q.q, change, done) }); !errors.Is(err, broker.ErrChanged) {
			return err
		}
	}
}

func (q *queue) Delete(client shard.Client) error {
	_, err := broker.AwaitValue(func(done func(int64, error)) { q.e.b.DeleteQueue(client, q.q, false, false, done) })
	return err
}

func (q *queue) Purge(by *aws.Call) error {
	if err := by.AdmitChange(q.q.Partition().Shard()); err != nil {
		return err
	}
	return broker.Await(func(done func(error)) { q.e.b.EmptyQueue(by, q.q, done) })
}

func (q *queue) Counts() (Counts, error) {
	counted := make(chan struct{})
	q.q.Count(func() { close(counted) })
	<-counted
	if err := q.q.Partition().CheckAvailable(); err != nil {
		return Counts{}, err
	}
	s := q.q.Stats()
	return Counts{Visible: max(0, s.Ready), InFlight: max(0, s.Unacked), Delayed: max(0, s.Scheduled)}, nil
}

func (q *queue) MessageSize() int {
	s := q.q.Stats()
	if s.Ready <= 0 {
		return 0
	}
	return int(s.Bytes / (s.Ready + max(s.Unacked+s.Scheduled, 0)))
}

func (q *queue) Send(ctx context.Context, all []Outgoing) []Sent {
	q.e.b.AwaitAccepting(ctx)
	sent := make([]Sent, len(all))
	var left sync.WaitGroup
	for i := range all {
		m := &all[i]
		var b record.Builder
		b.Add(m.Record)
		batch, err := b.Batch()
		if err != nil {
			sent[i].Err = err
			continue
		}
		left.Add(1)
		q.e.b.Queues.PublishQuietly(&queues.Publish{
			Batch: batch, Targets: []*queues.Queue{q.q}, Client: m.Client, Schemas: shard.CurrentSchemas,
			Info: queues.BatchInfo{Delay: q.delay(m), Bytes: int64(len(m.Record.Value))}, Conditions: shard.Conditions{DedupKey: m.DedupKey},
			Done: func(p *queues.Publish) {
				sent[i] = Sent{p.Base, p.Err}
				left.Done()
			},
		})
	}
	q.e.b.Help() // run the broker's loop on this goroutine, which would only wait otherwise
	left.Wait()
	return sent
}

// delay returns a message's delay in ms, encoded as in queues.BatchInfo: -1 for no delay, 0 for
// the queue's default. For a topic used as a queue it returns the default delay itself, because
// the broker does not know it.
func (q *queue) delay(m *Outgoing) int64 {
	switch {
	case m.Delay == 0:
		return -1
	case m.Delay > 0:
		return m.Delay
	case q.q.Definition() == nil:
		return q.Config().Number(delaySeconds) * 1000
	}
	return 0
}

func (q *queue) Progress() Progress {
	// Without a replica the node knows only what the leader says, and silence does not end a move.
	unknown := q.q.Partition().Replica() == nil && broker.Await(q.q.Recount) != nil
	how := q.q.Draining()
	return Progress{Left: q.q.Stats().Letters, Running: how == queues.DrainRuns || unknown, Lost: how == queues.DrainStuck}
}

func (q *queue) End() (record.Offset, error) {
	log, err := q.q.Partition().Log()
	if err != nil {
		return 0, err
	}
	return log.HighWatermark(), nil
}

func (q *queue) Receive(ctx context.Context, spec *Receive) ([]queues.Delivery, error) {
	type answer struct {
		got []queues.Delivery
		err error
	}
	done := make(chan answer, 1)
	cancel := q.q.Receive(&queues.ReceiveSpec{
		Owner: spec.Attempt, Again: spec.Attempt != "", Max: spec.Max, For: spec.For, Wait: time.Duration(spec.Wait) * time.Millisecond,
		Done: func(got []queues.Delivery, err error) {
			if spec.Arrived != nil {
				bytes := 0
				for i := range got {
					bytes += got[i].Record.MaxSize()
				}
				spec.Arrived(bytes)
			}
			done <- answer{got, err}
		},
	})
	var a answer
	var denied error
	var g *guard.Guard
	if spec.Authorize != nil {
		g = guard.New(q.e.b.Metadata, spec.Authorize)
	}
	answered := false
	for {
		rights := q.e.b.Metadata.WatchAccess()
		denied = g.Check()
		if answered && denied == nil {
			return a.got, a.err
		}
		if denied != nil || ctx.Err() != nil {
			break
		}
		select {
		case a = <-done:
			answered = true
		case <-rights:
		case <-ctx.Done():
		}
	}
	if !answered {
		cancel()
		a = <-done
	}
	if len(a.got) > 0 { // release messages that arrived after the receive had ended
		leases := make([]queues.LeaseID, len(a.got))
		for i := range a.got {
			leases[i] = a.got[i].Lease
		}
		q.q.SettleTimedLease(queues.Release, true, leases, func([]error, error) {})
	}
	return nil, denied
}

func (q *queue) Accept(leases []queues.LeaseID, strict bool) []error {
	errs := make([]error, len(leases))
	var left sync.WaitGroup
	q.q.SettleTimedLease(queues.Accept, strict, leases, collect(errs, &left))
	left.Wait()
	return errs
}

// Extend submits all extensions before it waits, so that they can share a commit.
func (q *queue) Extend(client shard.Client, all []Extension) []error {
	errs := make([]error, len(all))
	var left sync.WaitGroup
	for i, x := range all {
		q.q.Extend(client, []queues.LeaseID{x.Lease}, x.For, maxVisibility*1000, collect(errs[i:i+1], &left))
	}
	left.Wait()
	return errs
}

// collect returns a callback that stores the outcome for each lease of a command in errs. The
// WaitGroup waits until that callback has run.
func collect(errs []error, left *sync.WaitGroup) func(each []error, err error) {
	left.Add(1)
	return func(each []error, err error) {
		if err != nil {
			each = slices.Repeat([]error{err}, len(errs))
		}
		copy(errs, each)
		left.Done()
	}
}

// queueSpec returns the declaration of a new queue with these attributes.
func (c *Config) queueSpec(tenant, name string) (*broker.QueueSpec, error) {
	attributes, err := c.Encode()
	return &broker.QueueSpec{Tenant: tenant, Name: name, Durable: true, Settings: c.initialSettings(), ProtocolAttributes: attributes}, err
}

func (c *Config) initialSettings() queues.QueueSettings {
	s := queues.DefaultQueueSettings()
	c.ask(&s, new(Config))
	return s
}

// InitialSettings returns the settings of a standard queue that was created without attributes.
func InitialSettings() queues.QueueSettings { return (&Config{Created: 1}).initialSettings() }
