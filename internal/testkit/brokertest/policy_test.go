package brokertest

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/state/route"
)

func (n *Node) putPolicy(name, pattern string, maxLength int64) {
	n.tb.Helper()
	p := &metadata.Policy{Name: name, Pattern: pattern, ApplyTo: route.ToQueues, Definition: route.AppendInteger(nil, "max-length", maxLength)}
	if err := n.Ask(func(done func(error)) { n.Metadata.PutPolicy(nil, p, func(_ bool, err error) { done(err) }) }); err != nil {
		n.tb.Fatal(err)
	}
}

// With 500 queues and 1,000 policies, a new policy needs half a million pattern matches. That
// work must be spread over several turns of the event loop.
func TestManyPoliciesLeaveTurnsToOthers(t *testing.T) {
	n := Start(t, Options{FS: vfs.NewMem(), Broker: func(o *broker.Options) { o.InFlight = 1 << 30 }})
	for i := range 500 {
		n.MustDeclare(fmt.Sprint("q", i))
	}
	for i := range 1000 {
		n.putPolicy(fmt.Sprint("p", i), fmt.Sprintf("^team%d\\.", i), 10)
	}
	turns := func() (count int) {
		for n.Step() {
			count++
		}
		return count
	}
	turns()
	put := func(name, pattern string) int {
		p := &metadata.Policy{Name: name, Pattern: pattern, ApplyTo: route.ToQueues, Definition: route.AppendInteger(nil, "max-length", 7)}
		n.Metadata.PutPolicy(nil, p, func(_ bool, err error) {
			if err != nil {
				t.Error(err)
			}
		})
		return turns()
	}
	if count := put("all", "^q"); count < 100 {
		t.Errorf("a policy for 500 queues took %d turns", count)
	}
	if got := n.Queue("", "q499").Settings().MaxLength; got != 7 {
		t.Errorf("the last queue has the limit %d", got)
	}
	if count := put("p1", "^team1$"); count > 20 {
		t.Errorf("a policy for no queue took %d turns", count)
	}
}

// A new policy applies to a queue, however many event loop turns pass between the policy
// request and the queue's declaration.
func TestPolicyMadeWhileAQueueIsDeclared(t *testing.T) {
	n := Start(t, Options{})
	for turns := range 8 {
		name := fmt.Sprint("q", turns)
		p := &metadata.Policy{Name: name, Pattern: "^" + name, ApplyTo: route.ToQueues, Definition: route.AppendInteger(nil, "max-length", 7)}
		n.Metadata.PutPolicy(nil, p, func(bool, error) {})
		for range turns {
			n.Step()
		}
		spec := &broker.QueueSpec{Name: name, Durable: true, Settings: queues.DefaultQueueSettings()}
		n.DeclareQueue(nil, spec, func(_ *queues.Queue, _ bool, err error) {
			if err != nil {
				t.Error(err)
			}
		})
		n.Settle()
		if got := n.Queue("", name).Settings().MaxLength; got != 7 {
			t.Errorf("declared after %d turns it has the limit %d", turns, got)
		}
	}
}
