package brokertest

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/testkit/cputime"
)

// TestQueueCurves prints how a queue's cost depends on its backlog. It runs only if
// POLYLOG_CURVES is set to the largest backlog (such as 10000000), since it takes minutes and
// memory for the files.
//
//	POLYLOG_CURVES=1000000 go test ./internal/testkit/brokertest -run TestQueueCurves -v
//
// The node's clients and loops share one goroutine, on the real disk. The figures are CPU time
// from Publish and Consume to their answers; each burst of 250 records shares its commits.
func TestQueueCurves(t *testing.T) {
	largest, err := strconv.Atoi(os.Getenv("POLYLOG_CURVES"))
	if err != nil {
		t.Skip("POLYLOG_CURVES does not say how far")
	}
	t.Logf("%-34s %12s %14s %12s", "", "publish", "consume+ack", "memory")
	for _, backlog := range []int{0, largest / 10, largest} {
		c := newCurve(t, 1)
		c.fill(backlog, 0)
		c.measure(fmt.Sprintf("backlog %d", backlog))
	}
	c := newCurve(t, 1)
	c.fill(largest/10, 100)
	c.measure(fmt.Sprintf("of %d, 1 in 100 never acked", largest/10))
	for _, queues := range []int{1000, 10_000} {
		c := newCurve(t, queues)
		c.measure(fmt.Sprintf("%d queues", queues))
	}
	for _, scheduled := range []int{largest / 10, largest} {
		c := newCurve(t, 1)
		c.schedule(scheduled)
		c.measure(fmt.Sprintf("%d scheduled over a month", scheduled))
	}
}

// curve is a node with queues under measurement.
type curve struct {
	t      *testing.T
	n      *Node
	queues []*queues.Queue
	before uint64
}

func newCurve(t *testing.T, queues int) *curve {
	n := Start(t, Options{FS: vfs.Default, Store: func(o *store.Options) {
		o.Dir, o.WALFileSize, o.TailBytes = t.TempDir(), 64<<20, 8<<20
	}})
	c := &curve{t: t, n: n, before: memory()}
	for i := range queues {
		c.queues = append(c.queues, n.CreateQueue(fmt.Sprint("q", i)))
	}
	return c
}

// memory returns the bytes in use.
func memory() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// batchOf builds a batch of n records with a body of 12 bytes.
func batchOf(n int) []byte {
	var b record.Builder
	b.Reset(record.Template(record.None))
	for range n {
		b.Add(record.Record{Timestamp: record.NoTimestamp, Value: []byte("twelve bytes")})
	}
	batch, err := b.AppendTo(nil)
	if err != nil {
		panic(err)
	}
	return batch
}

// fill publishes a backlog of n records. If the parameter keep is above 0, it then consumes the
// records and leaves a fraction of 1/keep unsettled.
func (c *curve) fill(n, keep int) {
	batch := batchOf(1000)
	for range n / 1000 {
		c.n.Queues.Publish(&queues.Publish{
			Batch:   batch,
			Targets: c.queues[:1],
			Info:    queues.BatchInfo{Bytes: 12_000},
			Done:    func(*queues.Publish) {},
		})
		c.n.Settle()
	}
	if keep == 0 {
		return
	}
	s := c.n.Queues.OpenSession()
	var ids []queues.LeaseID
	seen, taker := 0, (*queues.Consumer)(nil)
	c.queues[0].Consume(&queues.ConsumerSpec{Session: s, Credit: -1, Deliver: func(ds []queues.Delivery) {
		for i := range ds {
			seen++
			if seen%keep != 0 {
				ids = append(ids, ds[i].Lease)
			}
		}
		c.n.Broker.Queues.Settle(s, queues.Accept, ids, nil)
		ids = ids[:0]
	}}, func(k *queues.Consumer, _ error) { taker = k })
	c.n.Settle()
	taker.Cancel(nil)
	c.n.Settle()
}

// schedule publishes records with delays that are spread over a month.
func (c *curve) schedule(n int) {
	batch := batchOf(1)
	month := 30 * 24 * time.Hour.Milliseconds()
	for i := range n {
		c.n.Queues.Publish(&queues.Publish{
			Batch: batch, Targets: c.queues, Info: queues.BatchInfo{Delay: 60_000 + int64(i)*7919%month}, Done: func(*queues.Publish) {},
		})
		if i%1000 == 999 {
			c.n.Settle()
		}
	}
	c.n.Settle()
}

// measure publishes single records in bursts, consumes them from the head and
// settles them, and prints what that costs.
func (c *curve) measure(what string) {
	const bursts, burst = 200, 250
	held := memory()
	batch := batchOf(1)
	var publishing, consuming time.Duration
	s := c.n.Queues.OpenSession()
	consumers := map[*queues.Queue]*queues.Consumer{}
	var ids []queues.LeaseID
	got := 0
	for range bursts {
		start := cputime.Used()
		for i := range burst {
			q := c.queues[i*7919%len(c.queues)]
			c.n.Queues.Publish(&queues.Publish{
				Batch:   batch,
				Targets: []*queues.Queue{q},
				Info:    queues.BatchInfo{Bytes: 12},
				Done:    func(*queues.Publish) {},
			})
		}
		c.n.Settle()
		publishing += cputime.Used() - start
		start = cputime.Used()
		for i := range burst {
			q := c.queues[i*7919%len(c.queues)]
			if consumers[q] != nil {
				consumers[q].Grant(1)
				continue
			}
			q.Consume(&queues.ConsumerSpec{Session: s, Credit: 1, Deliver: func(ds []queues.Delivery) {
				for i := range ds {
					ids = append(ids, ds[i].Lease)
				}
				got += len(ds)
			}}, func(k *queues.Consumer, err error) {
				consumers[q] = k
				if err != nil {
					c.t.Fatal(err)
				}
			})
			c.n.Settle()
		}
		c.n.Settle()
		c.n.Broker.Queues.Settle(s, queues.Accept, ids, nil)
		ids = ids[:0]
		c.n.Settle()
		consuming += cputime.Used() - start
	}
	c.t.Logf("%-34s %9d ns %11d ns %9.1f MB", what, publishing.Nanoseconds()/(bursts*burst),
		consuming.Nanoseconds()/int64(max(got, 1)), float64(int64(held)-int64(c.before))/1e6)
	c.n.Halt()
}
