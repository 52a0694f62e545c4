package definitions_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

func TestMirrorAltersSNSTopicsInPlace(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/exchanges/%2F/t", `{"type":"fanout","durable":true,"arguments":{"x-sns-DisplayName":"before"}}`)
	m.ok(201, "PUT", "/api/queues/%2F/copied", `{"durable":true}`)
	m.ok(201, "POST", "/api/bindings/%2F/e/t/q/copied", `{"arguments":{"own":1,"x-sns-FilterPolicy":"{\"k\":[\"before\"]}"}}`)
	earlier := definitions.SharedDefinitions(m.node, "")

	m.ok(201, "PUT", "/api/queues/%2F/own", `{"durable":true}`)
	m.ok(201, "POST", "/api/bindings/%2F/e/t/q/own", `{}`)
	m.ok(201, "POST", "/api/bindings/%2F/e/amq.direct/e/t", `{}`)
	changed := func(document []byte) []byte { return bytes.ReplaceAll(document, []byte("before"), []byte("after")) }
	want := changed(definitions.SharedDefinitions(m.node, ""))
	if err := definitions.FollowCopied(m.node, earlier, changed(earlier)); err != nil {
		t.Fatal(err)
	}
	if got := definitions.SharedDefinitions(m.node, "other"); !bytes.Equal(got, want) {
		t.Errorf("the standby has\n%s\nwant\n%s", got, want)
	}
}

// A mirror creates a topic with a denial only if the source has every route to it, and drops the bindings of a plain
// exchange that had the name.
func TestMirrorChecksRoutesToADeniedSNSTopic(t *testing.T) {
	const deadLetters = `{"durable":true,"arguments":{"x-dead-letter-exchange":"t"}}`
	source, standby := start(t), start(t)
	source.ok(201, "PUT", "/api/exchanges/%2F/t", `{"type":"fanout","durable":true,"arguments":{"x-sns-Region":"us-east-1"}}`)
	standby.ok(201, "PUT", "/api/exchanges/%2F/t", `{"type":"fanout","durable":true}`)
	earlier := definitions.SharedDefinitions(standby.node, "")
	for _, ok := range []func(path, body string){
		func(path, body string) { source.ok(201, "PUT", path, body) },
		func(path, body string) { standby.ok(201, "PUT", path, body) },
	} {
		ok("/api/queues/%2F/own", deadLetters)
		ok("/api/exchanges/%2F/both", `{"type":"direct","durable":true,"arguments":{"alternate-exchange":"t"}}`)
		ok("/api/policies/%2F/both", `{"pattern":"^work$","definition":{"dead-letter-exchange":"t"}}`)
	}
	standby.ok(204, "POST", "/api/definitions",
		`{"access_rules":[{"principal":"ann","permission":"deny","operation":"all","resource":"topic","pattern":"literal","name":"t","host":"*"}]}`)
	standby.ok(201, "POST", "/api/bindings/%2F/e/t/e/both", `{}`)

	document := definitions.SharedDefinitions(source.node, "")
	err := definitions.FollowCopied(standby.node, earlier, document)
	if err == nil || !strings.Contains(err.Error(), "the queue 'own' routes") {
		t.Errorf("with a route of the standby's own: %v", err)
	}
	standby.ok(204, "DELETE", "/api/queues/%2F/own", "")
	createQueueCopy(t, standby.node.Broker(), source.node.Broker().Queue("/", "own"))
	if err := definitions.FollowCopied(standby.node, earlier, document); err != nil {
		t.Fatal(err)
	}
	if m := standby.node.Broker().Metadata; !m.Frozen().Restricts("/", "t") || m.CountBindings(m.Exchange("/", "t")) != 0 {
		t.Error("the topic is missing, or has kept the plain exchange's binding")
	}
}

const deniedTopic = `{"sns_topics":[{"name":"t"}],
	"access_rules":[{"principal":"ann","permission":"deny","operation":"all","resource":"topic","pattern":"literal","name":"t","host":"*"}]}`

