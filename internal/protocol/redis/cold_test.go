package redis

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

// newColdRig returns a restarted server with the stream s and its group g. The entries 1-1 to 4-1
// are only in the bucket, each in an object of its own.
func newColdRig(t *testing.T) (*polledRig, *buckettest.Memory) {
	t.Helper()
	fs, objects := vfs.NewMem(), buckettest.NewMemory(nil)
	tiered := func(o *broker.Options) {
		o.Tiers.URL, o.Tiers.ObjectBytes = "memory", 1000
		o.Tiers.Open = func(string) (bucket.Bucket, error) { return objects, nil }
		o.Cold = store.ColdOptions{FS: vfs.NewMem(), Dir: "cold"}
	}
	const entries = 4
	t.Run("before the restart", func(t *testing.T) {
		b, end := openBroker(t, fs, tiered, func(o *broker.Options) { o.Tiers.ObjectBytes = 1 })
		t.Cleanup(end)
		address, _ := serveOver(t, b, b)
		c := dial(t, address)
		for i := range entries {
			c.do("XADD", "s", fmt.Sprint(i+1, "-1"), "a", "b")
		}
		c.do("XGROUP", "CREATE", "s", "g", "0")
		for tick := time.Tick(10 * time.Millisecond); b.Metadata.Topic("s").Partitions[0].Replica().TieredEnd() < entries; {
			<-tick
		}
	})
	var st *store.Store
	b, end := openBroker(t, fs, tiered, func(o *broker.Options) { st = o.Store })
	t.Cleanup(end)
	p := b.Metadata.Topic("s").Partitions[0]
	st.SetLocalStart(p.Shard(), 1, p.ID(), entries)
	address, server := serveOver(t, b, b)
	return pollServer(t, address, server), objects
}

func TestWritesDoNotNeedTheBucket(t *testing.T) { //nolint:tparallel // the rig's subtest must end before the restart
	t.Parallel()
	r, objects := newColdRig(t)
	objects.Fail(bucket.ErrUnavailable)
	r.other.do("CONFIG", "SET", "stream-node-max-entries", "1")
	for _, x := range [][2]string{
		{"XLEN s", ":4"},
		{"XADD s MAXLEN 4 5-1 a b", "$3 5-1"},
		{"XADD s MINID ~ 4 6-1 a b", "$3 6-1"},
		{"XLEN s", ":3"},
		{"XRANGE s - +", "-TRYAGAIN"},
	} {
		r.other.send(strings.Fields(x[0])...)
		if got := strings.Join(r.other.answer(), " "); !strings.HasPrefix(got, x[1]) {
			t.Errorf("%s: got %q, want %q", x[0], got, x[1])
		}
	}
}

func TestThePollerLeavesTieredEntries(t *testing.T) { //nolint:tparallel // the rig's subtest must end before the restart
	t.Parallel()
	r, objects := newColdRig(t)
	if got := r.poll(commandBytes("XREADGROUP GROUP g c COUNT 1 STREAMS s >")); got != needsGoroutine {
		t.Fatalf("the coroutine is in state %d after %d requests", got, objects.Calls(buckettest.Get))
	}
	r.finish(nil)
	r.expect(firstEntryReply)
}
