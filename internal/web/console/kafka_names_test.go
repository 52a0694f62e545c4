package console_test

import (
	"net/url"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// TestTopicWithAnAlias: pages use a topic's own name, even if that is another topic's Kafka
// name.
func TestTopicWithAnAlias(t *testing.T) {
	w := start(t)
	b := w.s.Broker()
	for _, name := range []string{"a:b", "a+b"} {
		if err := broker.Await(func(done func(error)) {
			b.CreateStream(nil, "", name, func(_ *shard.Topic, _ bool, err error) { done(err) })
		}); err != nil {
			t.Fatal(err)
		}
	}
	if err := broker.AwaitContext(t.Context(), func(done func(error)) {
		topics := []metadata.NewTopic{{Name: "a.b", Partitions: 1, Replication: -1, AnyKafkaName: true}}
		b.Metadata.CreateTopics(nil, topics, false, func(r []metadata.TopicResult) { done(r[0].Err) })
	}); err != nil {
		t.Fatal(err)
	}
	w.see("queue?name=a%2Bb", "Kafka name", b.Metadata.TopicOf("", "a+b").Spelled.Name)
	w.see("topics", "name=a.b")
	w.do("grow-topic", url.Values{"name": {"a.b"}, "partitions": {"3"}}, "a.b has 3 partitions", "Its Kafka name is a.b-")
	w.do("delete-topic", url.Values{"name": {"a.b"}}, "The topic a.b was deleted")
	if b.Metadata.TopicOf("", "a.b") != nil || b.Metadata.TopicOf("", "a:b") == nil {
		t.Error("the wrong object was deleted")
	}
}
