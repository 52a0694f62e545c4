package stored

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/test/harness"
)

// TestWriteStandby writes the folders of a source and of its standby. The standby has the first set
// of copies in its checkpoint. It keeps a query of the source as an inactive job. Its mirror is
// paused, since the source's address changes.
func TestWriteStandby(t *testing.T) {
	t.Parallel()
	source := begin(t)
	standby := &world{t: t, ctx: source.ctx, server: harness.Start(t, "--data-shards", "2")}
	source.fillMirrored("old")
	_, err := source.server.SQL().Execute(`CREATE STREAM numbers (n INT) WITH (KAFKA_TOPIC='old-sql-numbers', VALUE_FORMAT='JSON', PARTITIONS=1);
		CREATE TABLE tally WITH (KAFKA_TOPIC='old-sql-tally') AS SELECT n, COUNT(*) AS times FROM numbers GROUP BY n;
		INSERT INTO numbers VALUES (7); FLUSH;`)
	source.must(err)
	standby.cli("mirror", "create", "main", "--from", source.server.HTTP(), "--from-user", guest, "--interval", "1s",
		"--registry", source.server.HTTP()+"/v1/registry", "--registry-user", guest)
	standby.awaitCopies("old")
	standby.server.Stop()
	source.settleMore("old")
	source.fillMirrored("new")
	standby.server.Restart()
	standby.awaitCopies("new")
	standby.cli("mirror", "pause", "main")

	all := t.TempDir()
	for name, w := range map[string]*world{"source": source, "standby": standby} {
		w.server.Kill()
		w.must(os.Rename(w.server.Data(), filepath.Join(all, name)))
	}
	source.pack(all, "standby")
}

// awaitCopies waits until the standby has what its source has now.
func (w *world) awaitCopies(era string) {
	w.t.Helper()
	began := time.Now()
	w.until("the definitions and schemas", func() bool {
		return strings.Contains(w.call(guest, "GET /api/bindings", ""), era+"-sns.fifo") &&
			strings.Contains(w.call(guest, "GET /v1/registry/subjects", ""), era+".json")
	})
	w.until("the records and their state", func() bool {
		var m apitypes.Mirror
		w.must(json.Unmarshal([]byte(w.call(guest, "GET /v1/mirrors/main", "")), &m))
		return len(m.Jobs) == 2 && m.LagRecords == 0 && m.OffsetsAt != nil &&
			m.OffsetsAt.After(began) && m.Items != nil && m.Items.At != nil && m.Items.At.After(began)
	})
}
