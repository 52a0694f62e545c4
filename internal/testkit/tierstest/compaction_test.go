package tierstest

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

const compact = "cleanup.policy=compact"

// set changes settings of a topic, given as name=value.
func (n *node) set(name string, settings ...string) error {
	_, err := n.Alter(name, changes(settings...)...)
	return err
}

func changes(settings ...string) (all []metadata.ConfigChange) {
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		all = append(all, metadata.ConfigChange{Name: name, Value: value})
	}
	return all
}

func (n *node) compactByDefault() error {
	cmd := &dynamic.Alter{Resource: dynamic.Resource{Level: dynamic.Cluster}, Changes: changes("log." + compact)}
	return n.Ask(func(done func(error)) { n.Metadata.AlterSettings(nil, cmd, false, done) })
}

func TestATieredTopicCannotBecomeCompacted(t *testing.T) {
	n := start(t, "a")
	n.create("t")
	if _, err := n.Grow("t", 3); err != nil {
		t.Fatal(err)
	}
	n.write(n.Metadata.Topic("t").Partitions[2], 100)
	n.Advance(3 * time.Second)
	for _, restart := range []func(){func() {}, n.crash, func() { n.restart("a") }} {
		restart()
		for _, err := range []error{n.set("t", compact), n.set("t", compact+",delete", "remote.storage.enable=false"), n.compactByDefault()} {
			if !errors.Is(err, topic.ErrInvalidConfig) || !strings.Contains(err.Error(), "has records in object storage") {
				t.Fatal(err)
			}
		}
	}

	// The way that the error describes.
	if err := n.set("t", "remote.storage.enable=false"); err != nil {
		t.Fatal(err)
	}
	p := n.Metadata.Topic("t").Partitions[2]
	p.DeleteRecords(nil, p.Replica().TieredEnd(), func(record.Offset, error) {})
	n.Settle()
	if err := n.set("t", compact); err != nil {
		t.Fatal(err)
	}
	n.crash()
	if after := n.Metadata.Topic("t"); !after.Settings.Compact || after.Partitions[2].Replica().LogStartOffset() == 100 {
		t.Errorf("after a replay the topic has %+v", after.Settings)
	}
	n.wantWhole(n.Metadata.Topic("t").Partitions[2])
}

func TestTopicsWithoutTieredRecordsBecomeCompacted(t *testing.T) {
	n := start(t, "a")
	n.write(n.create("young"), 3)
	purged := []*shard.Partition{n.create("purged-1"), n.create("purged-2"), n.create("recreated")}
	for _, p := range purged {
		n.write(p, 40)
	}
	n.Advance(3 * time.Second)
	for _, p := range purged[:2] {
		p.DeleteRecords(nil, -1, func(record.Offset, error) {})
	}
	if err := n.Delete("recreated"); err != nil || n.stored() != 3 {
		t.Fatalf("the bucket has %v: %v", n.bucket().Keys(), err)
	}
	n.create("recreated")
	if err := n.compactByDefault(); err != nil {
		t.Fatal(err)
	}
}

// The change starts after each step of a first upload in turn. Exactly one of the two succeeds.
func TestCompactionRacesWithTheFirstUpload(t *testing.T) {
	outcomes := map[bool]int{}
	for steps, more := 0, true; more; steps++ {
		n := start(t, "a")
		p := n.create("t", "local.retention.bytes=0")
		n.write(p, 40)
		n.Clock.Advance(time.Second)
		for range steps {
			n.Step()
		}
		more = p.Replica().TieredEnd() == 0
		err := n.set("t", compact)
		n.Advance(5 * time.Second)
		if tiered := p.Replica().TieredEnd() > 0; tiered != errors.Is(err, topic.ErrInvalidConfig) || steps > 100 {
			t.Fatalf("after %d steps, the records are tiered up to %d: %v", steps, p.Replica().TieredEnd(), err)
		}
		outcomes[err == nil]++
		n.wantWhole(p)
	}
	if outcomes[true] == 0 || outcomes[false] < 2 {
		t.Errorf("accepted: %v", outcomes)
	}
}

// Only a recovery that loses metadata can leave a tiered topic without its mark.
func TestTombstonesStayWhileOlderRecordsAreTiered(t *testing.T) {
	n := start(t, "a")
	p := n.create("t", "segment.ms=1000", "delete.retention.ms=0", "min.cleanable.dirty.ratio=0", "local.retention.ms=0")
	n.write(p, 1) // with the key k
	n.Advance(15 * time.Second)
	unmark := &topic.UnmarkTiered{UUID: p.Topic().UUID, Upload: p.Replica().Tiered()[0].Name}
	if err := n.Ask(func(done func(error)) { n.Metadata.ChangeTierMark(unmark, done) }); err != nil {
		t.Fatal(err)
	}
	if err := n.set("t", "cleanup.policy=compact,delete"); err != nil || p.Replica().LocalStart() != 1 {
		t.Fatalf("%d records are evicted: %v", p.Replica().LocalStart(), err)
	}
	put := func(key string, value []byte) {
		var b record.Builder
		b.Add(record.Record{Timestamp: n.Clock.Now().UnixMilli(), Key: []byte(key), Value: value})
		batch, _ := b.AppendTo(nil)
		n.MustAppend(p, batch)
	}
	hasTombstone := func() bool {
		for range 4 {
			n.Advance(11 * time.Second)
			put("other", []byte("v"))
			n.Advance(11 * time.Second)
			for more := true; more; n.Settle() {
				more, _ = n.Store.Rewrite(1 << 20)
			}
		}
		return slices.Contains(n.Values(p, 1), "")
	}
	put("k", nil)
	if !hasTombstone() || p.Replica().TieredEnd() != 1 {
		t.Fatalf("the tombstone is gone, or compacted records are tiered up to %d", p.Replica().TieredEnd())
	}
	p.DeleteRecords(nil, 1, func(record.Offset, error) {})
	if hasTombstone() {
		t.Error("the tombstone has outlived the tiered records")
	}
}
