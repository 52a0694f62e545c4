package cluster

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/test/harness"
)

const (
	archive       = "archive"
	archived      = 3000 // records of 1 kB
	damageMessage = "stored data is damaged"
)

// eagerScrubber holds flags that make the scrubber run continuously.
var eagerScrubber = []string{"--disk-scrub-interval", "200ms", "--disk-scrub-rate", "64MiB"}

func archivedValue(n int) []byte { return fmt.Appendf(nil, "archived-%06d-%01000d", n, n) }

// fillArchive writes a topic of one partition, and restarts the servers, so that they have to
// read it from their files.
func fillArchive(t *testing.T, servers map[uint64]*harness.Server) {
	t.Helper()
	c, err := kgo.NewClient(append(options(servers[1].Kafka()), kgo.DefaultProduceTopic(archive), kgo.AllowAutoTopicCreation(),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(32<<10))...)
	check(t, err)
	defer c.Close()
	var records []*kgo.Record
	for n := range archived {
		records = append(records, &kgo.Record{Key: []byte(strconv.Itoa(n)), Value: archivedValue(n)})
	}
	check(t, c.ProduceSync(t.Context(), records...).FirstErr())
	for id, s := range servers {
		if len(servers) > 1 {
			safe(t, s, id)
		}
		s.Stop()
		s.Restart()
	}
}

// readArchive reads the topic with a client that does nothing special about errors.
func readArchive(t *testing.T, seed string) {
	t.Helper()
	c, err := kgo.NewClient(append(options(seed), kgo.ConsumeTopics(archive))...)
	check(t, err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for n := 0; n < archived; {
		fetches := c.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("the consumer has stopped at record %d", n)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset != int64(n) || !bytes.Equal(r.Value, archivedValue(n)) {
				t.Fatalf("record %d is %.20q at offset %d", n, r.Value, r.Offset)
			}
			n++
		})
	}
}

// storedFiles returns the beginning of each WAL file, segment and index of a server, by path.
func storedFiles(t *testing.T, s *harness.Server) map[string][]byte {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(s.Data(), "*", "0000000000*"))
	check(t, err)
	files := map[string][]byte{}
	for _, path := range paths {
		if f, err := os.Open(path); err == nil { // the server may have freed it
			b, _ := io.ReadAll(io.LimitReader(f, 8<<20))
			b = bytes.TrimRight(b, "\x00")
			if len(b) > 0 {
				files[path] = b
			}
			check(t, f.Close())
		}
	}
	return files
}

// flipBit changes one bit of a file in place, if the file is still there.
func flipBit(t *testing.T, path string, at int, bit byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if os.IsNotExist(err) {
		return
	}
	check(t, err)
	var b [1]byte
	if _, err := f.ReadAt(b[:], int64(at)); err == nil {
		b[0] ^= 1 << bit
		_, err = f.WriteAt(b[:], int64(at))
		check(t, err)
	}
	check(t, f.Close())
}

// damageRecord flips a bit of an archived record in a server's files.
func damageRecord(t *testing.T, s *harness.Server, n int) (undo func()) {
	t.Helper()
	for path, b := range storedFiles(t, s) {
		if at := bytes.Index(b, archivedValue(n)); at >= 0 {
			flip := func() { flipBit(t, path, at+500, 3) }
			flip()
			return flip
		}
	}
	t.Fatalf("record %d is in no file", n)
	return nil
}

// storeMetric returns the value of a metric without labels, -1 if the server does not have it.
func storeMetric(t testing.TB, s *harness.Server, name string) float64 {
	t.Helper()
	answer, err := http.Get(s.HTTP() + "/metrics")
	check(t, err)
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)
	check(t, err)
	for line := range strings.Lines(string(page)) {
		if text, ok := strings.CutPrefix(line, name+" "); ok {
			v, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
			check(t, err)
			return v
		}
	}
	return -1
}

func awaitRepair(t *testing.T, s *harness.Server) {
	t.Helper()
	eventually(t, "the damage is found and repaired", func() bool {
		return storeMetric(t, s, "polylog_damage_found_total") > 0 && storeMetric(t, s, "polylog_damaged_files") == 0
	})
}

// awaitScrub waits for a pass of the scrubber that has begun after the call.
func awaitScrub(t *testing.T, s *harness.Server) {
	t.Helper()
	const name = "polylog_scrub_last_timestamp_seconds"
	for range 2 {
		last := storeMetric(t, s, name)
		eventually(t, "the scrubber completes a pass", func() bool { return storeMetric(t, s, name) != last })
	}
}

// leaveAlone makes one server the whole cluster, so that reads show what its own copy holds.
func leaveAlone(t *testing.T, servers map[uint64]*harness.Server, s *harness.Server) {
	t.Helper()
	until(t, s, "healthy", healthy)
	for _, each := range servers {
		each.Kill()
	}
	if out, errs, code := s.CLI("", "cluster", "recover", "--data-dir", s.Data(), "--lose-the-others"); code != 0 {
		t.Fatalf("recover: %s%s", out, errs)
	}
	s.Restart()
}

// TestReaderMeetsDamage: each node has a different record damaged, so the leader must be
// repaired or replaced before the consumer can continue.
func TestReaderMeetsDamage(t *testing.T) {
	t.Parallel()
	servers := three(t)
	fillArchive(t, servers)
	until(t, servers[1], "healthy", healthy)
	for id, s := range servers {
		damageRecord(t, s, int(id-1)*1400+100)
	}
	readArchive(t, servers[1].Kafka())
	var met *harness.Server
	for _, s := range servers {
		if storeMetric(t, s, "polylog_damage_found_total") > 0 {
			met = s
			awaitRepair(t, s)
			if n := strings.Count(s.Log(), damageMessage); n != 1 || storeMetric(t, s, "polylog_repair_fetched_bytes_total") == 0 {
				t.Errorf("the damage was logged %d times, or nothing was fetched", n)
			}
		}
	}
	if met == nil {
		t.Fatal("no node has reported damage")
	}
	leaveAlone(t, servers, met)
	readArchive(t, met.Kafka())
}

