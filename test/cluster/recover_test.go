package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// tenValues returns ten lines that begin with a prefix.
func tenValues(prefix string) (lines []string) {
	for i := range 10 {
		lines = append(lines, fmt.Sprint(prefix, i))
	}
	return lines
}

func write(t *testing.T, s *harness.Server, topic string, values []string) {
	t.Helper()
	command(t, s, strings.Join(values, "\n"), "produce", topic)
}

func wantValues(t *testing.T, s *harness.Server, topic string, want ...[]string) {
	t.Helper()
	wantOnce(t, topic, strings.Fields(command(t, s, "", "consume", topic, "--exit")), slices.Concat(want...))
}

// wantRefusal runs a command that must fail, and print the given texts.
func wantRefusal(t *testing.T, s *harness.Server, command string, texts ...string) {
	t.Helper()
	var printed string
	defer func() {
		if t.Failed() {
			t.Logf("polylog %s prints:\n%s", command, printed)
		}
	}()
	eventually(t, "polylog "+command+" is refused", func() bool {
		out, errs, code := s.CLI("", strings.Fields(command)...)
		printed = out + errs
		if code == 0 {
			t.Fatal("the command succeeds")
		}
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(printed, text) })
	})
}

// TestRecoversShards: three of five nodes are lost. The metadata and one shard continue from a replica,
// and the other shard from the backup.
func TestRecoversShards(t *testing.T) {
	long(t)
	t.Parallel()
	flags := append([]string{"--cluster-balance", "off", "--tier-url", "file://" + t.TempDir(), "--backup-interval", "1h"}, fewShards...)
	servers := three(t, flags...)
	grow(t, servers, 5, func(uint64, *harness.Server) {}, flags...)
	ask := servers[5]
	until(t, ask, "led by five voters", func(s *status) bool { return s.Settled && len(s.Shards[0].Voters) == 5 })
	command(t, ask, "", "topic", "create", "first", "--partitions", "1")
	command(t, ask, "", "topic", "create", "second", "--partitions", "1")
	command(t, ask, "", "cluster", "move", "2", "--from", "1", "--to", "4")
	write(t, ask, "first", tenValues("a"))
	write(t, ask, "second", tenValues("a"))
	command(t, ask, "", "backup", "now")
	write(t, ask, "second", tenValues("b")) // in the log after the base
	command(t, ask, "", "backup", "now")
	write(t, ask, "first", tenValues("b"))
	write(t, ask, "second", tenValues("lost"))
	safe(t, ask, 2)
	wantRefusal(t, ask, "cluster recover --shard 1", "all nodes with a replica of shard 1 run")

	for id := uint64(2); id <= 4; id++ {
		servers[id].Kill()
	}
	wantRefusal(t, ask, "cluster recover --shard 1", "recover shard 0 first")
	wantRefusal(t, ask, "cluster recover --shard 0", "--lose-nodes 2,3,4", "shards 1,2")
	wantRefusal(t, ask, "cluster recover --shard 0 --lose-nodes 2,3", "nothing was changed")
	command(t, ask, "", "cluster", "recover", "--shard", "0", "--lose-nodes", "2,3,4")
	wantRefusal(t, ask, "cluster recover --shard 1", "--lose-nodes 2,3", "node 1, from its replica", `"first"`)
	command(t, ask, "", "cluster", "recover", "--shard", "1", "--lose-nodes", "2,3")
	wantRefusal(t, ask, "cluster recover --shard 2", "--lose-nodes 2,3,4", "from the backup", `"second"`)
	out := command(t, ask, "", "cluster", "recover", "--shard", "2", "--lose-nodes", "2,3,4")
	if !strings.Contains(out, "continues at offset 20\n") {
		t.Errorf("the recovery does not say where the topic continues:\n%s", out)
	}

	write(t, ask, "first", tenValues("c"))
	write(t, ask, "second", tenValues("c"))
	if err := servers[2].TryRestart(); err == nil {
		eventually(t, "a lost node is turned away", servers[2].Exited)
	}
	servers[6] = join(t, invite(t, ask), flags...)
	until(t, ask, "healthy", healthy)
	servers[1].Kill()
	wantValues(t, servers[6], "first", tenValues("a"), tenValues("b"), tenValues("c"))
	wantValues(t, servers[6], "second", tenValues("a"), tenValues("b"), tenValues("c"))
	command(t, servers[6], "", "backup", "now")
	command(t, servers[6], "", "backup", "verify")
}
