package ops

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/queues"
)

// SampleInterval is the time between two samples, like RabbitMQ's collect_statistics_interval.
const SampleInterval = 5 * time.Second

// Sampler reads the counts of all queues every SampleInterval, and derives their rates. The
// console's graphs, RabbitMQ's API and /v1/ all use its samples, so their rates agree. It is safe
// for concurrent use.
type Sampler struct {
	node Node

	mu          sync.Mutex
	latest      *Sample
	subscribers []func(*Sample)
}

// Sample holds the counts of all queues at one moment. It is immutable.
type Sample struct {
	At     time.Time
	Queues map[*queues.Queue]QueueSample
	// Silent has the shards whose queues appear with their last known counts.
	Silent Silent
}

// QueueSample is one queue in a Sample.
type QueueSample struct {
	Stats queues.QueueStats
	Rates QueueRates
}

// QueueRates are in messages per second, since the previous sample. They are zero in a queue's
// first sample.
type QueueRates struct{ Published, Settled, Redelivered float64 }

// NewSampler returns a Sampler that starts with its first subscriber.
func NewSampler(n Node) *Sampler { return &Sampler{node: n, latest: new(Sample)} }

// Subscribe has fn called with each sample, on one goroutine at a time, until the node stops.
func (s *Sampler) Subscribe(fn func(*Sample)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.subscribers = append(s.subscribers, fn)
	if len(s.subscribers) == 1 {
		time.AfterFunc(SampleInterval, s.tick)
	}
}

func (s *Sampler) tick() {
	switch s.node.State() {
	case Stopping, Failed:
		return
	case Serving:
		s.Take()
	case Starting:
	}
	time.AfterFunc(SampleInterval, s.tick)
}

// Take takes a sample now, passes it to the subscribers and returns it. The node must have a broker.
func (s *Sampler) Take() *Sample {
	b := s.node.Broker()
	var all []*queues.Queue
	for tenant := range b.Metadata.Tenants() {
		all = slices.AppendSeq(all, b.ListQueues(tenant))
	}
	ctx, cancel := context.WithTimeout(context.Background(), SampleInterval)
	defer cancel()
	silent := FindSilent(ctx, b)
	answering := slices.DeleteFunc(slices.Clone(all), func(q *queues.Queue) bool { return silent.Hides(q.Partition()) })
	_ = Recount(ctx, answering) // if a leader does not respond, this replica's counts are used
	s.mu.Lock()
	previous := s.latest
	s.mu.Unlock()
	sample := &Sample{At: time.Now(), Silent: silent, Queues: make(map[*queues.Queue]QueueSample, len(all))}
	seconds := max(sample.At.Sub(previous.At), time.Millisecond).Seconds()
	rate := func(now, before int64) float64 { return float64(max(now-before, 0)) / seconds }
	for _, q := range all {
		x := QueueSample{Stats: q.Stats()}
		if before, ok := previous.Queues[q]; ok {
			x.Rates = QueueRates{
				rate(x.Stats.Published, before.Stats.Published),
				rate(x.Stats.Settled, before.Stats.Settled),
				rate(x.Stats.Redelivered, before.Stats.Redelivered),
			}
		}
		sample.Queues[q] = x
	}
	s.mu.Lock()
	s.latest = sample
	subscribers := s.subscribers
	s.mu.Unlock()
	for _, fn := range subscribers {
		fn(sample)
	}
	return sample
}

// Rates returns a queue's rates in the latest sample.
func (s *Sampler) Rates(q *queues.Queue) QueueRates {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latest.Queues[q].Rates
}

// Silent returns the shards that were silent in the latest sample.
func (s *Sampler) Silent() Silent {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latest.Silent
}
