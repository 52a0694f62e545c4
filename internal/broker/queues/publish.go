package queues

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// BatchInfo describes published records, so that the broker need not parse them. It applies to
// all records of a batch.
type BatchInfo struct {
	// Priority is the priority, clamped to each queue's MaxPriority.
	Priority uint8
	// If Expires is set, the records expire after TTL ms.
	Expires bool
	TTL     int64
	// Delay is the delivery delay in ms: 0 for the queue's default, negative for none.
	Delay int64
	// Bytes is the total body size of the records, which counts toward a queue's size limit.
	Bytes int64
}

// logged returns the BatchInfo in its logged form.
func (f *BatchInfo) logged() shard.BatchInfo {
	l := shard.BatchInfo{TTL: -1, Delay: max(f.Delay, -1), Bytes: f.Bytes}
	if f.Expires {
		l.TTL = f.TTL
	}
	return l
}

// Publish is a request to append one batch to queues (or single-partition topics). The caller
// fills the fields from Batch to Done, and may reuse the struct after Done is called.
type Publish struct {
	// Batch is one record batch with a valid checksum. The broker references it until
	// Done and never modifies it. A large batch is spliced into the log.
	Batch []byte
	// Targets are the queues, without duplicates. A queue that is sealed or deleted before the batch
	// reaches it is skipped. If all are, the batch is unroutable, and Err is ErrUnknownQueue.
	Targets []*Queue
	Info    BatchInfo
	// Conditions are evaluated per queue. Their deduplication key applies to the batch as a
	// whole.
	Conditions shard.Conditions
	// Schemas says whether the publish may wait for the schema registry.
	Schemas shard.SchemaCheck
	// Client is the publisher's connection. It is nil if the batch should be written even after
	// the publisher has disconnected.
	Client shard.Client
	// Done is called once, on a shard's loop or in Publish, when every queue has
	// answered. It must not block.
	Done func(*Publish)

	// Err is nil when the batch is committed in every queue. Otherwise it is one queue's error,
	// and other queues may have the batch: ErrRejected (the queue is full), ErrNotLeader,
	// ErrUnknownFate, ErrBusy, ErrDiskFull, ErrStorage, ErrClosed, ErrTooLarge. ErrUnknownFate
	// takes precedence: the batch may then still be written, and its memory must not be
	// changed. If a target's settings refuse the batch (shard.Partition.CheckWrite), no queue
	// has it.
	Err error
	// Answer is the first target's result, if Err is nil and that queue still exists.
	shard.Answer

	publishState
}

// publishState is the internal state of a Publish.
type publishState struct {
	left atomic.Int32
	// missing counts the targets that were skipped.
	missing atomic.Int32
	mu      sync.Mutex        // guards Err while several shards answer
	one     shard.Publication // for the first target's shard
}

// Publish appends a batch to queues. It blocks only with shard.CurrentSchemas. Publishes from
// one goroutine keep their order in every queue. The bytes are stored once per shard.
func (x *Queues) Publish(p *Publish) { x.publish(p, false) }

// PublishQuietly is Publish without waking the shard loops. The caller must call Help
// after its last publish.
func (x *Queues) PublishQuietly(p *Publish) { x.publish(p, true) }

func (x *Queues) publish(p *Publish, quiet bool) {
	p.Err = nil
	p.missing.Store(0)
	p.left.Store(1) // released at the end of this function
	some, others, err := p.addTargets()
	if err == nil && some {
		p.submit(&p.one, quiet)
		if others != nil {
			for _, id := range shard.SortedKeys(others) {
				p.submit(others[id], quiet)
			}
		}
	}
	(*publisher)(p).Finish(err)
}

// Check returns the error with which a target's settings would refuse the batch. It blocks like Queues.Publish.
func (p *Publish) Check() error {
	_, _, err := p.addTargets()
	return err
}

// addTargets checks the batch against all targets before any of them gets it. It adds the
// targets in the first target's shard to p.one, and returns a publication for each other shard.
func (p *Publish) addTargets() (some bool, others map[record.ShardID]*shard.Publication, err error) {
	p.one.Reset(p.Batch, p.Schemas)
	var first *shardQueues
	for _, q := range p.Targets {
		if p.Info.Delay > 0 && q.Settings() == nil {
			(*publisher)(p).Fail(fmt.Errorf("%q is %w, and only a queue can delay a message: publish it without a delay",
				q.Name(), shard.ErrNotQueue))
			continue
		}
		a := &p.one
		first = cmp.Or(first, q.owner)
		if q.owner != first {
			if others == nil {
				others = map[record.ShardID]*shard.Publication{}
			}
			a = others[q.part.Shard()]
			if a == nil {
				a = new(shard.Publication)
				a.Reset(p.Batch, p.Schemas)
				others[q.part.Shard()] = a
			}
		}
		if err := a.Add(q.part, q.clampPriority(p.Info.Priority)); err != nil {
			return false, nil, err
		}
	}
	return first != nil, others, nil
}

// clampPriority limits a requested priority to the queue's maximum.
func (q *Queue) clampPriority(asked uint8) uint8 {
	if s := q.Settings(); s != nil {
		return min(asked, s.MaxPriority)
	}
	return 0
}

// submit hands the batch to one shard.
func (p *Publish) submit(a *shard.Publication, quiet bool) {
	p.left.Add(1)
	a.Conditions, a.Client = p.Conditions, p.Client
	if err := a.Publish((*publisher)(p), p.Info.logged(), quiet); err != nil {
		(*publisher)(p).Finish(err)
	}
}

// publisher adapts a Publish to shard.Publisher.
type publisher Publish

// Fail keeps the first error, except that ErrUnknown takes precedence.
func (p *publisher) Fail(err error) {
	if err == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Err == nil || errors.Is(err, replica.ErrUnknown) {
		p.Err = err
	}
}

// Missing counts a skipped target.
func (p *publisher) Missing() { p.missing.Add(1) }

// Finish records one shard's result, and calls Done after the last.
func (p *publisher) Finish(err error) {
	p.Fail(err)
	if p.left.Add(-1) == 0 {
		if n := int(p.missing.Load()); p.Err == nil && n > 0 && n == len(p.Targets) {
			p.Err = route.ErrUnknownQueue
		}
		p.Answer = p.one.Answer()
		p.Done((*Publish)(p))
	}
}

// BatchOf returns a batch of one record.
func BatchOf(r record.Record) ([]byte, error) {
	var b record.Builder
	b.Reset(record.Template(record.None))
	b.Add(r)
	return b.AppendTo(nil)
}

// CheckBatch returns why the settings of a target refuse a batch, as Publish.Err would, or nil. It blocks only with
// shard.CurrentSchemas, and retains nothing.
func CheckBatch(batch []byte, targets []*Queue, schemas shard.SchemaCheck) error {
	p := Publish{Batch: batch, Targets: targets, Schemas: schemas}
	_, _, err := p.addTargets()
	return err
}
