package brokertest

import (
	"errors"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// The binding is authorized while the name is free, and would commit after the topic.
func TestADeniedUserCannotBindWhileATopicIsCreated(t *testing.T) {
	n := Start(t, Options{})
	n.MustDeclare("q")
	create := func(name string, done func(error)) {
		n.Metadata.CreateSNSTopic(nil, &metadata.SNSTopicSpec{Name: name}, func(_ bool, err error) { done(err) })
	}
	rule := access.Rule{Principal: "ann", Type: access.Topic, Matching: access.Literal, Name: "t", Operation: access.OpAll, Deny: true, Host: access.Any}
	err := errors.Join(
		n.Ask(func(done func(error)) { n.Metadata.PutRules(nil, []access.Rule{rule}, done) }),
		n.Ask(func(done func(error)) { create("raises-the-level", done) }))
	if err != nil {
		t.Fatal(err)
	}
	create("t", func(error) {})
	for _, want := range []error{broker.ErrUnknownExchange, access.ErrDenied} {
		err = n.Ask(func(done func(error)) {
			n.Metadata.BindFor(access.Principal{Name: "ann"}, nil, &metadata.Binding{Source: "t", Destination: "q"}, 0, done)
		})
		if bound := n.Metadata.CountBindings(n.Metadata.Exchange("", "t")); bound != 0 || !errors.Is(err, want) {
			t.Errorf("%d bindings, and the answer is %v, want %v", bound, err, want)
		}
	}
}
