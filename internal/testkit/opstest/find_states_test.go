package opstest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

func TestMessageStates(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"queue": statesInQueue, "forgotten removals": stateAfterEviction, "groups": statesOfGroups, "Redis groups": statesOfRedisGroups,
	})
}

// stateOf returns the state of the message at an offset of partition 0, in words.
func (n *node) stateOf(name string, offset int) string {
	n.t.Helper()
	return n.finds(fmt.Sprintf("--in %s --id 0/%d", name, offset), fmt.Sprintf("%s 0/%d", name, offset)).Matches[0].StateText()
}

// awaitAccounting waits until a queue's shard counts removals.
func (n *node) awaitAccounting(name string) {
	n.eventually("the shard counts", func() bool {
		all, err := ops.AwaitAccounts(n.t.Context(), n.Broker(), n.Broker().Queue("/", name).Topic().Partitions, shard.CountsOnly)
		return err == nil && (all[0].Log != nil || all[0].Queue != nil)
	})
}

func statesInQueue(n *node) {
	n.cli("queue", "create", "fates-failed")
	n.cli("queue", "create", "fates", "--argument", "x-dead-letter-exchange=", "--argument", "x-dead-letter-routing-key=fates-failed")
	n.awaitAccounting("fates")
	n.enqueue("fates", "acknowledged", "rejected", "held", "received", "ready")
	n.aws("AmazonSQS.SendMessage", `{"QueueUrl":"fates","MessageBody":"delayed","DelaySeconds":900}`)
	c := n.amqp()
	get := func() uint64 {
		var ok wire.BasicGetOk
		n.must(c.Call(&wire.BasicGet{Queue: []byte("fates")}, &ok))
		_, err := c.Content()
		n.must(err)
		return ok.DeliveryTag
	}
	c.Send(1, &wire.BasicAck{DeliveryTag: get()})
	c.Send(1, &wire.BasicReject{DeliveryTag: get()})
	get()
	n.contains(n.aws("AmazonSQS.ReceiveMessage", `{"QueueUrl":"fates","VisibilityTimeout":3600}`), "received")
	n.eventually("the outcomes have arrived", func() bool {
		return n.stateOf("fates", 0) == "acknowledged" && strings.HasPrefix(n.stateOf("fates", 1), "removed")
	})
	for offset, want := range []string{
		"acknowledged",
		"removed: rejected, dead-lettered to fates-failed",
		"in flight: with the server at ",
		"in flight: with an SQS receiver until 2",
		"ready",
		"delayed",
	} {
		if got := n.stateOf("fates", offset); !strings.HasPrefix(got, want) {
			n.t.Errorf("offset %d is %q, want %q", offset, got, want)
		}
	}
	n.contains(n.stateOf("fates-failed", 0), "ready; dead-lettered by fates (rejected)")
	n.contains(n.page("/search", "find", "held", "in", "fates"), "in flight: with the server", "0/1 rejected, dead-lettered")
	n.exits(0, "", "message find held --in fates", "in flight", "0/1 rejected, dead-lettered to fates-failed")

	n.addUser("colleague", "management")
	n.cli("permission", "set", "colleague", "--only", "--read", "^fates$")
	colleague := n.as("colleague:secret")
	held, rejected := colleague.stateOf("fates", 2), colleague.stateOf("fates", 1)
	if !strings.Contains(held, "a consumer at node") || strings.Contains(rejected, "fates-failed") {
		n.t.Errorf("a user without rights to the connection and the target sees %q and %q", held, rejected)
	}
}

// Every other message is deleted, so that the ranges do not merge and the history overflows.
func stateAfterEviction(n *node) {
	n.cli("queue", "create", "forgetful")
	n.awaitAccounting("forgetful")
	const deleted = removal.MaxRanges + 1
	n.exits(0, strings.Repeat("x\n", 2*deleted), "produce forgetful")
	offsets, sizes := make([]record.Offset, deleted), slices.Repeat([]int{1}, deleted)
	for i := range offsets {
		offsets[i] = record.Offset(2 * i)
	}
	q := n.Broker().Queue("/", "forgetful")
	_, err := broker.AwaitValue(func(done func(int64, error)) { q.Discard(nil, offsets, sizes, done) })
	n.must(err)
	for offset, want := range []string{"unknown: acknowledged or removed", "ready", "removed: deleted"} {
		if got := n.stateOf("forgetful", offset); !strings.HasPrefix(got, want) {
			n.t.Errorf("offset %d is %q, want %q", offset, got, want)
		}
	}
}

func statesOfGroups(n *node) {
	n.cli("topic", "create", "followed")
	n.awaitAccounting("followed")
	n.api("PUT", "/v1/groups/slow", `{"topic":"followed"}`)
	n.exits(0, "a\nb\n", "produce followed")
	n.api("PUT", "/v1/groups/fast", `{"topic":"followed"}`)
	n.api("POST", "/v1/groups/fast/seek", `{"to":"end"}`)
	n.exits(0, "c\n", "produce followed")
	n.cli("topic", "trim", "followed", "--before", "1")
	for offset, want := range []string{
		"removed: deleted on request; fast: committed past; slow: missed",
		"retained; fast: committed past; slow: not yet",
		"retained; fast: not yet; slow: not yet",
	} {
		if got := n.stateOf("followed", offset); got != want {
			n.t.Errorf("offset %d is %q, want %q", offset, got, want)
		}
	}
	if n.Broker().Queue("/", "followed").Settings() != nil {
		n.t.Error("the search has made the topic a queue")
	}
}

func statesOfRedisGroups(n *node) {
	n.redisScript("XADD tasks 1-1 f first;XADD tasks 1-2 f second;XADD tasks 2-0 f third;XADD tasks 3-0 f fourth;" +
		"XGROUP CREATE tasks audit 0;XGROUP CREATE tasks workers 0;XREADGROUP GROUP audit eve COUNT 1 STREAMS tasks >;" +
		"XREADGROUP GROUP workers ann COUNT 2 STREAMS tasks >;XREADGROUP GROUP workers bob COUNT 1 STREAMS tasks >;XACK tasks workers 1-1")
	for offset, want := range []string{
		"retained; audit: pending with eve; workers: committed past", "retained; audit: not yet; workers: pending with ann",
		"retained; audit: not yet; workers: pending with bob", "retained; audit: not yet; workers: not yet",
	} {
		if got := n.stateOf("tasks", offset); got != want {
			n.t.Errorf("offset %d is %q, want %q", offset, got, want)
		}
	}
	n.exits(0, "", "message find second --in tasks", "workers: pending with ann")
	n.contains(n.page("/search", "find", "2-0", "by", "id", "in", "tasks"), "workers: pending with bob")
}
