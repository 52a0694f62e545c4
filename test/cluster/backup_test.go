package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/test/harness"
)

// shown returns the output of a command in JSON.
func shown[T any](t *testing.T, s *harness.Server, args string) (v T) {
	t.Helper()
	check(t, json.Unmarshal([]byte(command(t, s, "", strings.Fields(args+" --format json")...)), &v))
	return v
}

// partitionsOf describes the partitions of a topic.
func partitionsOf(t *testing.T, s *harness.Server, name string) []apitypes.Partition {
	t.Helper()
	var described apitypes.Topic
	check(t, json.Unmarshal(manage(t, s, "GET", "/v1/topics/"+name, ""), &described))
	return described.Partitions
}

// writeToEach writes values to each partition of a topic, and returns them all.
func writeToEach(t *testing.T, s *harness.Server, name, prefix string) (all []string) {
	t.Helper()
	for p := range partitionsOf(t, s, name) {
		values := tenValues(fmt.Sprint(prefix, p, "-"))
		command(t, s, strings.Join(values, "\n"), "produce", name, "--partition", fmt.Sprint(p))
		all = append(all, values...)
	}
	return all
}

// TestBackupOfSpreadShards: no node has every shard, and shards were added after the first cut. Every
// node and a gateway answer for the whole bucket, which restores everything. One folder does not.
func TestBackupOfSpreadShards(t *testing.T) {
	long(t)
	t.Parallel()
	url := "file://" + t.TempDir()
	keyFile := filepath.Join(t.TempDir(), "key")
	check(t, os.WriteFile(keyFile, []byte(strings.Repeat("5a", 32)), 0o600))
	flags := append([]string{"--tier-url", url, "--backup-interval", "1h", "--backup-key-file", keyFile}, fewShards...)
	servers := three(t, flags...)
	eventually(t, "tier.url is in effect", func() bool { return shown[apitypes.Tier](t, servers[1], "tier status").Enabled })
	command(t, servers[1], "", "topic", "create", "old", "--partitions", "2", "-c", "local.retention.bytes=0")
	first := writeToEach(t, servers[1], "old", "a")
	eventually(t, "both partitions are tiered", func() bool { return shown[apitypes.TierReport](t, servers[1], "tier verify").Objects == 2 })
	early := shown[apitypes.Cut](t, servers[1], "backup now")

	servers[4] = join(t, invite(t, servers[1]), flags...)
	until(t, servers[4], "spread over all nodes", func(s *status) bool { return len(s.Shards) == 9 && evenly(4)(s) })
	gateway := join(t, invite(t, servers[1]), "--cluster-gateway", "--backup-key-file", keyFile)
	servers[5] = gateway
	command(t, gateway, "", "topic", "create", "new", "--partitions", "6", "-c", "local.retention.bytes=0")
	command(t, gateway, "", "topic", "create", "local", "--partitions", "8")
	if parts := partitionsOf(t, gateway, "new"); !slices.ContainsFunc(parts, func(p apitypes.Partition) bool { return p.Shard > 2 }) {
		t.Fatalf("no partition is in an added shard: %+v", parts)
	}
	want := map[string][]string{"old": first, "new": writeToEach(t, gateway, "new", "b"), "local": writeToEach(t, gateway, "local", "b")}
	eventually(t, "the added shards are tiered", func() bool {
		return shown[apitypes.TierReport](t, gateway, "tier verify --read").Objects == 8
	})
	askAboutTheBucket(t, servers, 8)
	command(t, gateway, "", "backup", "now", "--full")
	for name := range want { // these are in the logs after the bases
		want[name] = slices.Concat(want[name], writeToEach(t, gateway, name, "c"))
	}
	command(t, gateway, "", "backup", "now")
	for _, s := range servers {
		s.Kill()
	}

	wantRefusal(t, servers[1], "cluster recover --lose-the-others --data-dir "+servers[1].Data(), "is no whole backup")
	restore := []string{"--restore-from", url, "--restore-timeline", early.Timeline}
	before := harness.Start(t, append(restore, "--backup-key-file", keyFile,
		"--restore-mode", "copy", "--restore-at", early.Time.Format(time.RFC3339Nano))...)
	wantValues(t, before, "old", first)
	wantRefusal(t, before, "topic describe new", "new")
	before.Kill()
	restoreSpreadShards(t, want, append(restore, "--restore-mode", "take-over"), "--backup-key-file", keyFile)
}

// askAboutTheBucket checks that all nodes know of the given number of tiered objects, and of the backup.
func askAboutTheBucket(t *testing.T, servers map[uint64]*harness.Server, objects int64) {
	t.Helper()
	for id, s := range servers {
		eventually(t, fmt.Sprintf("node %d counts the objects of all shards", id), func() bool {
			tier := shown[apitypes.Tier](t, s, "tier status")
			return tier.Objects == objects && len(tier.Warnings) == 0
		})
		if b := shown[apitypes.Backup](t, s, "backup status"); b.Cuts == 0 || b.Error != "" || len(b.Warnings) > 0 {
			t.Errorf("the backup at node %d is %+v", id, b)
		}
		for _, args := range []string{"tier verify", "tier take-over", "backup verify", "backup list", "check tier", "check backup"} {
			command(t, s, "", strings.Fields(args)...)
		}
	}
}

// restoreSpreadShards restores a cluster of eight shards, which must replicate them and back them up again.
func restoreSpreadShards(t *testing.T, want map[string][]string, restore []string, flags ...string) {
	t.Helper()
	restored := harness.Start(t, slices.Concat(restore, flags)...)
	second := join(t, invite(t, restored, "--listen", harness.Reserve(t)), flags...)
	join(t, invite(t, restored), flags...)
	if st := until(t, restored, "healthy", healthy); len(st.Shards) != 9 {
		t.Errorf("the restored cluster has %d groups", len(st.Shards))
	}
	command(t, second, "", "backup", "resume")
	for name, values := range want {
		wantValues(t, second, name, values, writeToEach(t, second, name, "d"))
	}
	command(t, second, "", "backup", "now")
	command(t, second, "", "backup", "verify")
}
