package brokertest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

// receipt is the answer to a Receive.
type receipt struct {
	answered bool
	got      []queues.Delivery
	err      error
}

func (n *coldNode) receive(q *queues.Queue, wait time.Duration) (r *receipt, cancel func()) {
	r = new(receipt)
	cancel = q.Receive(&queues.ReceiveSpec{Max: 1, For: 3_600_000, Wait: wait, Done: func(got []queues.Delivery, err error) {
		*r = receipt{true, got, err}
	}})
	n.Settle()
	return r, cancel
}

func (n *coldNode) coldQueue() *queues.Queue {
	q := n.CreateQueue("q")
	mustPublish(n.t, n.Node, q, coldMessages()...)
	n.evict(q.Partition())
	return q
}

func wantText(t *testing.T, what string, got any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Errorf("%s: %q is not in %q", what, part, fmt.Sprint(got))
		}
	}
}

func TestPollsFailDuringAnOutage(t *testing.T) {
	n := startCold(t)
	q, s := n.coldQueue(), n.Queues.OpenSession()
	n.bucket.Fail(bucket.ErrDenied)
	wantText(t, "Get", get(t, n.Node, q, s, false), bucket.ErrDenied.Error())
	short, _ := n.receive(q, 0)
	wantErr(t, "a short poll", short.err, broker.ErrBucket)

	long, _ := n.receive(q, 5*time.Second)
	canceled, cancel := n.receive(q, time.Hour)
	cancel()
	n.Advance(4 * time.Second)
	if long.answered || !canceled.answered {
		t.Fatalf("before the end of the wait: %+v, and the canceled one %+v", long, canceled)
	}
	n.Advance(time.Second)
	wantErr(t, "a long poll", long.err, bucket.ErrDenied)
	if failed := n.FailedReads(); len(failed) != 1 || failed[0].Partition != q.Partition() || failed[0].Offset != 0 {
		t.Errorf("the failed reads are %+v", failed)
	}

	patient, _ := n.receive(q, time.Minute)
	n.bucket.Fail(nil)
	n.Advance(5 * time.Second)
	if len(patient.got) != 1 || patient.got[0].Record.Offset != 0 || len(n.FailedReads()) > 0 {
		t.Fatalf("after the outage: %+v, failed reads %v", patient, n.FailedReads())
	}
	if w := work(t, n.Node, q, nil); !slices.Equal(w.got, coldMessages()[1:]) {
		t.Errorf("%d messages were delivered", len(w.got))
	}
}

// A long poll that began while the queue was empty must not report an empty queue either.
func TestWaitingPollMeetsAnUnreadableMessage(t *testing.T) {
	n := startCold(t)
	q := n.CreateQueue("q")
	mustPublish(t, n.Node, q, coldMessages()...)
	holder := work(t, n.Node, q, nil)
	n.evict(q.Partition())
	r, _ := n.receive(q, 3*time.Second)
	n.bucket.Fail(bucket.ErrUnavailable)
	holder.session.Close(nil)
	n.Advance(3 * time.Second)
	wantErr(t, "the poll", r.err, broker.ErrBucket)
}

func TestMissingObjectNamesItsQueue(t *testing.T) {
	n := startCold(t)
	q := n.coldQueue()
	p := q.Partition()
	lost := p.Replica().Tiered()[0]
	wantErr(t, "deleting the object", n.bucket.Delete(t.Context(), lost.Key()), nil)
	r, _ := n.receive(q, 0)
	wantErr(t, "Receive", r.err, broker.ErrDamaged)
	wantText(t, "Receive", r.err, lost.Key(), "q, partition 0", fmt.Sprintf("'polylog topic trim q -p 0 --before %d'", lost.Last+1))

	p.DeleteRecords(shard.NoClient, lost.Last+1, func(record.Offset, error) {})
	n.Settle()
	r, _ = n.receive(q, 0)
	if len(r.got) != 1 || r.got[0].Record.Offset != lost.Last+1 {
		t.Errorf("after the trim: %+v", r)
	}
	if len(n.FailedReads()) > 0 || n.HasTieredObject(p.ID(), lost.First, lost.Name) {
		t.Errorf("the object is still blamed: %v", n.FailedReads())
	}
}

func TestFrozenBucket(t *testing.T) {
	n := startCold(t)
	p, values, _ := n.coldTopic()
	asked, thaw := make(chan struct{}), make(chan struct{})
	n.bucket.SetFaults(func(buckettest.Call) buckettest.Fault {
		close(asked)
		return buckettest.Fault{Wait: thaw}
	})
	n.frozen = true
	cold := p.Replica().Read(&shard.Result{NoWait: true}, 0, p.Replica().HighWatermark(), 1, true)
	wantErr(t, "the read", cold, broker.ErrCold)
	ended := make(chan error)
	go func() { ended <- store.AwaitLoad(cold) }()
	<-asked
	n.Advance(3 * time.Second)
	if n.Tiers.Status().Err != nil {
		t.Errorf("a slow call counts as a failure: %v", n.Tiers.Status().Err)
	}
	n.Advance(4 * time.Second)
	if s := n.Tiers.Status(); s.Silence == nil || s.FailingFor != 7*time.Second {
		t.Fatalf("the status is %+v", s)
	}
	wantErr(t, "the load", <-ended, bucket.ErrSilent)

	n.bucket.Fail(nil)
	n.frozen = false
	n.load()
	n.Advance(2 * time.Second)
	wantErr(t, "the status afterwards", n.Tiers.Status().Err, nil)
	wantValues(t, n.Node, p, 0, values...)
}
