package server

import (
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops/storage"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// twoOrders is storage.OffsetsFile after two records.
const twoOrders = "vhost,topic,partition,offset\n/,orders,0,2\n"

// addOrders appends two records to the topic orders, which it creates if necessary.
func addOrders(t *testing.T, s *Server) *shard.Partition {
	t.Helper()
	m := s.Broker().Metadata
	var err error
	if m.Topic("orders") == nil {
		err = broker.Await(func(done func(error)) {
			m.CreateTopics(nil, []metadata.NewTopic{{Name: "orders", Partitions: 1, Replication: -1}},
				false, func(r []metadata.TopicResult) { done(r[0].Err) })
		})
	}
	if err == nil {
		err = broker.Await(func(done func(error)) {
			m.Topic("orders").Partitions[0].Append(&shard.Append{Batch: brokertest.Batch("a", "b"), Done: func(a *shard.Append) { done(a.Err) }})
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return m.Topic("orders").Partitions[0]
}

func wantOffsetsFile(t *testing.T, fs vfs.FS, want string) {
	t.Helper()
	f, err := fs.Open(fs.PathJoin(settings().Data.Dir, storage.OffsetsFile))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }() // it is only read
	if got, err := io.ReadAll(f); err != nil || string(got) != want {
		t.Errorf("the file has %q (%v), want %q", got, err, want)
	}
}

func TestARestoreListsWhereThePartitionsContinue(t *testing.T) {
	t.Parallel()
	c, fs := settings(), vfs.NewMem()
	c.Tier.URL = "file://" + t.TempDir()
	s := start(t, vfs.NewMem(), c)
	addOrders(t, s)
	if _, err := s.Backup().Now(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	s.Stop()

	c.Restore = config.Restore{From: c.Tier.URL, Mode: config.RestoreInspect}
	for range 2 { // a restart must not list the later ends
		s = start(t, fs, c)
		wantOffsetsFile(t, fs, twoOrders)
		addOrders(t, s)
		s.Stop()
	}
}

// TestARecoveredFolderRepeatsNoEpochOrProducerID: the cluster runs on after its folder was copied, and the copy is
// recovered. A Kafka consumer must learn that its last records are gone.
func TestARecoveredFolderRepeatsNoEpochOrProducerID(t *testing.T) {
	t.Parallel()
	c, fs, snapshot := settings(), vfs.NewMem(), vfs.NewMem()
	c.Cluster.Listen = "127.0.0.1:0"
	s := start(t, fs, c)
	addOrders(t, s)
	if err := s.Members().Found(t.Context(), membership.Addresses{Listen: c.Cluster.Listen}); err != nil {
		t.Fatal(err)
	}
	s.Stop()
	if _, err := vfs.Clone(fs, snapshot, c.Data.Dir, c.Data.Dir); err != nil {
		t.Fatal(err)
	}
	producerID := func() int64 {
		id, err := broker.AwaitValue(s.Broker().Groups.AllocateProducerID)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	for range 2 { // each start is an election
		s.Stop()
		s = start(t, fs, c)
	}
	lostEpoch, lostID := addOrders(t, s).Epoch(), producerID()
	s.Stop()

	if _, err := Recover(t.Context(), Options{Config: c, FS: snapshot}); err != nil {
		t.Fatal(err)
	}
	s = start(t, snapshot, c)
	p := addOrders(t, s)
	if _, end := p.Replica().EpochEnd(lostEpoch); end != 2 {
		t.Errorf("the lost epoch %d ends at offset %d, want 2; the new epoch is %d", lostEpoch, end, p.Epoch())
	}
	if id := producerID(); id <= lostID {
		t.Errorf("a producer gets the id %d, although the lost cluster has assigned %d", id, lostID)
	}
	wantOffsetsFile(t, snapshot, twoOrders)
}
