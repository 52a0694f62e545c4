package postgres

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

func TestGuide(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	example := regexp.MustCompile("(?s)```sh\n(.*?# prints: (.*?))\n```").FindStringSubmatch(w.file("../../docs/reference/postgres.md"))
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

	sink := regexp.MustCompile("(?s)```\n(connector.class=io.debezium.connector.jdbc.*?)\n```").
		FindStringSubmatch(w.file("../../docs/reference/postgres-sink.md"))
	login := settings{
		"connection.url":      w.sink("", nil)["connection.url"],
		"connection.username": pgtest.User,
		"connection.password": pgtest.Password,
	}
	w.connector(slices.Concat([]string{"create", "copy"}, strings.Fields(sink[1]), pairs(login))...)
	w.awaitRows("copy", "SELECT id, city FROM shop_public_customers", "1|Oslo")
}

func pairs(s settings) (all []string) {
	for name, value := range s {
		all = append(all, name+"="+value)
	}
	return all
}

// connector runs a subcommand of polylog connector, and returns its remarks.
func (w *world) connector(args ...string) string {
	w.Helper()
	_, errs, code := w.server.CLI("", append([]string{"connector"}, args...)...)
	if code != 0 {
		w.Fatalf("%s: %s", args[0], errs)
	}
	return errs
}

func TestCreateWaitsForTheSlotAndDeleteNamesIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", "CREATE TABLE items (id int PRIMARY KEY)")
	create := func(name string) []string {
		return append([]string{"create", name}, pairs(w.source(name, settings{"snapshot.mode": "no_data"}))...)
	}
	w.connector(create("quick")...)
	w.sql("shop", "INSERT INTO items VALUES (1)")
	w.awaitEvents("quick.public.items", 1)

	// PostgreSQL finishes no slot while an older transaction is open.
	open, err := w.db.Connect(t.Context(), "shop")
	w.check(err)
	defer open.Close()
	_, err = open.Driver.Exec(t.Context(), "BEGIN; SELECT pg_current_xact_id()").ReadAll()
	w.check(err)
	if _, errs, code := w.server.CLI("", slices.Concat([]string{"connector"}, create("slow"), []string{"--timeout", "3s"})...); code == 0 {
		t.Errorf("create has succeeded without a slot: %s", errs)
	}
	w.awaitStatus("slow", `"state":"UNASSIGNED"`)

	for _, forget := range []string{"--forget=false", "--forget=true"} {
		note := w.connector("delete", "quick", forget)
		if !strings.Contains(note, "pg_drop_replication_slot('quick')") || strings.Contains(note, "group") {
			t.Errorf("with %s, the note is %q", forget, note)
		}
	}
}
