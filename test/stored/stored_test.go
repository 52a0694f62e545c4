// Package stored writes data folders that later releases must open without loss. It uses real
// clients to fill a server with every kind of stored object, twice: the first set ends up in
// the checkpoint, and the second only in the WAL. The server is then stopped cleanly in one
// run, and killed with SIGKILL in another. The same is done with three nodes, a standby, and a
// bucket that holds tiered records and the backup.
//
//	cd test && POLYLOG_BINARY=/path/to/the/release go test ./stored -write ../../internal/testkit/upgrade/testdata/RELEASE
//
// puts the archived data folders into that release's testdata folder. Without the flag, the
// folders are written by the binary under test and discarded, which checks that this package
// still works. internal/testkit/upgrade holds the test that opens the folders.
package stored

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

var write = flag.String("write", "", "folder to put the packed data folders into")

// limit bounds the time to write one data folder.
const limit = 5 * time.Minute

func TestWrite(t *testing.T) {
	t.Parallel()
	for _, end := range []struct {
		name string
		by   func(*harness.Server)
	}{
		{"stopped", func(s *harness.Server) { s.Stop() }},
		{"killed", (*harness.Server).Kill},
	} {
		t.Run(end.name, func(t *testing.T) {
			t.Parallel()
			w := begin(t)
			w.fill("old")
			w.checkpoint()
			w.settleMore("old") // the WAL changes state that is in the checkpoint
			w.fill("new")
			end.by(w.server) // while clients hold messages and transactions
			w.pack(w.server.Data(), end.name)
		})
	}
}

// pack archives a data folder under the given name, in the folder given by -write or else in a
// temporary one.
func (w *world) pack(folder, name string) {
	w.t.Helper()
	out := cmp.Or(*write, w.t.TempDir())
	path := filepath.Join(out, name+".tar.zst")
	w.must(os.MkdirAll(out, 0o755), pack(folder, path))
	st, err := os.Stat(path)
	w.must(err)
	if st.Size() > 1<<20 {
		w.t.Errorf("%d bytes: too much for a repository", st.Size())
	}
}

// world is a server that is being filled.
type world struct {
	t      *testing.T
	server *harness.Server
	ctx    context.Context
	kafka  *kgo.Client
	ids    map[string][16]byte // of topics
}

// begin starts a server with all listeners that fill needs.
func begin(t *testing.T, flags ...string) *world {
	return beginWith(t, append(flags, harness.WithMQTT))
}

func beginWith(t *testing.T, flags []string) *world {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	t.Cleanup(cancel)
	w := &world{t: t, server: harness.Start(t, append(flags, "--data-shards", "4")...), ctx: ctx, ids: map[string][16]byte{}}
	w.kafka = w.client(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	w.accessKey("ALL", "guest")
	return w
}

// fill stores one of every kind of object and record, under names that start with the given
// prefix.
func (w *world) fill(era string) {
	w.t.Helper()
	w.fillMirrored(era)
	w.sql(era)
	w.connectors(era)
	w.fillLevel3(era)
	w.fillLevel4(era)
	w.transactions(era)
}

// fillMirrored is fill without the jobs, which a standby does not copy, and without the open
// transactions, which would hold it back.
func (w *world) fillMirrored(era string) {
	w.t.Helper()
	w.table(era) // first: compaction may ask for a checkpoint
	w.define(era)
	w.topics(era)
	w.groups(era)
	w.queues(era)
	w.shareGroup(era)
	w.sqsQueues(era)
	w.kinesisStream(era)
	w.redisKeys(era)
	w.access(era)
	w.schemas(era)
	w.snsTopics(era)
	w.authored(era)
	w.healthRules(era)
}

// must ends the test if anything went wrong.
func (w *world) must(errs ...error) {
	w.t.Helper()
	if err := errors.Join(errs...); err != nil {
		w.t.Fatal(err)
	}
}

// until asks again and again until something holds.
func (w *world) until(what string, holds func() bool) {
	w.t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-w.ctx.Done():
			w.t.Fatalf("there is no end to waiting for %s", what)
		}
	}
}

// checkpoint triggers a checkpoint by writing enough data that can then be freed.
func (w *world) checkpoint() {
	w.t.Helper()
	before := w.metric("polylog_checkpoints_total")
	w.createTopic("filler", 1)
	zeros := make([]byte, 900_000)
	for range 90 { // none of this reaches the archive
		w.must(w.kafka.ProduceSync(w.ctx, &kgo.Record{Topic: "filler", Value: zeros}).FirstErr())
	}
	w.deleteTopic("filler")
	w.until("a checkpoint", func() bool { return w.metric("polylog_checkpoints_total") > before })
}

// metric returns the value of a metric that has no labels.
func (w *world) metric(name string) float64 {
	w.t.Helper()
	resp, err := http.Get(w.server.HTTP() + "/metrics")
	w.must(err)
	text, err := io.ReadAll(resp.Body)
	w.must(err, resp.Body.Close())
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			n, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
			w.must(err)
			return n
		}
	}
	w.t.Fatalf("there is no metric %s", name)
	return 0
}
