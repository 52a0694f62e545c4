package brokertest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

// coldNode has a bucket with small objects. The loads that no reader waits for run only in load.
type coldNode struct {
	*Node
	t      *testing.T
	bucket *buckettest.Memory
	loads  []func()
	// frozen leaves the calls of package tiers waiting among the loads.
	frozen bool
}

func startCold(t *testing.T) *coldNode {
	n := &coldNode{t: t, bucket: buckettest.NewMemory(nil)}
	n.Node = Start(t, Options{Broker: func(o *broker.Options) {
		o.Tiers.URL, o.Tiers.ObjectBytes = "memory", 1<<10
		o.Tiers.Open = func(string) (bucket.Bucket, error) { return n.bucket, nil }
		o.Tiers.Background = func(fn func()) {
			if n.frozen {
				n.loads = append(n.loads, fn)
				return
			}
			fn()
		}
		o.Cold.Background = func(fn func()) { n.loads = append(n.loads, fn) }
	}})
	n.Advance(5 * time.Second)
	return n
}

// load runs the node until no load is left.
func (n *coldNode) load() {
	for n.Settle(); len(n.loads) > 0; n.Settle() {
		next := n.loads[0]
		n.loads = n.loads[1:]
		next()
	}
}

// evict lets the node upload, and then evicts all that is tiered.
func (n *coldNode) evict(p *shard.Partition) {
	n.t.Helper()
	n.Advance(time.Minute)
	if len(p.Replica().Tiered()) < 2 {
		n.t.Fatalf("the partition has %d objects", len(p.Replica().Tiered()))
	}
	n.Store.SetLocalStart(p.Shard(), 1, p.ID(), p.Replica().TieredEnd())
}

// coldTopic returns a partition whose first records are evicted, and its values. The timestamp of
// each record is the returned time plus its offset.
func (n *coldNode) coldTopic() (p *shard.Partition, values []string, firstTime int64) {
	p, firstTime = n.Create("t", 1).Partitions[0], n.Clock.Now().UnixMilli()
	for i := range 30 {
		if i == 29 {
			n.evict(p)
		}
		values = append(values, fmt.Sprintf("%0500d", i))
		n.MustAppend(p, At(firstTime+int64(i), values[i]))
	}
	return p, values, firstTime
}

func TestTieredOffsetsSurviveAnOutage(t *testing.T) {
	n := startCold(t)
	p, values, firstTime := n.coldTopic()
	n.bucket.Fail(bucket.ErrUnavailable)
	_, errRead := ReadValues(p, 0)
	_, errTime := p.Replica().OffsetForTime(firstTime, p.Replica().HighWatermark())
	_, errID := p.Replica().FindID(record.EntryID{}, p.Replica().HighWatermark())
	for _, err := range []error{errRead, errTime, errID} {
		wantErr(t, "during the outage", err, broker.ErrBucket)
	}
	wantValues(t, n.Node, p, p.Replica().LocalStart(), values[p.Replica().LocalStart():]...)
	if at, err := n.QueueOf(p).AppendTime(3); err != nil || at < firstTime || at > firstTime+30 {
		t.Errorf("the append time of a tiered record is %d, and the first one's %d", at, firstTime)
	}
	n.bucket.Fail(nil)
	n.Advance(2 * time.Second)
	wantValues(t, n.Node, p, 0, values...)
	if found, err := p.Replica().OffsetForTime(firstTime+12, p.Replica().HighWatermark()); err != nil || found.Offset != 12 {
		t.Errorf("by time: %+v, %v", found, err)
	}
}

func TestLoadWakesWaiter(t *testing.T) {
	n := startCold(t)
	p, _, _ := n.coldTopic()
	res, woken, waits := shard.Result{NoWait: true}, 0, 0
	w := n.NewWaiter(func() { woken++ })
	err := p.Replica().Read(&res, 0, p.Replica().HighWatermark(), 1, true)
	for ; errors.Is(err, broker.ErrCold); err = p.Replica().Read(&res, 0, p.Replica().HighWatermark(), 1, true) {
		w.Wait([]shard.Interest{{Partition: p, Seen: p.Replica().HighWatermark(), Cold: err}}, 1, time.Hour)
		before := woken
		n.load()
		waits++
		if before != waits-1 || woken != waits {
			t.Fatalf("wait %d: woken %d times before the load, and %d after", waits, before, woken)
		}
	}
	if err != nil || waits == 0 || res.Next != 1 {
		t.Errorf("after %d waits: next offset %d, %v", waits, res.Next, err)
	}
}

