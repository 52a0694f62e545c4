package postgres

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

func TestGuide(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	example := regexp.MustCompile("(?s)```sh\n(.*?# prints: (.*?))\n```").FindStringSubmatch(w.file("../../docs/guide/postgres.md"))
	binary, err := filepath.Abs(harness.Binary(t))
	w.check(err)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	shell := exec.CommandContext(ctx, "bash", "-e", "-c", `polylog() { "$BINARY" "$@"; }; `+example[1])
	shell.Env = append(w.db.Environment("shop"), "BINARY="+binary, "HOME="+t.TempDir(), "PATH="+w.db.Bin+":"+os.Getenv("PATH"),
		"POLYLOG_BROKERS="+w.server.Kafka(), "POLYLOG_HTTP="+w.server.HTTP())
	shell.WaitDelay = time.Second
	if out, err := shell.CombinedOutput(); err != nil || !strings.Contains(string(out), example[2]) {
		t.Fatalf("%v\n%s", err, out)
	}
}
