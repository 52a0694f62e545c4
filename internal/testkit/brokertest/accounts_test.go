package brokertest

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/state/route"
)

func (n *Node) accountsOf(p *shard.Partition) (a shard.Accounts) {
	n.tb.Helper()
	if err := n.Await(func(done func(error)) {
		n.Accounts([]*shard.Partition{p}, shard.WithHistory, shard.Fresh, func(all []shard.Accounts, err error) {
			a = all[0]
			done(err)
		})
	}); err != nil {
		n.tb.Fatal(err)
	}
	return a
}

// accountOf formats a queue's counters.
func (n *Node) accountOf(name string) string {
	n.tb.Helper()
	a := n.accountsOf(n.Queue("", name).Partition()).Queue
	if a == nil {
		return "not counted"
	}
	text := fmt.Sprintf("%d = %d held + %d acknowledged", a.Received, a.Held, a.Acknowledged)
	for _, c := range a.Removed {
		text += strings.TrimRight(fmt.Sprintf(" + %d %v %v", c.Messages, c.Reason, c.Outcome), " ")
	}
	return text
}

func TestCountsSurviveRestarts(t *testing.T) {
	n := Start(t, Options{})
	q := n.CreateQueue("q", func(s *queues.QueueSettings) { s.MaxLength = 2 })
	mustPublish(t, n, q, "a", "b", "c", "d")
	work(t, n, q, credit(1)).settle(queues.Accept, 0, 1)
	if err := n.Await(func(done func(error)) {
		q.Partition().DeleteRecords(nil, -1, func(_ record.Offset, err error) { done(err) })
	}); err != nil {
		t.Fatal(err)
	}
	const account = "4 = 0 held + 1 acknowledged + 2 max_length dropped + 1 purged"
	want(t, "counted", n.accountOf("q"), account)
	n = n.Crash(false)
	n.Settle()
	want(t, "after a crash", n.accountOf("q"), account)
	n = n.Restart()
	n.Settle()
	want(t, "after a checkpoint", n.accountOf("q"), account)
	want(t, "at a gateway", n.AddGateway().accountOf("q"), account)
}

func TestDeadLettersOutcomes(t *testing.T) {
	var log strings.Builder
	n := Start(t, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	dead := n.CreateQueue("dead")
	remote := false
	for i := range 6 {
		name := fmt.Sprint("q", i)
		q := n.CreateQueue(name, deadTo("dead"))
		remote = remote || q.Partition().Shard() != dead.Partition().Shard()
		mustPublish(t, n, q, "a")
		work(t, n, q, nil).settle(queues.Reject, 0, 1)
		want(t, name, n.accountOf(name), "1 = 0 held + 0 acknowledged + 1 rejected dead_lettered")
		if r, _ := n.accountsOf(q.Partition()).Queue.History.Find(0); r.Target != dead.ID() {
			t.Errorf("%s lists %+v, want the target %d", name, r, dead.ID())
		}
	}
	if !remote {
		t.Error("no dead letter went to another shard")
	}
	q := n.CreateQueue("lossy", deadTo("missing"))
	mustPublish(t, n, q, "a")
	work(t, n, q, nil).settle(queues.Reject, 0, 1)
	want(t, "without a target", n.accountOf("lossy"), "1 = 0 held + 0 acknowledged + 1 rejected undeliverable")
	a := n.accountsOf(q.Partition()).Queue
	if a.UndeliverableAt == 0 || a.Removed.With(removal.Undeliverable) != 1 || !strings.Contains(log.String(), "queue=lossy") {
		t.Errorf("the loss is not dated or not logged: %+v\n%s", a, &log)
	}
}

func TestAtLeastOnceKeepsDeadLettersUntilThereIsATarget(t *testing.T) {
	for _, c := range []struct {
		name, argument, policy string
		waits                  bool
	}{
		{"argument", "at-least-once", "", true},
		{"policy", "", "at-least-once", true},
		{"argument over policy", "at-most-once", "at-least-once", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := Start(t, Options{})
			spec := broker.QueueSpec{Name: "q", Durable: true, Settings: queues.DefaultQueueSettings()}
			deadTo("dead")(&spec.Settings)
			if c.argument != "" {
				spec.Arguments = route.AppendText(nil, "x-dead-letter-strategy", c.argument)
			}
			q, _, err := n.Declare(spec)
			if err == nil && c.policy != "" {
				p := &metadata.Policy{
					Name:       "p",
					Pattern:    "q",
					ApplyTo:    route.ToQueues,
					Definition: route.AppendText(nil, "dead-letter-strategy", c.policy),
				}
				err = n.Ask(func(done func(error)) { n.Metadata.PutPolicy(nil, p, func(_ bool, err error) { done(err) }) })
			}
			if err != nil {
				t.Fatal(err)
			}
			mustPublish(t, n, q, "a", "b")
			work(t, n, q, nil).settle(queues.Reject, 0, 2)
			n = n.Restart()
			n.Advance(5 * time.Second)
			var refusal queues.Refusal
			n.Queue("", "q").DeadLetterRefusal(func(r queues.Refusal, _ error) { refusal = r })
			n.Settle()
			if strings.Contains(fmt.Sprint(refusal.Reason), "no target") != c.waits || (n.Queue("", "q").Stats().DeadLettering == 2) != c.waits {
				t.Errorf("%+v, %+v", refusal, n.Queue("", "q").Stats())
			}
			dead := n.CreateQueue("dead")
			n.Advance(2 * time.Second)
			want(t, "the target", work(t, n, dead, nil).take(), map[bool]string{true: "a b"}[c.waits])
		})
	}
}

// A target that is deleted while a dead letter is on its way must not count as reached.
func TestDeadLetterToATargetThatIsBeingDeleted(t *testing.T) {
	n := Start(t, Options{})
	for i := range 12 {
		spec := broker.QueueSpec{Name: fmt.Sprint("q", i), Durable: true, Settings: queues.DefaultQueueSettings()}
		deadTo("dead")(&spec.Settings)
		spec.Arguments = route.AppendText(nil, "x-dead-letter-strategy", []string{"at-most-once", "at-least-once"}[i%2])
		q, _, err := n.Declare(spec)
		if err != nil {
			t.Fatal(err)
		}
		dead := n.MustDeclare("dead")
		mustPublish(t, n, q, "a")
		w := work(t, n, q, nil)
		n.Metadata.DeleteQueue(nil, dead.Topic(), func(error) {})
		n.Queues.Settle(w.session, queues.Reject, w.leases, func(error) {})
		n.Advance(time.Second)
		outcome := []string{"1 = 0 held + 0 acknowledged + 1 rejected undeliverable", "1 = 1 held + 0 acknowledged"}[i%2]
		if dead.Stats().Published > 0 { // it arrived before the deletion
			outcome = "1 = 0 held + 0 acknowledged + 1 rejected dead_lettered"
		}
		want(t, spec.Name, n.accountOf(spec.Name), outcome)
		if err := n.Await(func(done func(error)) { n.Metadata.DeleteQueue(nil, q.Topic(), done) }); err != nil {
			t.Fatal(err)
		}
	}
}
