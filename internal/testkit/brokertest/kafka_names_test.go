package brokertest

import (
	"errors"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// createStreams creates streams all at once, as Redis clients do.
func createStreams(t *testing.T, n *Node, names ...string) {
	t.Helper()
	created := 0
	for _, name := range names {
		n.CreateStream(nil, "", name, func(_ *shard.Topic, _ bool, err error) {
			created++
			if err != nil {
				t.Errorf("creating %s: %v", name, err)
			}
		})
	}
	n.Settle()
	if created != len(names) {
		t.Fatalf("%d of %d creations were answered", created, len(names))
	}
}

// wantKafkaNames fails the test unless Kafka clients see exactly the expected topics. The
// expected map pairs each object's Kafka name with its own name.
func wantKafkaNames(t *testing.T, n *Node, want map[string]string) {
	t.Helper()
	listed := 0
	for seen := range n.Metadata.Topics() {
		listed++
		own := seen.Partitions[0].Topic()
		if want[own.Name] != seen.Name || n.Metadata.Topic(seen.Name) != seen || n.Metadata.TopicByID(own.UUID) != seen {
			t.Errorf("Kafka clients see %s as %s, want %s", own.Name, seen.Name, want[own.Name])
		}
	}
	if listed != len(want) {
		t.Errorf("Kafka clients see %d topics, want %d", listed, len(want))
	}
}

func TestCollidingKafkaNames(t *testing.T) {
	n := Start(t, Options{})
	createStreams(t, n, "chat:订单", "ann.b@x.org", "a:b", "c:d", "e:f")
	n.Create("a.b-300273da", 1)
	createStreams(t, n, "chat:用户", "ann+b@x.org", "a+b", "a.b")
	n.MustDeclare("c.d")
	n.Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: "e.f", Partitions: 1, Replication: -1, AnyKafkaName: true}},
		false, func([]metadata.TopicResult) {})
	n.Settle()
	want := map[string]string{
		"chat:订单": "chat...", "chat:用户": "chat...-a8bea809",
		"ann.b@x.org": "ann.b.x.org", "ann+b@x.org": "ann.b.x.org-623cc579",
		"a:b": "a.b", "a.b": "a.b-2e7336dc", "a.b-300273da": "a.b-300273da", "a+b": "a.b-300273da-2",
		"c:d": "c.d", "c.d": "c.d-713ff6c4", "e:f": "e.f", "e.f": "e.f-e1712ae4",
	}
	wantKafkaNames(t, n, want)
	if _, err := n.TryCreate(want["chat:用户"], 1); !errors.Is(err, broker.ErrTopicExists) {
		t.Errorf("creating a topic under an alias: %v", err)
	}
	// Deleting by a Kafka name deletes the object that Kafka clients see under that name. No
	// other object is renamed.
	if err := n.Delete("a.b"); err != nil {
		t.Fatal(err)
	}
	if err := n.Delete("a.b"); !errors.Is(err, broker.ErrUnknownTopic) {
		t.Errorf("deleting a.b again: %v", err)
	}
	if err := n.Delete(want["ann+b@x.org"]); err != nil {
		t.Fatal(err)
	}
	delete(want, "a:b")
	delete(want, "ann+b@x.org")
	wantKafkaNames(t, n, want)
	n = n.Crash(false)
	n.Settle()
	wantKafkaNames(t, n, want)
	n = n.Restart()
	createStreams(t, n, "a/b", "ann+b@x.org")
	want["a/b"], want["ann+b@x.org"] = "a.b", "ann.b.x.org-623cc579"
	wantKafkaNames(t, n, want)
}

func TestKafkaNamesThatCollideAtOnce(t *testing.T) {
	n, long := Start(t, Options{}), strings.Repeat("n", 248)
	createStreams(t, n, long+":", long+"+")
	wantKafkaNames(t, n, map[string]string{long + ":": long + ".", long + "+": long[:232] + "-a5431300"})
}
