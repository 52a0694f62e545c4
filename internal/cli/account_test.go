package cli

import (
	"bytes"
	"runtime"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func TestDescribeShowsWhereMessagesWent(t *testing.T) {
	c := config.Default()
	c.Data.Dir, c.Data.Shards, c.Kafka.Listen, c.HTTP.Listen = "data", 2, "127.0.0.1:0", "127.0.0.1:0"
	c.AMQP.Listen, c.AWS.Listen, c.Redis.Listen, c.Registry.Listen, c.SQL.Listen = "", "", "", "", ""
	s, err := server.Start(t.Context(), server.Options{Config: c, FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	run := func(line string, want ...string) {
		t.Helper()
		var out bytes.Buffer
		env := []string{"POLYLOG_BROKERS=" + s.Address("kafka", false), command.HTTPEnv + "=http://" + s.Address("http", false)}
		app := &App{Version: "test", In: strings.NewReader("a\nb\nc\n"), Out: &out, Err: &out, Environ: env}
		code := app.Run(t.Context(), strings.Fields(line))
		for _, text := range want {
			if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), text) {
				t.Errorf("polylog %s lacks %q:\n%s", line, text, &out)
			}
		}
		if code != 0 {
			t.Fatalf("polylog %s: exit %d, %s", line, code, &out)
		}
	}
	run("queue create short --set max-length=2")
	run("produce short")
	run("queue purge short")
	run("queue describe short", "RECEIVED 3 held 0 over the max length, dropped 1 purged 2")
	run("queue describe short --format wide", "short/0 1 to 2 purged")
	run("queue create patient --set max-length=1 --dead-letter-queue later")
	run("policy set keep ^patient$ dead-letter-strategy=at-least-once")
	for !s.Broker().Queue("", "patient").AtLeastOnce() {
		runtime.Gosched()
	}
	run("produce patient")
	for s.Broker().Queue("", "patient").Stats().DeadLettering < 2 {
		runtime.Gosched()
	}
	run("queue describe patient", "at-least-once", "dying 2",
		"stuck the oldest dead letter stays in the queue: it has no target", "RECEIVED 3 held 3")
	run("policy set keep ^patient$ dead-letter-strategy=always")
	run("queue describe patient", "has no valid dead-letter-strategy")
	run("topic create log -p 1")
	run("produce log")
	run("topic trim log --before 2")
	run("topic describe log", "RECEIVED 3 held 1 deleted on request 2")
	run("topic describe log --format json", `"reason": "request", "messages": 2`)
	run("stream describe log", "deleted on request 2")
}
