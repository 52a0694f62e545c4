package tiers

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestNewReplicasCopyOnlyTheTail: the first node may still have the tiered records, but does not
// send them. The new nodes serve the tail without the bucket, and the rest from it.
func TestNewReplicasCopyOnlyTheTail(t *testing.T) {
	t.Parallel()
	const fullObject = 33 << 20 / recordBytes
	bucket := newFolder(t)
	first := start(t, "--tier-url", bucket.url(), "--cluster-listen", harness.Reserve(t))
	first.cli("topic create events -p 1 -c remote.log.copy.disable=true")
	first.write("events", fullObject)
	first.cli("topic alter events -c remote.log.copy.disable=false")
	harness.Eventually(t, func() error { return equal("having tiered records", first.offset("events", lastTiered) >= 0, true) })
	tieredEnd := first.offset("events", lastTiered) + 1
	first.cli("topic alter events -c remote.storage.enable=false") // no node evicts from now on
	first.write("events", tailRecords)
	first.retry("backup now --full") // this writes the checkpoint that new replicas start from
	const end = fullObject + tailRecords

	var last *node
	for range 2 {
		last = start(t, "--cluster-join", strings.TrimSpace(first.cli("cluster invite")), "--cluster-listen", harness.Reserve(t))
	}
	first.retry("cluster safe-to-stop 1")
	first.retry("cluster drain 1")
	first.Kill()
	if got := last.offset("events", localStart); got < tieredEnd {
		t.Errorf("a new replica has the records from offset %d on, but those below %d are tiered", got, tieredEnd)
	}
	bucket.fail()
	check(t, readKafka(last, "events", fullObject, end))
	bucket.repair()
	check(t, readKafka(last, "events", 0, end))
}
