package brokertest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// TestStoredDefaultsAreNotDeclared opens queues stored in data format 1, which recorded the
// default delivery limit of quorum queues as if the client had declared it.
func TestStoredDefaultsAreNotDeclared(t *testing.T) {
	n := Start(t, Options{})
	quorum := route.AppendText(nil, "x-queue-type", "quorum")
	declare := func(name string, args route.Table, limit int32) { // as the first release stored it
		t.Helper()
		s := queues.DefaultQueueSettings()
		s.DeliveryLimit = limit
		q := route.Queue{Durable: true, Arguments: args, Settings: s.AppendTo(nil)}
		stored := []metadata.NewTopic{{Name: name, Partitions: 1, Replication: -1, Queue: &s, Attributes: q.AppendTo(nil)}}
		if err := n.Ask(func(done func(error)) {
			n.Metadata.CreateTopics(nil, stored, false, func(r []metadata.TopicResult) { done(r[0].Err) })
		}); err != nil {
			t.Fatal(err)
		}
	}
	declare("silent", quorum, 20)
	declare("declared", route.AppendInteger(slices.Clip(quorum), "x-delivery-limit", 20), 20)
	declare("classic", nil, 20)
	declare("held-for-ever", route.AppendInteger(nil, "x-consumer-timeout", 0), -1)
	n = n.Restart()
	limit := func(name string, want int32) {
		t.Helper()
		if got := n.Queue("/", name).Settings().DeliveryLimit; got != want {
			t.Errorf("%s has the delivery limit %d, want %d", name, got, want)
		}
	}
	limit("silent", lease.CountOnly)
	limit("declared", 20)
	limit("classic", 20)
	if got := n.Queue("/", "held-for-ever").ConsumerTimeout(); got != 0 {
		t.Errorf("a declared timeout of 0 became %s", got)
	}
	policy := &metadata.Policy{Name: "limit", Pattern: "", ApplyTo: route.ToAll, Definition: route.AppendInteger(nil, "delivery-limit", 50)}
	if err := n.Ask(func(done func(error)) { n.Metadata.PutPolicy(nil, policy, func(_ bool, err error) { done(err) }) }); err != nil {
		t.Fatal(err)
	}
	limit("silent", 50) // above the former default
	limit("declared", 20)
}

// The server's consumer timeout applies to queues that do not set their own.
func TestConsumerTimeoutOfTheServer(t *testing.T) {
	n := Start(t, Options{Broker: func(o *broker.Options) { o.ConsumerTimeout = 30 * time.Minute }})
	q := n.MustDeclare("q")
	own := n.CreateQueue("own", func(s *queues.QueueSettings) { s.ConsumerTimeout = lease.MaxTime })
	mustPublish(t, n, q, "a")
	mustPublish(t, n, own, "a")
	slow, patient := work(t, n, q, credit(1)), work(t, n, own, credit(1))
	n.Advance(29 * time.Minute)
	if slow.ended != nil {
		t.Errorf("ended too early: %v", slow.ended)
	}
	n.Advance(6 * time.Minute)
	if slow.ended == nil || patient.ended != nil {
		t.Errorf("after 35 minutes: %v; without a limit: %v", slow.ended, patient.ended)
	}
}

// A declared overflow setting overrides a policy, even if it equals the default. On quorum
// queues the policy wins.
func TestDeclaredOverflow(t *testing.T) {
	n := Start(t, Options{})
	head := route.AppendText(nil, "x-overflow", "drop-head")
	for name, args := range map[string]route.Table{
		"silent":   nil,
		"declared": head,
		"quorum":   route.AppendText(head, "x-queue-type", "quorum"),
	} {
		if _, _, err := n.Declare(broker.QueueSpec{Name: name, Durable: true, Arguments: args}); err != nil {
			t.Fatal(err)
		}
	}
	overflows := func(want string) {
		t.Helper()
		n.Settle()
		got := fmt.Sprint(n.Queue("/", "silent").Settings().Overflow,
			n.Queue("/", "declared").Settings().Overflow, n.Queue("/", "quorum").Settings().Overflow)
		if got != want {
			t.Errorf("the queues overflow by %s, want %s", got, want)
		}
	}
	put := func(operator bool, overflow string) {
		p := &metadata.Policy{Name: "p", Operator: operator, ApplyTo: route.ToAll, Definition: route.AppendText(nil, "overflow", overflow)}
		if err := n.Ask(func(done func(error)) { n.Metadata.PutPolicy(nil, p, func(_ bool, err error) { done(err) }) }); err != nil {
			t.Fatal(err)
		}
	}
	put(false, "reject-publish")
	overflows("1 0 1")
	put(true, "reject-publish-dlx")
	overflows("2 0 2")
}

// A policy's delivery limit applies only to quorum queues; its other settings apply to all
// queues.
func TestDeliveryLimitOfPolicies(t *testing.T) {
	n := Start(t, Options{})
	quorum := route.AppendText(nil, "x-queue-type", "quorum")
	own := queues.DefaultQueueSettings()
	own.DeliveryLimit = 7
	for _, spec := range []broker.QueueSpec{
		{Name: "classic"},
		{Name: "declared", Settings: own, Arguments: route.AppendInteger(nil, "x-delivery-limit", 7)},
		{Name: "quorum", Arguments: quorum},
	} {
		spec.Durable = true
		if _, _, err := n.Declare(spec); err != nil {
			t.Fatal(err)
		}
	}
	for i, operator := range []bool{false, true} {
		bound := int64(5 - i)
		definition := route.AppendInteger(route.AppendInteger(nil, "delivery-limit", bound), "max-length", bound)
		p := &metadata.Policy{Name: "p", Operator: operator, ApplyTo: route.ToAll, Definition: definition}
		if err := n.Ask(func(done func(error)) { n.Metadata.PutPolicy(nil, p, func(_ bool, err error) { done(err) }) }); err != nil {
			t.Fatal(err)
		}
		n.Settle()
		for name, want := range map[string]int32{"classic": -1, "declared": 7, "quorum": int32(bound)} {
			if s := n.Queue("/", name).Settings(); s.DeliveryLimit != want || s.MaxLength != bound {
				t.Errorf("operator %v, %s: delivery limit %d, want %d; length %d, want %d", operator, name, s.DeliveryLimit, want, s.MaxLength, bound)
			}
		}
	}
}

// After a restart, only messages that had been delivered are flagged as redelivered. Messages
// published after a crash are not flagged either.
func TestNewAfterARestart(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q")
	mustPublish(t, n, q, "a", "b", "c")
	w := work(t, n, q, credit(2))
	want(t, "before", w.take(), "a b")
	w.settle(queues.Accept, 0, 1)
	w.close()
	n = n.Restart()
	q = n.Queue("/", "q")
	mustPublish(t, n, q, "d")
	w = work(t, n, q, nil)
	want(t, "after a restart", w.take(), "b* c d")
	w.settle(queues.Accept, 0, 3)
	n.Settle()
	n = n.Crash(false)
	n.Settle()
	q = n.Queue("/", "q")
	mustPublish(t, n, q, "e")
	want(t, "after a crash", work(t, n, q, nil).take(), "e")
}
