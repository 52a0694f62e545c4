package tierstest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

const (
	smallDisk = 30 << 20
	// A producer writes one object in produceTime, which is 8 MiB a second. An upload has two steps in
	// the background, so with stepTime the bucket takes a quarter of that.
	produceTime = 4 * time.Millisecond
	stepTime    = 8 * time.Millisecond
)

// producer writes as fast as back-pressure lets it to a node with a small disk and a slow bucket.
type producer struct {
	*node
	p *shard.Partition
	// step is how long each step of the bucket takes.
	step time.Duration
	// pauses counts how often the node has paused the producer.
	pauses int
}

func startProducer(t *testing.T, settings ...string) *producer {
	t.Helper()
	n := start(t, "a")
	x, clock := &producer{node: n, step: stepTime}, n.Clock
	n.options.Background = func(f func()) { clock.AfterFunc(x.step, f) }
	n.restart("a")
	x.p = n.create("t", settings...)
	n.disk.usage = func() vfs.DiskUsage {
		used := uint64(n.Store.LocalBytes(x.p.ID(), 0, x.p.Replica().HighWatermark()))
		return vfs.DiskUsage{AvailBytes: smallDisk - used, TotalBytes: smallDisk, UsedBytes: used}
	}
	n.Advance(5 * time.Second)
	return x
}

// produce writes the given number of bytes, or until the first error.
func (x *producer) produce(bytes int) error {
	value := strings.Repeat("x", objectBytes)
	for ; bytes > 0; bytes -= len(value) {
		if _, err := x.Append(x.p, brokertest.At(x.Clock.Now().UnixMilli(), value)); err != nil {
			return err
		}
		resumed := false
		if x.Accepting(func() { resumed = true }) {
			x.Advance(produceTime)
			continue
		}
		for x.pauses++; !resumed; {
			x.Advance(produceTime)
		}
	}
	return nil
}

func TestProducersThatOutrunTheUploadsAreSlowed(t *testing.T) {
	x := startProducer(t)
	if err := x.produce(smallDisk * 3 / 4); err != nil || x.pauses > 0 || x.Tiers.Status().Slowed > 0 {
		t.Fatalf("with room on the disk, the producer was paused %d times: %v", x.pauses, err)
	}
	if err := x.produce(smallDisk); err != nil || x.Tiers.Status().Slowed == 0 {
		t.Fatalf("after %d pauses: %v", x.pauses, err)
	}
	x.wantWhole(x.p)
}

func TestARequestWaitsLikeAConnection(t *testing.T) {
	x := startProducer(t)
	if err := x.produce(smallDisk * 5 / 4); err != nil {
		t.Fatal(err)
	}
	for x.Accepting(func() {}) {
		x.write(x.p, 1)
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	x.AwaitAccepting(canceled)
	accepted := make(chan bool, 1)
	go func() {
		x.AwaitAccepting(t.Context())
		accepted <- x.Accepting(func() {})
	}()
	for len(accepted) == 0 {
		x.Advance(produceTime)
	}
	if !<-accepted {
		t.Fatal("the request continued while producers had to wait")
	}
}

func TestProducersAreRefusedIfWaitingCannotHelp(t *testing.T) {
	failing, untiered := startProducer(t), startProducer(t, "remote.storage.enable=false")
	failing.bucket().SetFaults(func(buckettest.Call) buckettest.Fault { return buckettest.Fault{Err: bucket.ErrUnavailable} })
	for name, x := range map[string]*producer{"a failing bucket": failing, "an untiered topic": untiered} {
		if err := x.produce(smallDisk); !errors.Is(err, broker.ErrDiskFull) || x.pauses > 0 {
			t.Errorf("with %s, the producer was paused %d times: %v", name, x.pauses, err)
		}
	}

	hanging := startProducer(t)
	hanging.step = time.Hour
	if err := hanging.produce(smallDisk); !errors.Is(err, broker.ErrDiskFull) || !hanging.Accepting(nil) {
		t.Errorf("with a hanging bucket: %v", err)
	}
}
