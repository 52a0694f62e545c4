// Package sql runs persistent queries on the real binary, where they meet its other features: every
// kind of source and sink, schema validation, users and vhosts. Crashes are tested in package cluster.
package sql

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/test/harness"
)

// world is a server, and a client of its SQL API.
type world struct {
	t      *testing.T
	server *harness.Server
	client harness.SQL
}

func start(t *testing.T) world {
	t.Helper()
	t.Parallel()
	s := harness.Start(t, "--data-shards", "4")
	return world{t, s, s.SQL()}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cli runs a command, whose words are separated by spaces, and returns its output.
func (w world) cli(stdin, command string) string {
	w.t.Helper()
	out, errs, code := w.server.CLI(stdin, strings.Fields(command)...)
	if code != 0 {
		w.t.Fatalf("polylog %s: exit code %d: %s", command, code, errs)
	}
	return out
}

func (w world) execute(script string) []ksqltypes.Entity {
	w.t.Helper()
	answers, err := w.client.Execute(script)
	check(w.t, err)
	return answers
}

func (w world) wantRefusal(script, reason string) {
	w.t.Helper()
	if _, err := w.client.Execute(script); err == nil || !strings.Contains(err.Error(), reason) {
		w.t.Fatalf("%s\nmust be refused with %q, but: %v", script, reason, err)
	}
}

// wantRows flushes the queries, and compares a SELECT's rows in any order.
func (w world) wantRows(query string, want ...string) {
	w.t.Helper()
	w.execute("FLUSH;")
	w.wantRowsNow(query, want...)
}

// wantRowsNow is wantRows without the flush.
func (w world) wantRowsNow(query string, want ...string) {
	w.t.Helper()
	rows, err := w.client.Rows(query)
	check(w.t, err)
	wantSame(w.t, query, rows, want)
}

func wantSame(t *testing.T, what string, got, want []string) {
	t.Helper()
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Fatalf("%s\ngot  %v\nwant %v", what, got, want)
	}
}

// query describes the only persistent query.
func (w world) query() ksqltypes.QueryDescription {
	w.t.Helper()
	queries := w.execute("SHOW QUERIES EXTENDED;")[0].QueryDescriptions
	if len(queries) != 1 {
		w.t.Fatalf("there are %d queries, want 1", len(queries))
	}
	return queries[0]
}

func (w world) wantDropped(reason string, n int64) {
	w.t.Helper()
	if dropped := w.query().Status.Dropped; dropped[reason] != n {
		w.t.Fatalf("the query has dropped %v, want %d for the reason %s", dropped, n, reason)
	}
}

// awaitFailure waits until the only query has failed for the given reason, and returns its id.
func (w world) awaitFailure(reason string) string {
	w.t.Helper()
	w.eventually("the query fails", func() bool { return w.query().Failure != "" })
	q := w.query()
	if *q.State != "ERROR" || !strings.Contains(q.Failure, reason) {
		w.t.Fatalf("the query is in the state %s because %q, want ERROR because of %q", *q.State, q.Failure, reason)
	}
	w.wantRefusal("FLUSH;", "the query "+q.ID+" was not flushed, because it has failed")
	return q.ID
}

func (w world) eventually(what string, holds func() bool) {
	w.t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for limit := time.After(time.Minute); !holds(); {
		select {
		case <-tick.C:
		case <-limit:
			w.t.Fatalf("waited in vain until %s", what)
		}
	}
}

func (w world) kafka(options ...kgo.Opt) *kgo.Client {
	w.t.Helper()
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(w.server.Kafka()), kgo.DefaultProduceTopic("numbers"))...)
	check(w.t, err)
	w.t.Cleanup(c.Close)
	return c
}

// The statements of the query that most tests run.
const (
	declareNumbers = "CREATE STREAM numbers (n INT) WITH (KAFKA_TOPIC='numbers', VALUE_FORMAT='JSON', PARTITIONS=1);"
	createCopied   = "CREATE STREAM copied WITH (KAFKA_TOPIC='copied') AS SELECT n FROM numbers;"
	selectCopied   = "SELECT n FROM copied;"
)
