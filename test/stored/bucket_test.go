package stored

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestWriteBucket writes a bucket, its key and its node's folder. In the newest cut, the first set of objects is in the
// bases and in tiered objects, and the second in the log.
func TestWriteBucket(t *testing.T) {
	t.Parallel()
	all := t.TempDir()
	bucket, key := filepath.Join(all, "bucket"), filepath.Join(all, "backup.key")
	if err := os.Mkdir(bucket, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(key, []byte(strings.Repeat("5a", 32)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	w := begin(t, "--tier-url", "file://"+bucket, "--backup-key-file", key, "--backup-interval", "1h")
	w.fill("old")
	w.tier("old.none", "old.zstd", "old.trimmed", "old.transactions")
	w.cli("backup", "now", "--full")
	w.settleMore("old")
	w.fill("new")
	w.cli("backup", "now")
	w.server.Kill()
	w.must(os.Rename(w.server.Data(), filepath.Join(all, "node")))
	w.pack(all, "bucket")
}

// tier waits until only the bucket has the stable records in partition 0 of each topic.
func (w *world) tier(topics ...string) {
	w.t.Helper()
	for _, topic := range topics {
		w.cli("topic", "alter", topic, "--config", "local.retention.bytes=0")
	}
	for _, topic := range topics {
		const lastStable, localStart = -1, -4
		w.until("the eviction of "+topic, func() bool { return w.offset(topic, localStart) == w.offset(topic, lastStable) })
	}
}

// offset asks for an offset of partition 0, as a reader of committed records.
func (w *world) offset(topic string, timestamp int64) int64 {
	w.t.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = 1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}},
	}}
	resp, err := req.RequestWith(w.ctx, w.kafka)
	w.must(err)
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		w.t.Fatalf("listing the offsets of %s: error %d", topic, p.ErrorCode)
	}
	return p.Offset
}
