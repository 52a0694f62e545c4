package sim

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/testkit/buckettest"
)

// errBucketFault is the error of every call that the simulator makes fail.
var errBucketFault = fmt.Errorf("%w: an injected fault", bucket.ErrUnavailable)

// sharedBucket is a bucket that several clusters may use.
type sharedBucket struct {
	*buckettest.Memory
	// contents holds a hash of each object that was ever written.
	contents map[string]uint32
}

func newSharedBucket(m *buckettest.Memory) *sharedBucket {
	return &sharedBucket{m, map[string]uint32{}}
}

// bucketFault makes calls of the bucket slow, or makes them fail.
type bucketFault struct {
	// node limits the fault to one node, and puts to the puts of keys that contain it. The zero
	// values set no limit.
	node *node
	puts string
	// delay is added to each call, and failures is the probability that the call fails.
	delay    time.Duration
	failures float64
}

const (
	// bucketFaultEvery is the mean time between two faults of the bucket.
	bucketFaultEvery = 25 * time.Second
	// maxWriteLateness is how long after its failure a write may still take effect.
	maxWriteLateness = 8 * time.Second
)

// planFaults adds the faults of the bucket to the schedule.
func (t *tiering) planFaults() {
	w := t.w
	for at := around(t.rng, bucketFaultEvery); at < w.o.Safety-2*time.Second; at += around(t.rng, bucketFaultEvery) {
		w.plan = append(w.plan, plannedFault{
			number: len(w.plan), at: at, kind: bucketDown + faultKind(t.rng.IntN(3)), node: t.rng.IntN(w.o.Nodes),
			lasts: upTo(t.rng, 15*time.Second), a: t.rng.IntN(60), b: t.rng.IntN(1 << 20),
		})
	}
}

// inject starts a planned fault of the bucket. A third of them affect only the given node.
func (t *tiering) inject(f *plannedFault, n *node) {
	var b bucketFault
	if f.a%3 == 0 {
		b.node = n
	}
	switch f.kind {
	case bucketDown:
		b.failures, b.delay = 1, time.Duration(f.b%2)*2*time.Second
	case bucketSlow:
		b.delay = time.Duration(f.b%3000) * time.Millisecond
	default:
		b.failures = 0.3
	}
	t.impair(b, f.lasts)
}

// impair starts a fault of the bucket, which replaces the present one.
func (t *tiering) impair(f bucketFault, lasts time.Duration) {
	t.fault = &f
	t.w.after(lasts, func() {
		if t.fault == &f {
			t.fault = nil
		}
	})
}

// draw returns how long a node's call takes to reach the bucket, and whether it fails.
func (t *tiering) draw(n *node, op buckettest.Op, key string) (latency time.Duration, fails bool) {
	latency = upTo(t.rng, t.w.o.BucketDelay)
	f := t.fault
	if f == nil || t.w.healed || f.node != nil && f.node != n || f.puts != "" && (op != buckettest.Put || !strings.Contains(key, f.puts)) {
		return latency, false
	}
	return latency + f.delay, t.rng.Float64() < f.failures
}

// bucketClient is the bucket as a process sees it. A restore has no process, and meets no fault.
// Contexts are ignored, because no call takes as long as one of the product's timeouts.
type bucketClient struct {
	t *tiering
	p *process
}

// call carries out a request, with latency in both directions. A write that fails, or whose
// process ends meanwhile, may take effect all the same: at once, or seconds later.
func (c bucketClient) call(op buckettest.Op, key string, effect func(late bool) error) error {
	t, p := c.t, c.p
	switch {
	case p == nil || t.auditing:
		return effect(false)
	case p.over() || p.ended:
		return errBucketFault
	}
	latency, fails := t.draw(p.n, op, key)
	if p.sleep(latency) && !fails {
		err := effect(false)
		p.sleep(upTo(t.rng, t.w.o.BucketDelay))
		return err
	}
	t.failed = t.w.clock.Mono()
	if op == buckettest.Put || op == buckettest.Delete {
		switch t.rng.IntN(3) {
		case 0:
			_ = effect(false)
		case 1:
			t.w.after(upTo(t.rng, maxWriteLateness), func() {
				t.w.cover.LateWrites++
				_ = effect(true)
			})
		}
	}
	return errBucketFault
}

// Put implements bucket.Bucket.
func (c bucketClient) Put(_ context.Context, key string, data []byte) error {
	t, data := c.t, slices.Clone(data)
	t.checkWrite(buckettest.Put, key)
	return c.call(buckettest.Put, key, func(late bool) error {
		sum := crc32.ChecksumIEEE(data)
		if earlier, ok := t.bucket.contents[key]; ok && earlier != sum {
			t.w.fail("%s is written again with other content", key)
		}
		t.bucket.contents[key] = sum
		t.w.note("the bucket stores %s, %d bytes", key, len(data))
		err := t.bucket.Put(context.Background(), key, data)
		switch {
		case strings.Contains(key, "/data/"):
			t.w.cover.Uploads++
		case strings.Contains(key, "/cut/") && !late:
			t.addCut(key)
		}
		return err
	})
}

// Get implements bucket.Bucket.
func (c bucketClient) Get(_ context.Context, key string, offset, length int64) (data []byte, err error) {
	err = c.call(buckettest.Get, key, func(bool) (err error) {
		data, err = c.t.bucket.Get(context.Background(), key, offset, length)
		return err
	})
	return data, err
}

// Delete implements bucket.Bucket.
func (c bucketClient) Delete(_ context.Context, key string) error {
	t := c.t
	t.checkWrite(buckettest.Delete, key)
	if strings.Contains(key, "/data/") && t.deleted[key] == nil && !c.p.over() {
		t.w.cover.ObjectsDeleted++
		for g := range t.w.groupCount() {
			applied := ^record.Index(0) // without a replica or a leader to ask, any node may lag
			if grp := c.p.host.Group(g); grp != nil {
				applied = grp.Applied()
			} else if l := t.w.leader(g); l != nil {
				applied = l.host.Group(g).Applied()
			}
			t.deleted[key] = append(t.deleted[key], applied)
		}
	}
	return c.call(buckettest.Delete, key, func(bool) error {
		t.w.note("the bucket deletes %s", key)
		return t.bucket.Delete(context.Background(), key)
	})
}

// List implements bucket.Bucket.
func (c bucketClient) List(_ context.Context, prefix string, each func(bucket.Info) error) error {
	return c.call(buckettest.List, prefix, func(bool) error { return c.t.bucket.List(context.Background(), prefix, each) })
}

// checkWrite fails the run if a restored copy changes the original's timeline.
func (t *tiering) checkWrite(op buckettest.Op, key string) {
	if t.original != 0 && strings.HasPrefix(key, fmt.Sprintf("%016x/", t.original)) {
		t.w.fail("a copy changes the original's timeline: %s %s", op, key)
	}
}
