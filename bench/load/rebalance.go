package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	hdr "github.com/HdrHistogram/hdrhistogram-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Rebalance fills a consumer group (KIP-848) until it has as many members as its topic has
// partitions. The last members join one at a time, while every partition gets a record a
// second and is read whenever it has an owner. Members send heartbeats as the server tells
// them, and acknowledge a new assignment at once.
type Rebalance struct {
	Addr, Topic string // the topic must hold no records; its name is also the group id
	Partitions  int
	Joins       int // number of measured joins
}

// rebalancing is the state of a Rebalance in progress.
type rebalancing struct {
	Rebalance
	ctx     context.Context
	cancel  context.CancelCauseFunc
	workers sync.WaitGroup

	mu       sync.Mutex
	owners   map[int32]int // member by partition
	reading  map[int]bool  // members that have a partition
	moved    int           // partitions that were revoked
	requests int64
	delivery *hdr.Histogram
}

// Run returns two results: the time from a member's first request to its assignment, and the
// end-to-end latency of the records sent during the joins. It fails if a partition has two
// owners, or if a join moves more than one partition.
func (r Rebalance) Run(ctx context.Context, onCount, onEnd func()) (joins, records Result, err error) {
	ctx, stop := context.WithTimeout(ctx, 2*time.Minute+time.Duration(r.Joins)*20*time.Second)
	defer stop()
	g := &rebalancing{Rebalance: r, owners: map[int32]int{}, reading: map[int]bool{}, delivery: NewHistogram()}
	g.ctx, g.cancel = context.WithCancelCause(ctx)
	defer g.workers.Wait()
	defer g.cancel(nil)
	founders := r.Partitions - r.Joins
	for id := range founders {
		g.start(func(c *conn) error { return g.member(c, id, true) })
		g.sleep(2 * time.Millisecond)
	}
	g.await(founders)
	g.startRecords()
	g.sleep(5 * time.Second) // readers warm up, and heartbeats spread out

	g.mu.Lock()
	g.moved, g.requests, g.delivery = 0, 0, NewHistogram()
	g.mu.Unlock()
	onCount()
	began, took := time.Now(), NewHistogram()
	for id := founders; id < r.Partitions; id++ {
		asked := time.Now()
		g.start(func(c *conn) error { return g.member(c, id, false) })
		g.await(id + 1)
		Record(took, time.Since(asked))
	}
	onEnd()
	g.mu.Lock()
	defer g.mu.Unlock()
	err = context.Cause(g.ctx)
	if err == nil && g.moved != r.Joins {
		err = fmt.Errorf("%d joins have moved %d partitions", r.Joins, g.moved)
	}
	records = Result{Records: g.delivery.TotalCount(), Seconds: time.Since(began).Seconds(), Latency: Summarize(g.delivery)}
	return Result{Requests: g.requests, Seconds: records.Seconds, Latency: Summarize(took)}, records, err
}

// start runs work on its own goroutine and connection. The run ends when any such function
// returns.
func (g *rebalancing) start(work func(*conn) error) {
	g.workers.Go(func() {
		c, err := dial(g.Addr)
		if err == nil {
			context.AfterFunc(g.ctx, func() { _ = c.Close() })
			err = work(c)
		}
		g.cancel(err)
	})
}

// sleep waits for d or the end of the run, and reports whether the run continues.
func (g *rebalancing) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-g.ctx.Done():
	}
	return g.ctx.Err() == nil
}

func (g *rebalancing) until(holds func() bool) {
	for {
		g.mu.Lock()
		ok := holds()
		g.mu.Unlock()
		if ok || !g.sleep(2*time.Millisecond) {
			return
		}
	}
}

// await waits until all partitions are assigned to the given number of members.
func (g *rebalancing) await(members int) {
	g.until(func() bool { return len(g.reading) == members && len(g.owners) == g.Partitions })
}

