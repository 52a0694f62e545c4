package brokertest

import (
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

func startWithSmallCache(t *testing.T) *Node {
	n := Start(t, Options{Store: small})
	n.Store.SetCache(4 << 20)
	return n
}

// cachesBacklog writes two records a second apart, calling read after each, and then a backlog,
// calling keepUp after each record. It reports whether the cache has grown to hold the backlog.
func (n *Node) cachesBacklog(write func(value string), read, keepUp func()) bool {
	const records = 300
	for i := range 2 {
		n.Advance(time.Second)
		write(body(i))
		read()
	}
	for i := range records {
		write(body(i))
		keepUp()
		n.Store.KeepUnread()
	}
	return n.Store.Usage().Tail > records*1000
}

func TestCacheGrowsForAStalledQueueConsumer(t *testing.T) {
	n := startWithSmallCache(t)
	q := n.CreateQueue("q")
	work(t, n, q, func(s *queues.ConsumerSpec) { s.Credit = 2 })
	if !n.cachesBacklog(func(v string) { mustPublish(t, n, q, v) }, func() {}, func() {}) {
		t.Error("the backlog is not cached")
	}
}

// Monitoring reads a queue's oldest record to find its age.
func TestCacheDoesNotGrowForAQueueThatIsOnlyMonitored(t *testing.T) {
	n := startWithSmallCache(t)
	q := n.CreateQueue("q")
	monitor := func() {
		if _, err := q.AppendTime(0); err != nil {
			t.Fatal(err)
		}
	}
	n.cachesBacklog(func(v string) { mustPublish(t, n, q, v) }, monitor, monitor)
	if cached := n.Store.Usage().Tail; cached > 100<<10 {
		t.Errorf("the cache has grown to %d bytes", cached)
	}
}

func TestCacheGrowsForTheSlowerOfTwoRedisGroups(t *testing.T) {
	n := startWithSmallCache(t)
	p := n.Create("t", 1).Partitions[0]
	for _, name := range []string{"fast", "slow"} {
		n.redisCommand(p, &redisstream.Create{In: redisstream.In{Partition: p.ID(), Group: name}})
	}
	deliver := func(name string) {
		if err := n.Ask(func(done func(error)) {
			n.RedisGroups.Group(p, []byte(name)).Deliver(nil, &redisgroups.Delivery{
				Consumer: "c", Most: 1, Settled: true, Done: func(_ redisstream.Taken, err error) { done(err) },
				Each: func(record.EntryID, *record.Record) bool { return true },
			})
		}); err != nil {
			t.Fatal(err)
		}
	}
	write := func(v string) { n.MustAppend(p, Batch(v)) }
	if !n.cachesBacklog(write, func() { deliver("fast"); deliver("slow") }, func() { deliver("fast") }) {
		t.Error("the backlog is not cached")
	}
}

func TestCacheGrowsForAReaderAtAGateway(t *testing.T) {
	n := startWithSmallCache(t)
	p := createAtBoth(n, n.AddGateway(), "t")
	var next record.Offset
	read := func() {
		log, err := p.remote.Log()
		if err != nil {
			t.Fatal(err)
		}
		var res shard.Result
		defer res.Release()
		if _, err := log.Read(&res, next, next+1, 1); err != nil {
			t.Fatal(err)
		}
		next = res.Next
	}
	if !n.cachesBacklog(func(v string) { n.MustAppend(p.local, Batch(v)) }, read, func() {}) {
		t.Error("the backlog is not cached")
	}
}

func TestTheAgeOfALargeMessageNeedsNoRead(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q")
	mustPublish(t, n, q, "small")
	n.Advance(time.Second)
	mustPublish(t, n, q, strings.Repeat("x", 3<<20))
	read := func() uint64 { return n.Store.Stats().TailReads.Load() + n.Store.Stats().FileReads.Load() }
	before := read()
	got, err := q.AppendTime(1)
	if err != nil || read() != before {
		t.Errorf("%d bytes were read: %v", read()-before, err)
	}
	r := q.Browse(1)
	defer r.Close()
	if _, err := r.Fill(); err != nil || r.Take() == nil || r.Appended() != got {
		t.Errorf("the message was not appended at %d: %v", got, err)
	}
}
