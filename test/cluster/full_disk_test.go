package cluster

import (
	"bytes"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// withSmallDisk starts three nodes, of which the last has a disk of 200 MiB.
func withSmallDisk(t *testing.T, flags ...string) (first, second, small *harness.Server) {
	t.Helper()
	dir := harness.SmallDisk(t, "200m")
	first = harness.Start(t, append(flags, fewShards...)...)
	second = join(t, invite(t, first, "--listen", harness.Reserve(t)), flags...)
	small = harness.StartIn(t, dir, append(flags, "--cluster-join", invite(t, first), "--cluster-listen", harness.Reserve(t))...)
	until(t, first, "healthy", healthy)
	return first, second, small
}

// overfill writes more to the topic "fill" than the small disk holds, between records of the topic "kept".
func overfill(t *testing.T, large, small *harness.Server) (kept []string) {
	t.Helper()
	command(t, large, "", "topic", "create", "fill", "kept", "--partitions", "2")
	c := kafkaClient(t, []*harness.Server{large}, kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	value := bytes.Repeat([]byte("full "), 180_000)
	for i := range 125 {
		kept = append(kept, label(i))
		check(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "kept", Value: []byte(label(i))},
			&kgo.Record{Topic: "fill", Value: value}, &kgo.Record{Topic: "fill", Partition: 1, Value: value}).FirstErr())
	}
	eventually(t, "the small disk is full", func() bool { return storeMetric(t, small, "polylog_cluster_shards_starved") == 2 })
	return kept
}

// TestOneFullDisk: a full node serves current data, also after a restart, and a deletion relieves it.
func TestOneFullDisk(t *testing.T) {
	t.Parallel()
	first, second, small := withSmallDisk(t)
	kept := overfill(t, first, small)
	small.Kill()
	small.Restart()
	until(t, first, "degraded", func(s *status) bool { return strings.Contains(s.Why, "node 3 has a full disk") })
	addEntries(t, first, "elsewhere", 2)
	addEntries(t, small, "here", 2)
	wantEntries(t, small, repeated("elsewhere", 2), repeated("here", 2))
	eventually(t, "the full node is ready", func() bool {
		code, _ := readiness(t, small)
		return code == http.StatusOK
	})
	wantRefusal(t, small, "cluster safe-to-stop 1", "full disk")

	command(t, small, "", "topic", "delete", "fill")
	until(t, first, "healthy", healthy)
	first.Kill()
	second.Kill()
	small.Stop()
	recoverFrom(t, small)
	wantValues(t, small, "kept", kept)
	wantEntries(t, small, repeated("elsewhere", 2), repeated("here", 2))
}

// TestRecoversFromAFullDisk: the only folder left has discarded records whose deletion its log lacks.
func TestRecoversFromAFullDisk(t *testing.T) {
	long(t)
	t.Parallel()
	first, second, small := withSmallDisk(t, "--disk-refuse-free", "100MiB", "--disk-warn-free", "100MiB")
	write(t, first, "trimmed", tenValues("v"))
	write(t, first, "whole", tenValues("w"))
	other := filepath.Join(filepath.Dir(small.Data()), "other")
	check(t, os.WriteFile(other, make([]byte, 80<<20), 0o600))
	overfill(t, first, small)
	command(t, first, "", "topic", "trim", "trimmed", "--before", "4")
	eventually(t, "the records are discarded", func() bool { return strings.Contains(small.Log(), "are discarded") })
	first.Kill()
	second.Kill()
	small.Stop()
	check(t, os.Remove(other))
	recoverFrom(t, small)
	wantValues(t, small, "trimmed", tenValues("v")[4:])
	wantValues(t, small, "whole", tenValues("w"))
}

// TestRepairsAFullNode: a fourth node takes over replicas until the full one has room.
func TestRepairsAFullNode(t *testing.T) {
	long(t)
	t.Parallel()
	flags := []string{"--cluster-repair-after", "5s", "--cluster-balance", "off"}
	first, _, small := withSmallDisk(t, flags...)
	kept := overfill(t, first, small)
	join(t, invite(t, first), flags...)
	until(t, first, "repaired", func(s *status) bool {
		return s.Health == "ok" && s.Settled && len(s.Nodes) == 4 && s.Nodes[3].Keeps > 1
	})
	wantValues(t, small, "kept", kept)
}