// member runs one group member. The initial members (founders) stagger their heartbeats, like
// processes that started at different times. The stagger is the same for every server under
// test.
func (g *rebalancing) member(c *conn, id int, founder bool) error {
	// Kafka creates its offsets topic on the first FindCoordinator request.
	if err := c.ask(&kmsg.FindCoordinatorRequest{CoordinatorKey: g.Topic}, 2, new(kmsg.FindCoordinatorResponse)); err != nil {
		return err
	}
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Group: g.Topic, MemberID: fmt.Sprint("member-", id), RebalanceTimeoutMillis: 300_000,
		SubscribedTopicNames: []string{g.Topic}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	phase := rand.New(rand.NewPCG(uint64(id), 0)).Int64N(int64(time.Hour))
	var owned []int32
	for wait := time.Duration(0); g.sleep(wait); {
		var resp kmsg.ConsumerGroupHeartbeatResponse
		if err := c.ask(req, 1, &resp); err != nil {
			return err
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); kerr.IsRetriable(err) {
			wait = time.Second
			continue
		} else if err != nil {
			return fmt.Errorf("heartbeat: %w", err)
		}
		req = &kmsg.ConsumerGroupHeartbeatRequest{
			Group:                  req.Group,
			MemberID:               req.MemberID,
			MemberEpoch:            resp.MemberEpoch,
			RebalanceTimeoutMillis: -1,
		}
		wait = time.Duration(max(resp.HeartbeatIntervalMillis, 1)) * time.Millisecond
		if founder {
			wait -= time.Duration(time.Now().UnixNano()+phase) % wait
		}
		before := owned
		if resp.Assignment != nil {
			owned, wait, req.Topics = nil, 0, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			for _, t := range resp.Assignment.Topics {
				owned, req.Topics = t.Partitions, append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic(t))
			}
		}
		if err := g.own(id, before, owned); err != nil {
			return err
		}
	}
	return nil
}

// own records a member's assignment after a heartbeat.
func (g *rebalancing) own(id int, before, after []int32) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.requests++
	delete(g.reading, id)
	for _, p := range before {
		delete(g.owners, p)
	}
	for _, p := range after {
		if other, taken := g.owners[p]; taken {
			return fmt.Errorf("members %d and %d both have partition %d", id, other, p)
		}
		g.owners[p], g.reading[id] = id, true
	}
	for _, p := range before {
		if _, kept := g.owners[p]; !kept {
			g.moved++
		}
	}
	return nil
}

// startRecords starts the producer and the readers.
func (g *rebalancing) startRecords() {
	first := time.Now().Add(2 * time.Second)
	due := func(p int32, offset int64) time.Time {
		return first.Add(time.Duration(offset)*time.Second + time.Duration(p)*time.Second/time.Duration(g.Partitions))
	}
	for p := range int32(g.Partitions) {
		g.start(func(c *conn) error { return g.read(c, p, due) })
		g.sleep(time.Millisecond)
	}
	g.workers.Go(func() {
		cl, err := kgo.NewClient(kgo.SeedBrokers(g.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
		if err != nil {
			g.cancel(err)
			return
		}
		defer cl.Close()
		for n := 0; g.sleep(time.Until(due(int32(n%g.Partitions), int64(n/g.Partitions)))); n++ {
			cl.Produce(g.ctx, &kgo.Record{
				Topic:     g.Topic,
				Partition: int32(n % g.Partitions),
				Value:     make([]byte, 100),
			}, func(_ *kgo.Record, err error) {
				if err != nil {
					g.cancel(err)
				}
			})
		}
	})
}

// read consumes one partition. A record counts as read only while the partition is assigned to
// a member.
func (g *rebalancing) read(c *conn, p int32, due func(int32, int64) time.Time) error {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes = 5000, 1
	req.Topics = []kmsg.FetchRequestTopic{{
		Topic:      g.Topic,
		Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()},
	}}
	at := &req.Topics[0].Partitions[0]
	at.Partition, at.PartitionMaxBytes = p, 1<<20
	for {
		var resp kmsg.FetchResponse
		if err := c.ask(req, fetchVersion, &resp); err != nil {
			return err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
			return errors.New("a fetch was refused")
		}
		g.until(func() bool { _, owned := g.owners[p]; return owned })
		g.mu.Lock()
		for g.requests++; at.FetchOffset < resp.Topics[0].Partitions[0].HighWatermark; at.FetchOffset++ {
			Record(g.delivery, time.Since(due(p, at.FetchOffset)))
		}
		g.mu.Unlock()
	}
}
