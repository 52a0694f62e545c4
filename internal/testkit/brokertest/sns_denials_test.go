package brokertest

import (
	"errors"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// definer submits a definition without waiting for it.
type definer func(n *Node, client shard.Client, done func(error))

func textTable(key, value string) route.Table {
	table, err := field.FromJSON(map[string]any{key: value})
	if err != nil {
		panic(err)
	}
	return route.Table(table)
}

func policyDefiner(pattern, key, value string) definer {
	return func(n *Node, client shard.Client, done func(error)) {
		p := &metadata.Policy{Name: "p", Pattern: pattern, ApplyTo: route.ToAll, Definition: textTable(key, value)}
		n.Metadata.PutPolicy(client, p, func(_ bool, err error) { done(err) })
	}
}

func bindingDefiner(b metadata.Binding) definer {
	return func(n *Node, client shard.Client, done func(error)) { n.Metadata.Bind(client, &b, 0, done) }
}

func createDeniedTopic(n *Node, client shard.Client, done func(error)) {
	n.SNS.CreateTopic(client, &sns.TopicSpec{Name: "t"}, func(_ bool, err error) { done(err) })
}

func deadLetterToTopic(n *Node, client shard.Client, done func(error)) {
	s := &broker.QueueSpec{Name: "own", Durable: true, Settings: queues.DefaultQueueSettings()}
	s.Settings.DeadLetter, s.Settings.KeepKeys, s.Settings.DeadLetterExchange = true, true, "t"
	n.DeclareQueue(client, s, func(_ *queues.Queue, _ bool, err error) { done(err) })
}

// routesOfFreeName are the routes that can be defined before the topic exists.
var routesOfFreeName = map[string]definer{
	"dead-letter exchange": deadLetterToTopic,
	"alternate exchange": func(n *Node, client shard.Client, done func(error)) {
		s := &metadata.ExchangeSpec{Name: "own", Type: "direct", Durable: true, Arguments: textTable("alternate-exchange", "t")}
		n.Metadata.DeclareExchange(client, s, func(_ bool, err error) { done(err) })
	},
	"queue of a link": func(n *Node, client shard.Client, done func(error)) {
		s := &broker.QueueSpec{Name: route.LinkName("t", "x"), Durable: true, Settings: queues.DefaultQueueSettings()}
		n.DeclareQueue(client, s, func(_ *queues.Queue, _ bool, err error) { done(err) })
	},
	"policy to a link":       policyDefiner("^q$", "dead-letter-exchange", route.LinkName("t", "x A")),
	"dead letters by policy": policyDefiner("^q$", "dead-letter-exchange", "t"),
	"alternate by policy":    policyDefiner("^amq", "alternate-exchange", "t"),
	"policy for the topic":   policyDefiner("^t", "alternate-exchange", "amq.fanout"),
}

var usesOfTopic = map[string]definer{
	"binding from it": bindingDefiner(metadata.Binding{Source: "t", Destination: "q"}),
	"binding to it":   bindingDefiner(metadata.Binding{Source: "amq.fanout", Destination: "t", ToExchange: true}),
	"unbinding": func(n *Node, client shard.Client, done func(error)) {
		n.Metadata.Unbind(client, &metadata.Binding{Source: "t", Destination: "q"}, 0, done)
	},
	"deletion": func(n *Node, client shard.Client, done func(error)) {
		n.Metadata.DeleteExchange(client, "", "t", false, done)
	},
}

// startWithDenial starts a node that has the queue q, and denies ann the topic t.
func startWithDenial(t *testing.T) *Node {
	n := Start(t, Options{})
	n.MustDeclare("q")
	rule := access.Rule{
		Principal: "ann",
		Type:      access.Topic,
		Matching:  access.Literal,
		Name:      "t",
		Operation: access.OpAll,
		Deny:      true,
		Host:      access.Any,
	}
	if err := n.Ask(func(done func(error)) { n.Metadata.PutRules(nil, []access.Rule{rule}, done) }); err != nil {
		t.Fatal(err)
	}
	return n
}

var errUnanswered = errors.New("not answered")

// submit returns the place in which the answer will be stored.
func (d definer) submit(n *Node, user string) *error {
	answer := errUnanswered
	d(n, metadata.ClientFor(access.Principal{Name: user}, shard.ClientOf(n.tb.Context())), func(err error) { answer = err })
	return &answer
}

func (n *Node) wantAnswer(answer *error, want error) {
	n.tb.Helper()
	n.advanceUntil("the definition is not answered", func() bool { return !errors.Is(*answer, errUnanswered) })
	if !errors.Is(*answer, want) {
		n.tb.Errorf("the answer is %v, want %v", *answer, want)
	}
}

// Both definitions are checked before either commits. A replay must reach the same result.
func TestADenialAppliesToDefinitionsThatCommitAfterTheTopic(t *testing.T) {
	for _, definers := range []map[string]definer{routesOfFreeName, usesOfTopic} {
		for name, define := range definers {
			t.Run(name, func(t *testing.T) {
				n := startWithDenial(t)
				created, defined := definer(createDeniedTopic).submit(n, "bob"), define.submit(n, "ann")
				n.wantAnswer(created, nil)
				n.wantAnswer(defined, access.ErrDenied)
				n = n.Crash(false)
				n.Settle()
				if x := n.Metadata.Exchange("", "t"); x == nil || x.Policy != nil || n.Metadata.CountBindings(x) > 0 || n.Queue("", "own") != nil {
					t.Errorf("the refused definition is applied after a crash; the topic is %+v", x)
				}
				n.wantAnswer(define.submit(n, "bob"), nil)
			})
		}
	}
}

func TestADeniedTopicCannotCommitAfterARoute(t *testing.T) {
	for name, define := range routesOfFreeName {
		t.Run(name, func(t *testing.T) {
			n := startWithDenial(t)
			defined, created := define.submit(n, "ann"), definer(createDeniedTopic).submit(n, "bob")
			n.wantAnswer(defined, nil)
			n.wantAnswer(created, broker.ErrInvalidArgument)
			n = n.Crash(false)
			n.Settle()
			if n.Metadata.Exchange("", "t") != nil {
				t.Error("the topic exists")
			}
		})
	}
}

func TestARouteAndADeniedTopicRaceAtTwoNodes(t *testing.T) {
	for name, define := range routesOfFreeName {
		t.Run(name, func(t *testing.T) {
			for lead := range 8 {
				n := startWithDenial(t)
				defined := define.submit(n.AddGateway(), "ann")
				for range lead {
					n.Step()
				}
				created := definer(createDeniedTopic).submit(n, "bob")
				n.advanceUntil("no answer", func() bool { return !errors.Is(errors.Join(*defined, *created), errUnanswered) })
				if (*defined == nil) == (*created == nil) {
					t.Errorf("with a lead of %d steps, the route: %v; the topic: %v", lead, *defined, *created)
				}
			}
		})
	}
}

func TestAGuardedDefinitionIsRetriedAfterAHarmlessChange(t *testing.T) {
	n := startWithDenial(t)
	n.SNS.CreateTopic(nil, &sns.TopicSpec{Name: "open"}, func(bool, error) {})
	n.wantAnswer(policyDefiner("^open$", "alternate-exchange", "amq.fanout").submit(n, "ann"), nil)
	if x := n.Metadata.Exchange("", "open"); x.Alternate != "amq.fanout" {
		t.Errorf("the policy does not apply: %+v", x)
	}
}

func TestOutdatedSettingsDoNotRestoreADeadLetterExchange(t *testing.T) {
	n := startWithDenial(t)
	n.wantAnswer(definer(deadLetterToTopic).submit(n, "ann"), nil)
	q := n.Queue("", "own")
	set := func(s queues.QueueSettings) *error {
		return new(n.Ask(func(done func(error)) { n.AlterQueue(nil, q, &metadata.QueueChange{Settings: &s}, done) }))
	}
	old := q.OwnSettings()
	n.wantAnswer(set(old), nil)
	n.wantAnswer(set(queues.DefaultQueueSettings()), nil)
	n.wantAnswer(set(old), broker.ErrChanged)
}
