// Package sharework is a workload for tests that kill servers. A share group of franz-go
// clients accepts, releases, rejects and renews records, and its members crash at random. The
// package keeps a history of the responses that the clients received.
package sharework

import (
	"context"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	topic, letters, group = "work", "dlq.work", "workers"
	partitions, workers   = 3, 4
	deliveryLimit         = 4
	// backlog is how far the producer may be ahead of the deliveries.
	backlog = 2000
	// patience is how long a test waits for progress.
	patience = 2 * time.Minute
)

// Load is a producer and the workers of one share group.
type Load struct {
	t      *testing.T
	seeds  []string
	admin  *kgo.Client
	ending atomic.Bool
	stop   context.CancelFunc
	all    sync.WaitGroup
	// written is closed when the producer has ended.
	written chan struct{}
	// logs are those of the admin client and of each worker.
	logs [1 + workers]clientLog
	history
}

// Start makes the topics and begins to work. The test's end stops it.
func Start(t *testing.T, seeds ...string) *Load {
	ctx, stop := context.WithCancel(t.Context())
	l := &Load{t: t, seeds: seeds, stop: stop, written: make(chan struct{}), history: history{t: t, records: map[place]*fate{}}}
	l.admin = l.client(kgo.WithLogger(&l.logs[0]), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.UnknownTopicRetries(-1))
	t.Cleanup(func() { l.admin.Close(); l.all.Wait() })
	l.define(ctx)
	l.all.Go(func() { l.produce(ctx) })
	for i := range workers {
		l.all.Go(func() {
			for ctx.Err() == nil {
				l.work(ctx, &l.logs[1+i])
			}
		})
	}
	return l
}

func (l *Load) client(opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(l.seeds...), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }), kgo.FetchMaxWait(50*time.Millisecond))...)
	if err != nil {
		panic(err) // the options are constant
	}
	return c
}

func (l *Load) define(ctx context.Context) {
	create := &kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: topic, NumPartitions: partitions, ReplicationFactor: -1},
		{Topic: letters, NumPartitions: 1, ReplicationFactor: -1, Configs: []kmsg.CreateTopicsRequestTopicConfig{
			{Name: "errors.deadletterqueue.group.enable", Value: new("true")},
		}},
	}}
	if r, err := create.RequestWith(ctx, l.admin); err != nil || r.Topics[0].ErrorCode != 0 || r.Topics[1].ErrorCode != 0 {
		l.t.Fatalf("creating topics: %+v, %v", r, err)
	}
	alter := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")},
			{Name: "share.delivery.count.limit", Value: new(strconv.Itoa(deliveryLimit))},
			{Name: "share.record.lock.duration.ms", Value: new("1000")},
			{Name: "share.heartbeat.interval.ms", Value: new("100")},
			{Name: "share.session.timeout.ms", Value: new("1500")},
			{Name: "errors.deadletterqueue.topic.name", Value: new(letters)},
			{Name: "errors.deadletterqueue.copy.record.enable", Value: new("true")},
		},
	}}}
	if r, err := alter.RequestWith(ctx, l.admin); err != nil || r.Resources[0].ErrorCode != 0 {
		l.t.Fatalf("configuring the group: %+v, %v", r, err)
	}
}

func (l *Load) produce(ctx context.Context) {
	defer close(l.written)
	tick := time.Tick(10 * time.Millisecond)
	for n := 0; !l.ending.Load() && ctx.Err() == nil; <-tick {
		var batch []*kgo.Record
		for ; len(batch) < 30 && int64(n) < l.deliveries.Load()+backlog; n++ {
			batch = append(batch, &kgo.Record{Topic: topic, Value: []byte(strconv.Itoa(n))})
		}
		for _, r := range l.admin.ProduceSync(ctx, batch...) {
			if r.Err == nil {
				l.produced(r.Record)
			} else if ctx.Err() == nil { // a failed record would count as backlog forever
				l.t.Errorf("producing: %v", r.Err)
				return
			}
		}
	}
}

// worker is one incarnation of a group member.
type worker struct {
	*kgo.Client
	mu sync.Mutex
	// answers records, for each partition with acknowledgement results, whether all of them
	// succeeded.
	answers map[int32]bool
}

func (w *worker) answered(_ *kgo.Client, results kgo.ShareAckResults) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range results {
		good, heard := w.answers[r.Partition]
		w.answers[r.Partition] = r.Err == nil && (good || !heard)
	}
}

