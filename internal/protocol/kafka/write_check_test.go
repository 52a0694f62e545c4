package kafka

import (
	"errors"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
)

func TestShareDeadLetterIsChecked(t *testing.T) {
	r := newShareRig(t, "errors.deadletterqueue.topic.name=compacted") // the dead letter does not copy the record, so it has no key
	consent := metadata.Config{Name: "errors.deadletterqueue.group.enable", Value: "true"}
	r.topic("compacted", 1, consent, metadata.Config{Name: "cleanup.policy", Value: "compact"})
	r.topic("plain", 1, consent)
	r.batches("ab")
	a := r.join("a")
	r.is(a.take(9), "a1 b1")
	r.is(a.ack(0, 0, reject), errNone)
	refusals := make(chan []sharegroups.Refusal, 1)
	r.broker.ShareGroups.ShareRefusals(func(all []sharegroups.Refusal, _ error) { refusals <- all })
	if all := <-refusals; len(all) != 1 || all[0].Group != "g" || all[0].Waiting != 1 || !errors.Is(all[0].Reason, broker.ErrInvalidRecord) {
		t.Fatalf("a letter without a key for a compacted topic: %+v", all)
	}
	r.configure("errors.deadletterqueue.topic.name=plain")
	r.is(a.ack(1, 1, accept), errNone)
	r.is(strings.Contains(r.awaitRecord("plain", 0), "offset=0"), true)
	r.is(r.broker.Metadata.Topic("compacted").Partitions[0].Replica().HighWatermark(), 0)
}
