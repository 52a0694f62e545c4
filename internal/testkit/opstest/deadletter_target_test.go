package opstest

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

// A script may create a dead-letter target after its source, so a missing one is accepted, with warnings.
func TestMissingDeadLetterTarget(t *testing.T) {
	t.Parallel()
	n := single(t)
	for flag, noun := range map[string]string{"--dead-letter-queue": "queue", "--dead-letter-exchange": "exchange"} {
		source, warning := "to-"+noun, "dead-letter "+noun+" 'nosuch'"
		n.contains(n.fails(0, "queue", "create", source, flag, "nosuch"), "warning: the "+warning, "dropped")
		n.contains(n.fails(1, "check", "dead-letters"), warning, source)
		n.contains(n.cli("queue", "describe", source), warning)
		n.contains(n.page("/queue", "name", source), warning)
		n.cli(noun, "create", "nosuch")
		n.cli("check", "dead-letters")
		if out := n.fails(0, "queue", "create", source, flag, "nosuch"); strings.Contains(out, "warning") {
			t.Errorf("with the target, the command prints %s", out)
		}
	}
}

// A target that has a target of its own keeps its dead letters, unless a TTL moves them on.
func TestDeadLettersInAChainedTarget(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.cli("queue", "create", "last")
	n.cli("queue", "create", "second", "--dead-letter-queue", "last")
	n.cli("queue", "create", "retry", "--dead-letter-queue", "second", "--argument", "x-message-ttl=3600000")
	n.cli("queue", "create", "delay", "--dead-letter-queue", "second", "--argument", "x-message-ttl=1")
	for from, to := range map[string]string{"to-second": "second", "to-retry": "retry"} {
		n.cli("queue", "create", from, "--dead-letter-queue", to, "--argument", "x-max-length=1")
	}
	n.enqueue("to-retry", "retried", "stays")
	n.queueHolds("retry", "retried")
	n.enqueue("delay", "delayed")
	n.queueHolds("second", "delayed")
	n.contains(n.cli("check", "dead-letters"), "0 waiting")

	n.enqueue("to-second", "failed", "stays")
	n.reports("dead-letters", apitypes.HarmLag, `"second" holds 1`)
	n.contains(n.fails(1, "check", "dead-letters", "second"), `"second" holds 1`)

	// A message that expires in a queue with workers has failed, and is not merely delayed.
	n.cli("queue", "create", "work", "--dead-letter-queue", "second")
	n.enqueue("work", "taken")
	<-n.get("work")
	n.cli("queue", "alter", "work", "message-ttl=1ms")
	n.enqueue("work", "late")
	n.queueHolds("second", "delayed", "failed", "late")
	n.contains(n.fails(1, "check", "dead-letters"), `"second" holds 2`)
}

// The check reads only a target's newest messages, so it cannot vouch for the others.
func TestDeadLettersBehindClientsMessages(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.cli("queue", "create", "busy", "shared")
	n.cli("queue", "create", "flawless", "--dead-letter-queue", "busy")
	n.cli("queue", "create", "source", "--dead-letter-queue", "shared", "--argument", "x-max-length=1")
	n.enqueue("source", "buried", "stays")
	n.queueHolds("shared", "buried")
	for _, name := range []string{"busy", "shared"} {
		n.produceBatch(name, batchOf(n, record.None, make([]string, 10_000)...))
		n.enqueue(name, "one more")
	}
	n.eventually("the source has counted its dead letter", func() bool { return n.Broker().Queue("/", "source").Stats().Letters == 1 })
	n.reports("dead-letters", apitypes.HarmLag, `"shared" may hold dead letters among 2 messages`)
	n.cli("check", "dead-letters", "busy")
	n.cli("check", "dead-letters", "shared", "--max-messages", "2")
}

// Messages from a delay queue have not failed, so a target without workers is behind, and holds no dead letters.
func TestExpiredMessagesInAChainedTargetWithoutWorkers(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.cli("queue", "create", "last")
	for _, target := range texts("parked", "work") {
		n.cli("queue", "create", target, "--dead-letter-queue", "last")
		n.cli("queue", "create", "to-"+target, "--dead-letter-queue", target, "--argument", "x-message-ttl=1")
		n.awaitAccounting(target)
	}
	n.enqueue("work", "done")
	n.takeFirst("work")
	n.awaitAcknowledged("work")
	for _, target := range texts("parked", "work") {
		n.enqueue("to-"+target, "expired")
		n.queueHolds(target, "expired")
	}
	n.contains(n.cli("check", "dead-letters"), "0 waiting")
	n.cli("check", "dead-letters", "--max-lag", "0s")
	n.contains(n.fails(1, "check", "flows", "parked", "--max-lag", "0s"), "no-consumer")
}

// A restart does not turn a work queue into a delay queue.
func TestExpiredMessagesInAChainedTargetAfterARestart(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	n := startOn(t, fs, 0, &sharedLog{})
	n.cli("queue", "create", "last")
	n.cli("queue", "create", "second", "--dead-letter-queue", "last")
	n.cli("queue", "create", "work", "--dead-letter-queue", "second")
	n.awaitAccounting("work")
	n.enqueue("work", "done")
	n.takeFirst("work")
	n.awaitAcknowledged("work")
	n.cli("queue", "alter", "work", "message-ttl=1ms")
	n.enqueue("work", "late")
	n.queueHolds("second", "late")
	n.Stop()
	startOn(t, fs, 0, &sharedLog{}).reports("dead-letters", apitypes.HarmLag, `"second" holds 1`)
}