// flush sends the acknowledgements and returns the partitions that have confirmed them.
func (w *worker) flush(ctx context.Context) map[int32]bool {
	if w.FlushAcks(ctx) != nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	answers := w.answers
	w.answers = map[int32]bool{}
	return answers
}

// work joins the group and processes records until it simulates a crash: its connections are
// cut while it holds records, and it does not leave the group.
func (l *Load) work(ctx context.Context, log *clientLog) {
	ctx, vanish := context.WithCancel(ctx)
	w := &worker{answers: map[int32]bool{}}
	w.Client = l.client(kgo.WithContext(ctx), kgo.ShareGroup(group),
		kgo.ConsumeTopics(topic), kgo.ShareMaxRecords(100), kgo.ShareAckCallback(w.answered),
		kgo.WithLogger(log), kgo.Dialer(func(_ context.Context, network, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, network, address)
			if err == nil {
				context.AfterFunc(ctx, func() { c.Close() })
			}
			return c, err
		}))
	defer w.Close()
	defer vanish()
	for ctx.Err() == nil {
		records := w.PollFetches(ctx).Records()
		for _, r := range records {
			l.delivered(r)
		}
		switch n := rand.IntN(40); {
		case l.ending.Load():
		case n == 0:
			l.vanished.Add(1)
			return
		case n < 5 && len(records) > 0:
			w.MarkAcks(kgo.AckRenew, records...)
			if w.flush(ctx)[records[0].Partition] {
				l.renewals.Add(1)
			}
		}
		l.decide(ctx, w, records)
	}
}

func (l *Load) decide(ctx context.Context, w *worker, records []*kgo.Record) {
	verdicts := make([]kgo.AckStatus, len(records))
	for i, r := range records {
		switch n := rand.IntN(50); {
		case n == 0:
			verdicts[i] = kgo.AckReject
		case n < 4 && !l.ending.Load() || r.Offset%200 == 0: // every 200th record fails on every delivery
			verdicts[i] = kgo.AckRelease
		default:
			verdicts[i] = kgo.AckAccept
		}
		l.asked(r, verdicts[i])
		r.Ack(verdicts[i])
	}
	good := w.flush(ctx)
	for i, r := range records {
		if good[r.Partition] && verdicts[i] != kgo.AckRelease {
			l.confirmed(r, verdicts[i])
		}
	}
}

func (l *Load) await(what string, ok func() bool) {
	l.t.Helper()
	tick, deadline := time.Tick(5*time.Millisecond), time.Now().Add(patience)
	for !ok() {
		if (<-tick).After(deadline) || l.t.Failed() {
			l.t.Fatalf("giving up on %s\n%s", what, l.explain())
		}
	}
}

// Progress waits until n more acceptances and rejections are confirmed.
func (l *Load) Progress(n int) {
	l.t.Helper()
	want := l.finals.Load() + int64(n)
	l.await("more acknowledgements", func() bool { return l.finals.Load() >= want })
}

// End lets the group finish the topic, and judges every record.
func (l *Load) End() {
	l.t.Helper()
	l.ending.Store(true)
	<-l.written
	l.await("a lag of 0", l.drained)
	l.stop()
	l.all.Wait()
	l.readLetters()
	l.judge()
}

func (l *Load) drained() bool {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	r, err := req.RequestWith(l.t.Context(), l.admin)
	if err != nil || len(r.Groups) == 0 || len(r.Groups[0].Topics) == 0 {
		return false
	}
	done := 0
	for _, p := range r.Groups[0].Topics[0].Partitions {
		if p.Lag == 0 {
			done++
		}
	}
	return done == partitions
}

// readLetters reads the dead-letter topic up to a record that it appends itself.
func (l *Load) readLetters() {
	ctx, cancel := context.WithTimeout(l.t.Context(), patience)
	defer cancel()
	c := l.client(kgo.ConsumeTopics(letters))
	defer c.Close()
	c.Produce(ctx, &kgo.Record{Topic: letters}, nil)
	for ctx.Err() == nil {
		for _, r := range c.PollFetches(ctx).Records() {
			if len(r.Headers) == 0 {
				return
			}
			l.letter(r)
		}
	}
	l.t.Fatal("the dead letters cannot be read")
}