// TestNewNodeCopiesFromDamagedOnes: both remaining nodes have damage. One detects it at
// startup, the other while it sends data to a peer.
func TestNewNodeCopiesFromDamagedOnes(t *testing.T) {
	t.Parallel()
	servers := three(t)
	fillArchive(t, servers)
	until(t, servers[1], "healthy", healthy)
	damageRecord(t, servers[2], 2900)
	servers[1].Stop()
	damageRecord(t, servers[1], 100)
	servers[3].Kill()
	servers[1].Restart()
	servers[3] = join(t, invite(t, servers[1]), "--cluster-replace", "3")
	until(t, servers[1], "healthy with node 4", func(s *status) bool { return healthy(s) && s.Nodes[2].ID == 4 })
	if _, why, code := servers[1].CLI("", "cluster", "safe-to-stop", "3"); code == 0 || !strings.Contains(why, "node 3 was retired") {
		t.Errorf("safe-to-stop of the replaced node: %d, %s", code, why)
	}
	awaitRepair(t, servers[1])
	readArchive(t, servers[2].Kafka())
	leaveAlone(t, servers, servers[3])
	readArchive(t, servers[3].Kafka())
}

// TestRandomBitFlips: bits flip in the files of one node under load, and it heals by itself.
func TestRandomBitFlips(t *testing.T) {
	t.Parallel()
	servers := three(t, eagerScrubber...)
	fillArchive(t, servers)
	seeds, victim := []string{servers[1].Kafka(), servers[2].Kafka(), servers[3].Kafka()}, servers[2]
	l := produce(t, seeds...)
	for range 3 {
		l.progress(20)
		for path, b := range storedFiles(t, victim) {
			at := rand.IntN(len(b))
			t.Logf("flipping a bit at %d of %s", at, path)
			flipBit(t, path, at, byte(rand.IntN(8)))
		}
		readArchive(t, victim.Kafka())
		awaitScrub(t, victim)
		awaitRepair(t, victim)
	}
	l.end(seeds...)
	for id, s := range servers {
		awaitScrub(t, s)
		if s != victim && storeMetric(t, s, "polylog_damage_found_total") != 0 {
			t.Errorf("node %d reports damage", id)
		}
	}
	awaitRepair(t, victim)
	safe(t, victim, 1) // the victim has all that was acknowledged
	leaveAlone(t, servers, victim)
	readArchive(t, victim.Kafka())
	l.check(victim.Kafka())
}

// TestNoGoodCopy: the cluster status reports a damaged record for as long as no node has an
// intact copy of it.
func TestNoGoodCopy(t *testing.T) {
	t.Parallel()
	servers := three(t, eagerScrubber...)
	fillArchive(t, servers)
	until(t, servers[1], "healthy", healthy)
	var undo func()
	for _, s := range servers { // frozen, so that none repairs its copy before all are damaged
		s.Freeze()
	}
	for _, s := range servers {
		undo = damageRecord(t, s, 100)
	}
	for _, s := range servers {
		s.Thaw()
	}
	eventually(t, "the status shows three damaged nodes", func() bool {
		out, _, _ := servers[1].CLI("", "cluster", "status", "--format", "json")
		return strings.Count(out, `"damaged"`) == 3
	})
	eventually(t, "the status is degraded, and the node is needed", func() bool {
		out, _, _ := servers[1].CLI("", "cluster", "status")
		_, why, code := servers[1].CLI("", "cluster", "safe-to-stop", "1")
		return strings.Contains(out, "degraded") && code != 0 && strings.Contains(why, "node 2 cannot read")
	})
	undo()
	for _, s := range servers {
		awaitRepair(t, s)
	}
	readArchive(t, servers[1].Kafka())
}

// TestUpgradeWithDamage: an upgraded node repairs a damaged record from nodes of the previous release.
func TestUpgradeWithDamage(t *testing.T) {
	t.Parallel()
	servers := threeReleased(t)
	for _, s := range servers {
		s.Machine.Binary = "" // use the binary under test after the restart
	}
	fillArchive(t, servers)
	until(t, servers[1], "balanced", spread)
	c, err := kgo.NewClient(options(servers[1].Kafka())...)
	check(t, err)
	defer c.Close()
	ask := kmsg.NewPtrMetadataRequest()
	ask.Topics = []kmsg.MetadataRequestTopic{{Topic: new(archive)}}
	answer, err := ask.RequestWith(t.Context(), c)
	check(t, err)
	s := servers[uint64(answer.Topics[0].Partitions[0].Leader)]
	damageRecord(t, s, 100)
	readArchive(t, s.Kafka())
	awaitRepair(t, s)
}

// TestScrubberOfASingleNode: the scrubber of a single node reports a damaged record that no
// client reads and that has no other copy.
func TestScrubberOfASingleNode(t *testing.T) {
	t.Parallel()
	s := harness.Start(t, eagerScrubber...)
	fillArchive(t, map[uint64]*harness.Server{1: s})
	damageRecord(t, s, 100)
	eventually(t, "the health is critical", func() bool {
		out, _, code := s.CLI("", "health")
		return code == 1 && strings.Contains(out, "0000000000000001.wal")
	})
	awaitScrub(t, s)
	if n := strings.Count(s.Log(), damageMessage); n != 1 || storeMetric(t, s, "polylog_damaged_files") != 1 {
		t.Errorf("the damage was logged %d times, or the metric does not show it", n)
	}
}
