package healthcollector

import (
	"context"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/record"
)

const (
	// maxHolderSearches bounds the workers that a round names.
	maxHolderSearches = 100
	// leaseWindow is the number of partitions that findLeases asks concurrently.
	leaseWindow = 256
	// maxSuspects bounds the messages in flight, and the waiting ones, whose failed deliveries are looked up.
	maxSuspects = 16
	// beyondAll is above every offset.
	beyondAll = 1 << 62
)

// leases has the fields of a health.Reader that only a queue's leader knows.
type leases struct {
	leased   []health.Offsets
	returned []health.Returned
}

// hasLeases reports whether a partition has messages in flight, or may have some between two deliveries.
func (p *part) hasLeases() bool {
	return p.account.Held > 0 && (p.stats.Unacked > 0 || p.stats.Redelivered > 0)
}

// findLeases asks the partitions that have leases. It omits those whose leader does not answer in time.
func (c *round) findLeases(ctx context.Context, all []consumed) map[*queues.Queue]leases {
	var busy []*part
	for i := range all {
		for j := range all[i].parts {
			if p := &all[i].parts[j]; p.hasLeases() {
				busy = append(busy, p)
			}
		}
	}
	type answer struct {
		queue  *queues.Queue
		leases leases
		err    error
	}
	ctx, cancel := c.broker.WithTimeout(ctx, ops.RefreshTimeout)
	defer cancel()
	found, answers := make(map[*queues.Queue]leases, len(busy)), make(chan answer, leaseWindow)
	for some := range slices.Chunk(busy, leaseWindow) {
		for _, p := range some {
			askLeases(p.queue, p.stats.Redelivered > 0, func(l leases, err error) { answers <- answer{p.queue, l, err} })
		}
		for range some {
			select {
			case a := <-answers:
				if a.err == nil {
					found[a.queue] = a.leases
				}
			case <-ctx.Done():
				return found
			}
		}
	}
	return found
}

// askLeases finds the messages that sessions hold. Only those are both waiting and in flight: the first list omits SQS
// leases, and the second one ready messages. In a queue that has redelivered, it also finds the returned messages.
func askLeases(q *queues.Queue, redelivered bool, done func(leases, error)) {
	q.Waiting(0, beyondAll, func(waiting []queues.Span, err error) {
		finish := func(leased []health.Offsets, err error) {
			if err != nil || !redelivered {
				done(leases{leased: leased}, err)
				return
			}
			askReturned(q, waiting, func(returned []health.Returned, err error) { done(leases{leased, returned}, err) })
		}
		if err != nil || len(waiting) == 0 {
			finish(nil, err)
			return
		}
		q.InFlight(waiting[0].First, beyondAll, func(inFlight []queues.Span, err error) { finish(intersect(waiting, inFlight), err) })
	})
}

// askReturned finds the messages with failed deliveries among the oldest that wait or are in flight, SQS leases included.
func askReturned(q *queues.Queue, waiting []queues.Span, done func([]health.Returned, error)) {
	bounds, _ := q.Partition().LastBounds()
	q.InFlight(bounds.Start, beyondAll, func(inFlight []queues.Span, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		offsets := append(suspects(inFlight), suspects(waiting)...)
		slices.Sort(offsets)
		offsets = slices.Compact(offsets)
		q.Attempts(offsets, func(failures []int32, err error) {
			var returned []health.Returned
			for i, n := range failures[:min(len(failures), len(offsets))] {
				if n > 0 {
					returned = append(returned, health.Returned{Offset: int64(offsets[i]), Failures: int64(n)})
				}
			}
			done(returned, err)
		})
	})
}

// suspects returns the first maxSuspects offsets of a list.
func suspects(spans []queues.Span) (first []record.Offset) {
	for _, s := range spans {
		for o := s.First; o <= s.Last && len(first) < maxSuspects; o++ {
			first = append(first, o)
		}
	}
	return first
}

// intersect returns the offsets that two sorted lists have in common.
func intersect(a, b []queues.Span) (both []health.Offsets) {
	for len(a) > 0 && len(b) > 0 {
		if first, last := max(a[0].First, b[0].First), min(a[0].Last, b[0].Last); first <= last {
			both = append(both, health.Offsets{First: int64(first), Last: int64(last)})
		}
		if a[0].Last < b[0].Last {
			a = a[1:]
		} else {
			b = b[1:]
		}
	}
	return both
}

// nameHolders adds the client to the findings of hung workers. It follows the judgement, because it asks a majority of
// the shard and all nodes, which a healthy queue should not cost.
func (c *round) nameHolders(ctx context.Context, found []health.Finding) {
	connections := sync.OnceValue(func() []rabbit.ConnectionInfo { return ops.AMQPConnections(ctx, c.node) })
	limited, cancel := c.broker.WithTimeout(ctx, ops.RefreshTimeout)
	defer cancel()
	left := maxHolderSearches
	for i := range found {
		f := &found[i]
		if f.Lease == nil || left == 0 {
			continue
		}
		left--
		id := c.holderOf(limited, f.Object, f.Lease)
		if id.Node == 0 {
			continue
		}
		client := ops.DescribeHolder(connections(), id, func(*rabbit.ConnectionInfo) bool { return true })
		f.Evidence = append(f.Evidence, health.Fact{Name: "client", Value: client, Connection: true})
		if name := ops.HolderName(connections(), id); name != "" {
			f.Evidence = append(f.Evidence, health.Fact{Name: "connection name", Value: name, Connection: true})
		}
	}
}

// holderOf returns the session that holds a message. It is zero if the leader does not answer, or the lease has ended.
func (c *round) holderOf(ctx context.Context, o health.Object, l *health.Lease) (none queues.SessionID) {
	t := c.broker.Metadata.TopicOf(o.Vhost, o.Name)
	if t == nil || int(l.Partition) >= len(t.Partitions) {
		return none
	}
	q := c.broker.QueueOf(t.Partitions[l.Partition])
	all, err := broker.AwaitValueContext(ctx, func(done func([]queues.Status, error)) {
		q.Statuses([]record.Offset{record.Offset(l.Offset)}, done)
	})
	if err != nil {
		return none
	}
	return all[0].Holder
}
