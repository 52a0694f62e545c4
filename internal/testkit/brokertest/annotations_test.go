package brokertest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// annotate settles the latest delivery with annotations.
func (w *worker) annotate(v queues.Outcome, annotations string) (err error) {
	w.t.Helper()
	answered, b := false, []byte(annotations)
	w.n.Queues.SettleAnnotated(w.session, v, w.leases[len(w.leases)-1], b, func(e error) { answered, err = true, e })
	clear(b)
	w.n.advanceUntil("an outcome is not answered", func() bool { return answered })
	return err
}

func TestAnnotationsFollowTheirRecord(t *testing.T) {
	atEachRole(t, func(t *testing.T, at record.NodeID) {
		c := newReplicatedQueue(t, func(s *queues.QueueSettings) { s.DeliveryLimit = 9 })
		w := c.worker(at)
		c.publish("a")
		want(t, "the first delivery", w.drain(1), "a |")
		w.consumer.Grant(5)
		wantErr(t, "releasing", w.annotate(queues.Release, "one"), nil)
		wantErr(t, "removing", w.annotate(queues.Release, ""), nil)
		wantErr(t, "counting", w.annotate(queues.ReleaseCounted, "two"), nil)
		wantErr(t, "too long", w.annotate(queues.Release, strings.Repeat("x", queues.MaxAnnotations+1)), broker.ErrInvalidArgument)
		want(t, "the redeliveries", w.drain(0), "a*{one} a* a*{two} a*{two} |")
		w.close()
		c.publish("b")
		c.move(c.id, 3, 4) // node 4 starts from a snapshot
		c.crash(4)
		c.lead(c.id, 4)
		want(t, "at a new replica", c.worker(at).drain(5), "a*{two} b |")
	})
}

func TestAnnotationsReachTheNextLeader(t *testing.T) {
	c := newReplicatedQueue(t)
	w := c.worker(3)
	c.publish("a")
	w.drain(1)
	c.nodes[2].Halt()
	wantErr(t, "releasing", w.annotate(queues.Release, "one"), nil)
	want(t, "the redelivery", w.drain(1), "a*{one} |")
}

func TestDeadLettersCarryAnnotations(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q", func(s *queues.QueueSettings) { s.DeadLetter, s.DeadLetterKey = true, "retry" })
	retry := n.CreateQueue("retry", func(s *queues.QueueSettings) { s.DeadLetter, s.DeadLetterKey, s.DeliveryLimit = true, "dead", 0 })
	dead := n.CreateQueue("dead")
	mustPublish(t, n, q, "a")
	wantErr(t, "rejecting", work(t, n, q, nil).annotate(queues.Reject, "one"), nil)
	w := work(t, n, retry, nil)
	want(t, "rejected", w.take(), "a<one>")
	wantErr(t, "counting", w.annotate(queues.ReleaseCounted, "two"), nil)
	want(t, "over the delivery limit", work(t, n, dead, nil).take(), "a<two>")
}

// annotationsOf formats a delivery's annotations as "{...}", and those in its headers as "<...>".
func annotationsOf(d *queues.Delivery) (s string) {
	if len(d.Annotations) > 0 {
		s = fmt.Sprintf("{%s}", d.Annotations)
	}
	if value, ok := d.Record.Headers.Get(deadletter.HeaderAnnotations); ok {
		s += fmt.Sprintf("<%s>", value)
	}
	return s
}

func TestAnnotationsOfAShardAreBounded(t *testing.T) {
	const count = lease.MaxShardAnnotations / queues.MaxAnnotations
	c := newReplicatedQueue(t, func(s *queues.QueueSettings) { s.DeliveryLimit = 9 })
	w, large := c.worker(3), strings.Repeat("x", queues.MaxAnnotations)
	c.publish(values(0, count)...)
	w.drain(count)
	stored, refused := 0, 0
	for _, id := range w.leases {
		w.n.Queues.SettleAnnotated(w.session, queues.ReleaseCounted, id, []byte(large), func(err error) {
			if err == nil {
				stored++
			} else if errors.Is(err, broker.ErrAnnotationsFull) {
				refused++
			}
		})
	}
	got := w.drain(2 * count)
	if stored+refused != count || refused == 0 || refused > count/10 || strings.Count(got, "*") != count || strings.Count(got, "{") != stored {
		t.Fatalf("%d stored, %d refused; %d redelivered, %d with annotations", stored, refused, strings.Count(got, "*"), strings.Count(got, "{"))
	}
	w.settle(queues.Accept, count, count+1)
	wantErr(t, "after an annotated record has gone", w.annotate(queues.Release, large), nil)
}

// A classic queue without a delivery limit does not log returns; a quorum queue has CountOnly.
func TestAttemptsWithoutADeliveryLimit(t *testing.T) {
	n := Start(t, Options{})
	for limit, deliveries := range map[int32]string{-1: "false0 true0 true0 true0", lease.CountOnly: "false0 true0 true1 true2"} {
		q := n.CreateQueue(fmt.Sprint("q", limit), func(s *queues.QueueSettings) { s.DeliveryLimit = limit })
		mustPublish(t, n, q, "a")
		var got []string
		for _, settles := range [][]queues.Outcome{{queues.Release}, {queues.ReleaseCounted}, nil, nil} {
			s := n.Queues.OpenSession()
			q.Get(s, false, nil, func(d *queues.Delivery, _ int64, _ bool, _ error) {
				got = append(got, fmt.Sprintf("%t%d", d.Redelivered, d.Attempts))
				for _, v := range settles {
					n.Queues.Settle(s, v, []queues.LeaseID{d.Lease}, nil)
				}
				s.Close(nil)
			})
			n.Advance(time.Second)
		}
		want(t, q.Name(), strings.Join(got, " "), deliveries)
	}
}
