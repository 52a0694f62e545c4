package postgres

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

var largeMiB = flag.Int("large", 32, "the size of the transaction in TestLargeTransaction, in MiB")

// The limit is on the peak of the whole process, with its cache and the pages of its program file.
func TestLargeTransaction(t *testing.T) {
	const rowBytes, allowedMB = 1024, 100
	t.Setenv("GOGC", "")
	t.Setenv("GOMEMLIMIT", "40MiB") // as in the guide; the server would otherwise let 24 MB of garbage gather
	w := newWorld(t, "--memory-cache", "8MiB")
	w.sql("shop", "CREATE TABLE t (id int PRIMARY KEY, body text)")
	w.must("PUT", "/source/config", w.source("shop", settings{"value.converter.schemas.enable": "false"}))
	w.awaitStatus("source", "streaming")
	before, rows := w.megabytes("VmRSS"), *largeMiB<<20/rowBytes
	w.sql("shop", fmt.Sprintf("INSERT INTO t SELECT n, repeat(md5(n::text), %d) FROM generate_series(1, %d) n", rowBytes/32, rows))
	written := 0
	for written < rows { // the time limit is on each step of progress, not on the whole
		earlier := written
		harness.Eventually(t, func() error {
			written = get[struct{ Records int }](t, w.server, "/v1/connect/connectors/source/status").Records
			if written == earlier {
				return fmt.Errorf("%d of %d rows are written", written, rows)
			}
			return nil
		})
	}
	if written != rows {
		t.Errorf("%d records for %d rows", written, rows)
	}
	w.awaitStatus("source", `"lag":0,`)
	peak := w.megabytes("VmHWM")
	t.Logf("%d MiB in one transaction: %d MB resident before and at most %d MB; the program file has %d MB of that", *largeMiB, before, peak, w.megabytes("RssFile"))
	if peak > allowedMB {
		t.Errorf("the server took more than %d MB", allowedMB)
	}
}

// megabytes returns a figure of the kernel about the server's memory.
func (w *world) megabytes(name string) (kib int) {
	_, rest, _ := strings.Cut(w.file(fmt.Sprintf("/proc/%d/status", w.server.Pid())), name+":")
	_, err := fmt.Sscan(rest, &kib)
	w.check(err)
	return kib << 10 / 1e6
}