func TestViewKeepsTrimmedTieredEntries(t *testing.T) {
	n := startCold(t)
	p, values, _ := n.coldTopic()
	v := p.Replica().View()
	defer v.Release()
	p.DeleteRecords(shard.NoClient, 20, func(record.Offset, error) {})
	n.Settle()
	_, err := ReadValues(p, 0)
	wantErr(t, "below the log start offset", err, broker.ErrOffsetOutOfRange)
	wantValues(t, n.Node, p, 20, values[20:]...)
	var got []string
	var ids []record.EntryID
	next, err := v.Entries(new(shard.Result), 0, 1<<20, func(id record.EntryID, r *record.Record) error {
		got, ids = append(got, string(r.Value)), append(ids, id)
		return nil
	})
	if err != nil || next != v.End || !slices.Equal(got, values) {
		t.Fatalf("the view has %d entries up to %d: %v", len(got), next, err)
	}
	if o, err := v.FindID(ids[3]); o != 3 || err != nil {
		t.Errorf("by id: %d, %v", o, err)
	}
}

func TestTieredGapsAreFound(t *testing.T) {
	n := startCold(t)
	p, x := n.Create("t", 1).Partitions[0], n.transactor("x")
	for i := range 10 {
		n.must(x.write(p, 0, strings.Repeat("x", 1000), "y"))
		ended := n.end(x, i%2 == 0)
		n.Settle()
		if ended.err != nil {
			t.Fatal(ended.err)
		}
		x.producer, x.epoch = ended.reply.Producer, ended.reply.Epoch
	}
	n.evict(p)
	if entries, err := p.Replica().CountEntries(); err != nil || entries.Len() != 10 {
		t.Errorf("%d entries, want the 10 committed ones: %v", entries.Len(), err)
	}
}

func coldMessages() (list []string) {
	for i := range 100 {
		list = append(list, fmt.Sprintf("%01000d", i))
	}
	return list
}

func TestQueueWaitsForTieredMessages(t *testing.T) {
	n := startCold(t)
	q := n.CreateQueue("q")
	mustPublish(t, n.Node, q, coldMessages()...)
	n.evict(q.Partition())
	n.bucket.Fail(bucket.ErrUnavailable)
	w := work(t, n.Node, q, nil)
	n.Advance(5 * time.Second)
	want(t, "during the outage", counts(q), "ready 100 unacked 0")
	n.bucket.Fail(nil)
	n.Advance(5 * time.Second)
	if !slices.Equal(w.got, coldMessages()) {
		t.Errorf("%d messages were delivered", len(w.got))
	}
}

func TestTieredMessagesAreDeadLetteredOffTheLoop(t *testing.T) {
	n := startCold(t)
	target, q := n.CreateQueue("dead"), n.CreateQueue("q", deadTo("dead"))
	mustPublish(t, n.Node, q, coldMessages()...)
	w := work(t, n.Node, q, nil)
	n.evict(q.Partition())
	w.settle(queues.Reject, 0, 20)
	n.Settle()
	if n.Cold().Status().Loads != 0 || target.Stats().Ready != 0 {
		t.Fatalf("before any load ran: %+v, target %s", n.Cold().Status(), counts(target))
	}
	n.bucket.Fail(bucket.ErrUnavailable)
	n.load()
	n.bucket.Fail(nil)
	n.Advance(3 * time.Second)
	n.load()
	if got := work(t, n.Node, target, nil).got; !slices.Equal(got, coldMessages()[:20]) {
		t.Errorf("%d dead letters arrived", len(got))
	}
}

func TestRedisGroupReadsTieredEntries(t *testing.T) {
	n := startCold(t)
	p, values, _ := n.coldTopic()
	if err := n.Ask(func(done func(error)) {
		n.RedisGroups.Propose(nil, p, nil, &redisstream.Create{In: redisstream.In{Partition: p.ID(), Group: "g"}}, func(_ any, err error) {
			done(err)
		})
	}); err != nil {
		t.Fatal(err)
	}
	var got []string
	deliver := func() error {
		return n.Ask(func(done func(error)) {
			n.RedisGroups.Group(p, []byte("g")).Deliver(nil, &redisgroups.Delivery{
				Consumer: "c", Most: 100, Done: func(_ redisstream.Taken, err error) { done(err) },
				Each: func(_ record.EntryID, r *record.Record) bool {
					got = append(got, string(r.Value))
					return true
				},
			})
		})
	}
	n.bucket.Fail(bucket.ErrUnavailable)
	wantErr(t, "during the outage", deliver(), broker.ErrBucket)
	n.bucket.Fail(nil)
	n.Advance(2 * time.Second)
	for range values {
		wantErr(t, "after the outage", deliver(), nil)
	}
	if !slices.Equal(got, values) {
		t.Errorf("%d entries were delivered", len(got))
	}
}
