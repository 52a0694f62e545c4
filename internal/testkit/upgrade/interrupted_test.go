package upgrade

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
)

const interruptedArchive = "interrupted.tar.zst"

// TestInterruptedByEarlierReleases opens a folder as a power cut would have left it, after each commit of two Redis
// transactions and three deletions. Two minutes have passed, so the holds of feature level 3 have expired.
func TestInterruptedByEarlierReleases(t *testing.T) {
	t.Parallel()
	archives, err := filepath.Glob("testdata/*/" + interruptedArchive)
	if err != nil || len(archives) == 0 {
		t.Fatal("there are no folders:", err)
	}
	for _, path := range archives {
		release := filepath.Dir(path)
		t.Run(filepath.Base(release), func(t *testing.T) {
			t.Parallel()
			reported := 0
			for _, end := range entryEnds(t, unpacked(t, path, 0).wal()) {
				t.Run(fmt.Sprint("cut at ", end), func(t *testing.T) {
					f := unpacked(t, path, 2*time.Minute)
					f.cutWAL(end)
					n := f.open(".")
					if n.checkTransactions(hasLevel4(release)) {
						reported++
					}
					n.checkDeletions()
					n.wantPreviousLevel()
				})
			}
			if reported == 0 && !hasLevel4(release) {
				t.Error("no cut has torn a transaction")
			}
		})
	}
}

// wal returns the path of the folder's only WAL file.
func (f *folder) wal() string {
	f.t.Helper()
	files, err := filepath.Glob(filepath.Join(f.dir, "wal", "*.wal"))
	if err != nil || len(files) != 1 {
		f.t.Fatal("the WAL's files:", files, err)
	}
	return files[0]
}

// cutWAL replaces the WAL's bytes from an offset on with zeros.
func (f *folder) cutWAL(end int) {
	f.t.Helper()
	info, err := os.Stat(f.wal())
	if err != nil {
		f.t.Fatal(err)
	}
	for _, size := range []int64{int64(end), info.Size()} {
		if err := os.Truncate(f.wal(), size); err != nil {
			f.t.Fatal(err)
		}
	}
}

// entryEnds returns the offsets at which the entries of a WAL file end, from the marker of test/stored on.
func entryEnds(t *testing.T, path string) (ends []int) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	const headerSize, magic, kindAt, lengthAt, entry = 64, "\xf5PLW", 10, 12, 1 // see docs/format/wal.md
	marker := bytes.Index(b, []byte("the-cuts-begin-here"))
	for at := headerSize; bytes.HasPrefix(b[at:], []byte(magic)); {
		kind := b[at+kindAt]
		at += headerSize + int(binary.LittleEndian.Uint32(b[at+lengthAt:]))
		if kind == entry && at > marker {
			ends = append(ends, at)
		}
	}
	if marker < 0 || len(ends) < 10 {
		t.Fatalf("the marker is at %d, and %d entries follow", marker, len(ends))
	}
	return ends
}

// checkTransactions checks the moves of a sorted set's member and of a string into a stream. Unless they were atomic,
// the member may be in both places, and the string may be lost if that is reported. It returns true for such a loss.
func (n *node) checkTransactions(atomic bool) (lost bool) {
	n.t.Helper()
	do := n.redis()
	copies := func(from, word string) int {
		return strings.Count(fmt.Sprint(do(from), do("XRANGE out - +")), word)
	}
	n.await("the member exists", "true", func() string { return fmt.Sprint(copies("ZRANGE due 0 -1", "member") > 0) })
	members, values := copies("ZRANGE due 0 -1", "member"), copies("GET value", "string")
	if atomic && (members != 1 || values != 1) {
		n.t.Errorf("the member exists %d times, and the string %d times", members, values)
	}
	if values > 0 {
		return false
	}
	moves, err := broker.AwaitValueContext(n.t.Context(), n.s.Broker().Items.InterruptedMoves)
	if err != nil || !slices.Contains(moves, "value") {
		n.t.Errorf("the string is lost, and the marks are %q: %v", moves, err)
	}
	return true
}

// checkDeletions checks that the stream, the topic and the queue are each whole or gone, and that the store keeps no
// records of those that are gone.
func (n *node) checkDeletions() {
	n.t.Helper()
	b, do := n.s.Broker(), n.redis()
	if exists, length := do("EXISTS stream"), do("XLEN stream"); exists != length {
		n.t.Errorf("EXISTS of the stream gives %v, and XLEN %v", exists, length)
	}
	if b.Metadata.Topic("topic") != nil {
		for partition := range int32(2) {
			if records := n.partition("topic", partition, nil).Records; len(records) != 3 {
				n.t.Errorf("partition %d has %+v", partition, records)
			}
		}
	}
	n.await("the queue is gone or takes messages", "true", func() string {
		var answer struct{ Routed bool }
		message := object{"routing_key": "queue", "payload": "late", "payload_encoding": "string", "properties": object{}}
		n.call("guest:guest", "POST", "/api/exchanges/%2F/amq.default/publish", message, &answer)
		return fmt.Sprint(answer.Routed || n.call("guest:guest", "GET", "/v1/queues/queue", nil, nil) == http.StatusNotFound)
	})
	n.await("the stored partitions without a topic", "[]", func() string {
		stored := n.s.Store().Partitions()
		for _, name := range []string{"out", "stream", "topic", "queue"} {
			if t := b.Metadata.Topic(name); t != nil {
				for _, p := range t.Partitions {
					stored = slices.DeleteFunc(stored, func(id record.PartitionID) bool { return id == p.ID() })
				}
			}
		}
		return fmt.Sprint(stored)
	})
}
