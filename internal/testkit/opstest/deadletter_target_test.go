package opstest

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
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
}
