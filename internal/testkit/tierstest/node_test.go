package tierstest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// A full object holds about 32 of the records that node.write appends.
const (
	objectBytes = 32 << 10
	recordBytes = 1000
	diskBytes   = 100 << 30
)

// node is a cluster of one node, with buckets in memory.
type node struct {
	*brokertest.Node
	t *testing.T
	// options is read at each start.
	options tiers.Options
	buckets map[string]*buckettest.Memory
	disk    *disk
}

// disk is a file system whose usage, in percent, the test sets. Most of its blocks are reserved.
type disk struct {
	vfs.FS
	used uint64
	// usage, if not nil, replaces used.
	usage func() vfs.DiskUsage
}

func (d *disk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if d.usage != nil {
		return d.usage(), nil
	}
	used := diskBytes / 100 * d.used
	return vfs.DiskUsage{AvailBytes: diskBytes - used, TotalBytes: 4 * diskBytes, UsedBytes: used}, nil
}

// start starts a node with a URL, "" or "a", and waits until the URL is in effect.
func start(t *testing.T, url string) *node {
	t.Helper()
	mem := crashfs.New()
	n := &node{
		t:       t,
		disk:    &disk{FS: mem},
		buckets: map[string]*buckettest.Memory{"a": buckettest.NewMemory(nil), "b": buckettest.NewMemory(nil)},
	}
	n.options = tiers.Options{
		URL: url, ObjectBytes: objectBytes, Background: func(f func()) { f() },
		Open: func(url string) (bucket.Bucket, error) { return n.buckets[url], nil },
	}
	n.Node = brokertest.Start(t, brokertest.Options{Mem: mem, FS: n.disk, Broker: func(o *broker.Options) { o.Tiers = n.options }})
	n.Advance(5 * time.Second)
	if s := n.Tiers.Status(); s.URL != url {
		t.Fatalf("status %+v", s)
	}
	return n
}

func (n *node) bucket() *buckettest.Memory { return n.buckets["a"] }

// restart restarts the node with a URL.
func (n *node) restart(url string) {
	n.options.URL = url
	n.Node = n.Restart()
}

// crash cuts the power, and starts the node again.
func (n *node) crash() {
	n.Tiers.Close()
	n.Node = n.Crash(true)
	n.Settle()
}

// create creates a topic with one partition and settings of the form name=value.
func (n *node) create(name string, settings ...string) *shard.Partition {
	n.t.Helper()
	var config []metadata.Config
	for _, c := range changes(settings...) {
		config = append(config, metadata.Config{Name: c.Name, Value: c.Value})
	}
	return n.Create(name, 1, config...).Partitions[0]
}

func (n *node) partition(name string) *shard.Partition { return n.Metadata.Topic(name).Partitions[0] }

// write appends batches of one record.
func (n *node) write(p *shard.Partition, records int) {
	n.t.Helper()
	for range records {
		n.MustAppend(p, brokertest.At(n.Clock.Now().UnixMilli(), strings.Repeat("x", recordBytes)))
	}
}

func (n *node) verify() *tiers.Report {
	n.t.Helper()
	var report *tiers.Report
	if err := n.Ask(func(done func(error)) { n.Tiers.Verify(func(r *tiers.Report, err error) { report = r; done(err) }) }); err != nil {
		n.t.Fatal(err)
	}
	return report
}

// stored returns the number of objects with records in bucket a.
func (n *node) stored() (count int) {
	for _, key := range n.bucket().Keys() {
		if strings.Contains(key, "/data/") {
			count++
		}
	}
	return count
}

// wantWhole checks that each of a partition's records is on the local disk, or in an intact object.
func (n *node) wantWhole(p *shard.Partition) {
	n.t.Helper()
	b, _, _ := n.Tiers.Bucket()
	next := p.Replica().LogStartOffset()
	for _, o := range p.Replica().Tiered() {
		err := store.VerifyObject(context.Background(), b, store.Object{
			Key: o.Key(), Partition: o.Partition, First: o.First, Last: o.Last, MaxTime: o.MaxTime, LastID: o.LastID, Size: o.Size,
		})
		if err != nil || o.First > next {
			n.t.Fatalf("object %+v, where %d is next: %v", o, next, err)
		}
		next = o.Last + 1
	}
	local := p.Replica().LocalStart()
	if local > next {
		n.t.Fatalf("the records from %d to %d are nowhere", next, local)
	}
	if got := len(n.Values(p, local)); got != int(p.Replica().HighWatermark()-local) {
		n.t.Fatalf("there are %d records from %d to %d", got, local, p.Replica().HighWatermark())
	}
	all, err := brokertest.ReadValues(p, p.Replica().LogStartOffset())
	if err != nil || len(all) != int(p.Replica().HighWatermark()-p.Replica().LogStartOffset()) {
		n.t.Fatalf("a consumer reads %d records from %d to %d: %v", len(all), p.Replica().LogStartOffset(), p.Replica().HighWatermark(), err)
	}
	if err := n.Store.Read(new(store.Result), p.ID(), local-1, local, 1, true); local > p.Replica().LogStartOffset() &&
		!errors.Is(err, store.ErrNotLocal) {
		n.t.Fatalf("reading an evicted record from the store: %v", err)
	}
}

// guard gives all objects the same fate.
type guard struct {
	fate tiers.Fate
	err  error
}

func (g *guard) Fates(_ record.ShardID, objects []tier.Released, done func([]tiers.Fate, error)) {
	fates := make([]tiers.Fate, len(objects))
	for i := range fates {
		fates[i] = g.fate
	}
	done(fates, g.err)
}

// skip moves the clock quickly, and then lets the node work for two minutes. A jump of less than
// an hour does not hold retention.
func (n *node) skip(d time.Duration) {
	for ; d > 0; d -= 30 * time.Minute {
		n.Clock.Advance(min(d, 30*time.Minute))
		n.Settle()
	}
	n.Advance(2 * time.Minute)
}
