package postgres

import (
	"strings"
	"testing"
)

// Scripts fail on the checks that they name, so this warning is not in connectors (ADR 90).
func TestStaleCopyIsInTheCheckFlows(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.createTables("t")
	w.sql("copy", "CREATE TABLE t (id int PRIMARY KEY, v int)")
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.awaitEvents("shop.public.t", 1)
	w.must("PUT", "/sink/config", w.sink("shop.public.t", nil))
	w.awaitCopies("t")
	w.must("PUT", "/source/pause", nil)
	w.stopSink("sink", 0)
	for _, command := range []string{"topic delete shop.public.t", "topic create shop.public.t"} {
		if _, errs, code := w.server.CLI("", strings.Fields(command)...); code != 0 {
			t.Fatalf("%s: %s", command, errs)
		}
	}
	w.must("PUT", "/sink/resume", nil)
	w.awaitStatus("sink", "was created again")
	for check, warns := range map[string]bool{"connectors": false, "flows": true} {
		if out, errs, code := w.server.CLI("", "check", check); (code != 0) != warns || strings.Contains(out+errs, "may be stale") != warns {
			t.Errorf("the check %s exits with %d: %s%s", check, code, out, errs)
		}
	}
}
