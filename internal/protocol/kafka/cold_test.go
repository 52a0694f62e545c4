package kafka

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

// newColdRig returns the topic t, whose partition 0 has "a", "b" and a long value only in the
// bucket, and "c" only on disk. Partition 1 has "hot".
func newColdRig(t *testing.T) (*shareRig, *buckettest.Memory) {
	t.Parallel()
	objects := buckettest.NewMemory(nil)
	r := &shareRig{rig: &rig{fs: vfs.NewMem(), options: func(o *broker.Options) {
		o.Tiers.URL, o.Tiers.ObjectBytes = "memory", 1000
		o.Tiers.Open = func(string) (bucket.Bucket, error) { return objects, nil }
		o.Cold = store.ColdOptions{FS: vfs.NewMem(), Dir: "cold"}
	}}}
	t.Cleanup(func() { r.end() })
	r.begin(t)
	r.id = r.topic("t", 2)
	plain := record.Template(record.None)
	r.produce(9, "t", r.id, batchOf(t, plain, now(), "a", "b", strings.Repeat("x", 1000)), batchOf(t, plain, now(), "hot"))
	p := r.broker.Metadata.Topic("t").Partitions[0]
	for tick := time.Tick(10 * time.Millisecond); p.Replica().TieredEnd() == 0; {
		<-tick
	}
	r.store.SetLocalStart(p.Shard(), 1, p.ID(), p.Replica().TieredEnd())
	r.batches("c")
	return r, objects
}

// holdReads makes reads of tiered objects wait until the returned function is called.
func holdReads(objects *buckettest.Memory) (release func()) {
	held := make(chan struct{})
	objects.SetFaults(func(c buckettest.Call) (f buckettest.Fault) {
		if strings.Contains(c.Key, "/data/") {
			f.Wait = held
		}
		return f
	})
	return func() { close(held) }
}

func TestFetchDoesNotWaitForTheBucket(t *testing.T) {
	r, objects := newColdRig(t)
	release := holdReads(objects)
	req := fetchRequest(12, "t", r.id, 0)
	req.MaxWaitMillis = 600_000
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, fetchPartition(1, 0))
	both := r.ask(req).(*kmsg.FetchResponse).Topics[0].Partitions
	r.is(
		fmt.Sprint(both[0].ErrorCode, both[0].HighWatermark, len(both[0].RecordBatches), values(t, both[1].RecordBatches)),
		"0 4 0 map[0:hot]",
	)

	req.Topics[0].Partitions = req.Topics[0].Partitions[:1]
	sent := r.send(req)
	r.awaitPoll()
	release()
	got := values(t, r.receive(req, sent).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
	r.is(got[0]+got[1]+got[3], "abc")
	for at, want := range map[int64]int64{
		earliestTimestamp:      0,
		earliestLocalTimestamp: 3,
		latestTieredTimestamp:  2,
		earliestPendingUpload:  3,
		0:                      0,
	} {
		r.is(r.listOffset(11, "t", at).Offset, want)
	}
}

func TestFetchDuringAnOutage(t *testing.T) {
	r, objects := newColdRig(t)
	objects.Fail(bucket.ErrUnavailable)
	req := fetchRequest(12, "t", r.id, 0)
	req.MaxWaitMillis = 20
	got := r.fetch(req)
	for got.ErrorCode == errNone && len(got.RecordBatches) == 0 { // the load has not failed yet
		got = r.fetch(req)
	}
	r.is(got.ErrorCode, errKafkaStorageError)
	r.is(r.listOffset(11, "t", 0).ErrorCode, errKafkaStorageError)
	r.is(values(t, r.fetch(fetchRequest(12, "t", r.id, 3)).RecordBatches), "map[3:c]")
}

func TestShareFetchOfTieredRecords(t *testing.T) {
	r, objects := newColdRig(t)
	r.configure("share.auto.offset.reset=earliest", "share.record.lock.duration.ms=600000", "share.session.timeout.ms=600000")
	release := holdReads(objects)
	member := r.join("a")
	r.is(member.take(2), "")
	go func() {
		r.awaitPoll()
		release()
	}()
	if got := member.patiently().take(2); !strings.HasPrefix(got, "a1 b1") {
		t.Errorf("acquired %.20q", got)
	}
}
