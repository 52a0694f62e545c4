package opstest

import (
	"strings"
	"testing"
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
