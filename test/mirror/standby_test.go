package mirror

import (
	"errors"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (n node) awaitShovel(state string) {
	n.t.Helper()
	await(n.t, func() string {
		out := n.run("shovel list")
		return unless(strings.Contains(out, state), "the shovel is not %s:\n%s", state, out)
	})
}

// Clients of a standby cannot change its copies, which follow the source's vhosts, users and
// temporary queues.
func TestStandbyFollows(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t, "--redis-flush")
	ch, ctx := source.channel(), t.Context()
	prepareQueues(t, ch)
	prepareStream(t, source.redis())
	_, auto := ch.QueueDeclare("auto", true, true, false, false, nil)
	_, expiring := ch.QueueDeclare("expiring", true, false, false, false, amqp.Table{"x-expires": int32(3_600_000)})
	_, transient := ch.QueueDeclare("transient", false, false, false, false, nil)
	check(t, errors.Join(auto, expiring, transient))
	source.run("topic create plain --partitions 1")
	source.run("queue create idle")
	source.run("shovel set mover src-uri=amqp:// src-queue=idle dest-uri=amqp:// dest-queue=work")
	source.run("vhost create other")
	source.run("queue create inner --vhost other")
	source.pipe("first word\n", "user create ann --tag administrator")
	target.mirror(source.HTTP())
	for _, topic := range []string{"work", "dead", "events", "auto", "expiring", "transient", "inner", "plain", "idle"} {
		target.awaitTopic(topic, apitypes.TopicFollowing, "")
	}
	target.run("mirror status", "--user", "ann:first word")

	r := target.redis()
	target.awaitOffsets()
	refusesAll(t, r, "PEXPIRE events 1", "PERSIST events", "DEL events", "FLUSHALL", "XACK events workers 3-1", "XGROUP CREATE events new 0",
		"XGROUP DESTROY events workers", "XGROUP SETID events workers 0",
		"XGROUP CREATECONSUMER events workers b", "XGROUP DELCONSUMER events workers a",
		"XREADGROUP GROUP workers a STREAMS events >", "XREADGROUP GROUP workers a BLOCK 0 STREAMS events >",
		"XREADGROUP GROUP workers a STREAMS events 0",
		"XCLAIM events workers b 0 3-1", "XAUTOCLAIM events workers b 0 0", "XACKDEL events workers IDS 1 3-1")
	if p := r.XPending(ctx, "events", "workers").Val(); p == nil || p.Consumers["a"] != 1 {
		t.Errorf("the copied group has %+v pending", p)
	}
	for _, command := range []string{
		"queue list", "queue describe work", "stream list", "stream describe events", "topic list", "topic describe plain",
	} {
		target.prints("read-only mirror", command)
	}
	for _, page := range []string{"/queues", "/queue?name=work", "/streams", "/stream?name=events", "/topics", "/topic?name=plain"} {
		target.shows("GET", page, "", "ead-only mirror")
	}
	target.awaitShovel("paused")
	target.refuses("read-only mirror", "queue redrive dead --to work")

	source.call("PUT", "/v1/users/ann", `{"password": "second word", "tags": ["administrator"]}`)
	for _, queue := range []string{"auto", "expiring", "transient", "dead"} {
		_, err := ch.QueueDelete(queue, false, false, false)
		check(t, err)
	}
	target.awaitTopic("dead", apitypes.TopicStopped, "no longer has")
	await(t, func() string {
		m := target.status()
		_, errs, code := target.CLI("", "mirror", "status", "--user", "ann:second word")
		return unless(len(m.Topics) == 6 && len(m.Problems) == 0 && code == 0, "a temporary queue or the old password stays: %s %+v", errs, m)
	})
	if out := target.run("mirror resume --accept-gaps --dry-run " + name); !strings.Contains(out, "1 topic") {
		t.Errorf("gaps would be accepted in:\n%s", out)
	}

	target.run("mirror promote " + name + " work")
	target.run("mirror failover " + name)
	if n := r.XLen(ctx, "events").Val(); n != 3 {
		t.Errorf("after the failover the stream has %d entries", n)
	}
	if out := target.run("queue list") + target.run("topic describe plain"); strings.Contains(out, "mirror") {
		t.Errorf("after the failover:\n%s", out)
	}
	target.run("shovel set mover src-uri=amqp:// src-queue=idle dest-uri=amqp:// dest-queue=work")
	target.awaitShovel("running")
}

// What no mirror copies is no fault until the switch, which names it without the source.
func TestSwitchNamesWhatIsNotCopied(t *testing.T) {
	t.Parallel()
	source, target := start(t), start(t)
	const upstream, dryRun = "parameters/federation-upstream/%2F/branch", "mirror failover --dry-run " + name
	source.put(upstream, `{"value": {"uri": "amqp://"}}`)
	source.run("queue create jobs.fifo --type sqs")
	source.run("topic create plain --partitions 1")
	target.mirror(source.HTTP())
	target.awaitPrinted("the federation upstream 'branch' in vhost '/' is not copied", dryRun)
	target.awaitTopic("plain", apitypes.TopicFollowing, "")
	target.awaitTopic("jobs.fifo", apitypes.TopicFollowing, "")
	target.awaitPrinted("1 running", "check mirrors")
	source.Kill()
	if out := target.run(dryRun + " plain"); strings.Contains(out, "warning") {
		t.Errorf("the failover of one topic warns:\n%s", out)
	}
	target.prints("upstream 'branch'", dryRun)
	target.put(upstream, `{"value": {"uri": "amqp://"}}`)
	out := target.run("mirror failover " + name)
	if strings.Contains(out, "upstream") || !strings.Contains(out, "such as 'jobs.fifo', open without the deduplication ids") {
		t.Errorf("after the upstream was created, the failover prints:\n%s", out)
	}
}

// A source that is restored from a backup repeats its leader epochs. The topic stops all the same,
// and diverged saves all that the source has, whatever the topic's name.
func TestRestoredSource(t *testing.T) {
	t.Parallel()
	for kind, address := range sourceKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			source, target, long := start(t), start(t), strings.Repeat("x", 249)
			write := func(topic string, values ...string) {
				for _, value := range values {
					source.pipe(value+"\n", "produce "+topic)
				}
			}
			source.run("topic create --partitions 1 restored recreated", long)
			write("restored", "a")
			restore := source.backup()
			write("restored", "lost")
			write("recreated", "lost")
			target.mirror(address(source))
			target.awaitTopic("restored", apitypes.TopicFollowing, "")
			target.awaitTopic("recreated", apitypes.TopicFollowing, "")
			target.run("mirror pause " + name)

			restore()
			write("restored", "b", "c")
			source.run("topic delete recreated")
			source.run("topic create recreated --partitions 1")
			write("recreated", "d")
			target.run("mirror resume " + name)
			target.awaitTopic("restored", apitypes.TopicStopped, "another record at offset 1")
			target.run("mirror failover " + name)
			write(long, "e")
			target.run("mirror diverged " + name)
			var saved string
			for _, topic := range target.status().Topics {
				if strings.HasSuffix(topic.Name, ".diverged") {
					saved += target.run("consume --exit " + topic.Name)
				}
			}
			if got := target.run("consume restored --exit"); got != "a\nlost\n" || saved != "d\na\nb\nc\ne\n" {
				t.Errorf("the copy has %q, and the diverged topics have %q", got, saved)
			}
		})
	}
}