func TestMirrorBindsNothingToAnExchangeThatHasADeniedTopicsName(t *testing.T) {
	source, standby := start(t), start(t)
	earlier := definitions.SharedDefinitions(standby.node, "")
	standby.ok(201, "PUT", "/api/exchanges/%2F/t", `{"type":"direct","durable":true}`)
	source.ok(204, "POST", "/api/definitions", deniedTopic)
	source.ok(201, "POST", "/api/bindings/%2F/e/t/e/amq.fanout", `{}`)
	source.ok(201, "POST", "/api/bindings/%2F/e/amq.direct/e/t", `{}`)
	m, document := standby.node.Broker().Metadata, definitions.SharedDefinitions(source.node, "")
	bindings := func() int {
		return m.CountBindings(m.Exchange("/", "t")) + m.CountBindings(m.Exchange("/", "amq.direct"))
	}
	if err := definitions.FollowCopied(standby.node, earlier, document); err == nil || bindings() != 0 {
		t.Errorf("%d bindings are copied, and the error is %v", bindings(), err)
	}
	standby.ok(204, "DELETE", "/api/exchanges/%2F/t", "")
	if err := definitions.FollowCopied(standby.node, earlier, document); err != nil || bindings() != 2 {
		t.Errorf("without the exchange, %d bindings are copied, and the error is %v", bindings(), err)
	}
}

// createQueueCopy creates a queue as a mirror does.
func createQueueCopy(t *testing.T, b *broker.Broker, original *queues.Queue) {
	t.Helper()
	q := metadata.NewTopic{
		Name: original.Name(), Partitions: 1, Replication: -1, Queue: original.Settings(), Attributes: original.Definition().AppendTo(nil),
		Mirror: topic.Mirror{Job: 1, Phase: topic.Copying},
	}
	err := broker.Await(func(done func(error)) {
		b.Metadata.CreateTopics(shard.NoClient, []metadata.NewTopic{q}, false, func(r []metadata.TopicResult) { done(r[0].Err) })
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestMirrorCopiesASubscriptionWithoutItsQueue(t *testing.T) {
	source, standby := start(t), start(t)
	earlier := definitions.SharedDefinitions(standby.node, "")
	follow := func(when, want string) {
		t.Helper()
		document := definitions.SharedDefinitions(source.node, "")
		if err := definitions.FollowCopied(standby.node, earlier, document); err != nil {
			t.Fatal(when, err)
		}
		earlier = document
		const path = "/api/exchanges/%2F/t/bindings/source"
		if got := standby.ok(200, "GET", path, ""); got != source.ok(200, "GET", path, "") || !strings.Contains(got, want) {
			t.Errorf("%s, the standby has %s", when, got)
		}
	}
	const binding = `{"arguments":{"x-sns-RawMessageDelivery":"true"}}`
	source.ok(204, "POST", "/api/definitions", `{"sns_topics":[{"name":"t"}],"queues":[{"name":"q","durable":true}]}`)
	source.ok(201, "POST", "/api/bindings/%2F/e/t/q/q", binding)
	source.ok(204, "DELETE", "/api/queues/%2F/q", "")
	follow("without the queue", `"polylog_author":"guest","polylog_by_name":true`)

	source.ok(201, "PUT", "/api/queues/%2F/q", `{"durable":true}`)
	source.ok(201, "POST", "/api/bindings/%2F/e/t/q/q", binding)
	createQueueCopy(t, standby.node.Broker(), source.node.Broker().Queue("/", "q"))
	follow("with a new queue", `"polylog_author":"guest"}`)
	source.ok(204, "DELETE", "/api/queues/%2F/q", "")
	follow("after its deletion", `"polylog_by_name":true`)
	source.ok(204, "DELETE", "/v1/sns-topics/t/subscriptions?subscription=q", "")
	follow("after unsubscribing", "[]")
}
