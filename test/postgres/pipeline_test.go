package postgres

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

var (
	kills    = flag.Int("kills", 4, "how often TestKills ends Polylog or PostgreSQL")
	largeMiB = flag.Int("large", 32, "the size of the transaction in TestLargeTransaction, in MiB")
)

var keepNulls = settings{"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.replace.null.with.default": "false"}

// Postgres → topic → Postgres under kills. The table ledger has no key in the copy, so a change that
// either connector repeats is a second row there.
func TestKills(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.sql("shop", `CREATE TABLE accounts (id int PRIMARY KEY, balance bigint, note text); CREATE TABLE ledger (id bigserial PRIMARY KEY, n int);
		INSERT INTO accounts SELECT n, 0, md5(n::text) FROM generate_series(1, 2000) n`)
	w.sql("copy", "CREATE TABLE ledger (id bigint, n int)")
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.awaitStatus("source", "streaming")
	w.sql("shop", "INSERT INTO ledger (n) VALUES (0)")
	w.must("PUT", "/accounts/config", w.sink("shop.public.accounts", settings{"schema.evolution": "basic"}))
	w.must("PUT", "/ledger/config", w.sink("shop.public.ledger", settings{"insert.mode": "insert", "primary.key.mode": "none", "delete.enabled": "false", "batch.size": "100"}))
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for seed := range uint64(2) { // their transactions overlap, so the LSNs of changes go backwards
		writers.Go(func() {
			for rng := rand.New(rand.NewPCG(seed, 1)); ctx.Err() == nil; {
				_, _ = w.try("shop", fmt.Sprintf(`INSERT INTO ledger (n) SELECT generate_series(1, 300); SELECT pg_sleep(0.1);
					UPDATE accounts SET balance = balance + 1 WHERE id %% 50 = %d; DELETE FROM accounts WHERE id = %d;
					INSERT INTO accounts VALUES (%d, 0) ON CONFLICT DO NOTHING`, rng.IntN(50), rng.IntN(2000), rng.IntN(3000))) // it fails during a kill
			}
		})
	}
	for i := range *kills {
		// The copy must grow between two kills.
		w.awaitRows("copy", "SELECT count(*) > 300 + "+w.sql("copy", "SELECT count(*) FROM ledger")+" FROM ledger", "t")
		if i%2 == 0 {
			w.server.Kill()
			w.server.Restart()
		} else {
			w.db.Crash()
			w.db.Restart()
		}
	}
	stop()
	writers.Wait()
	for _, table := range []string{"ledger", "accounts"} {
		query := "SELECT count(*), md5(string_agg(t::text, '' ORDER BY id)) FROM " + table + " t"
		want := w.sql("shop", query)
		w.awaitRows("copy", query, want)
		t.Logf("%s after %d kills: %s", table, *kills, want)
	}
}

// Values of all common types, unchanged TOAST values and changed keys arrive as they were.
func TestTypesRoundTrip(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	before := w.file("testdata/before.sql")
	w.sql("shop", before)
	w.sql("copy", before[:strings.Index(before, "INSERT INTO")])
	w.must("PUT", "/source/config", w.source("shop", keepNulls))
	w.awaitStatus("source", "streaming")
	w.change()
	// The columns that are left out lose something in Debezium's mappings: NaN, zones, months or zeros at either end.
	lossy := map[string]string{"numbers": "fixed,free", "texts": "doc", "times": "zoned,span", "others": "varbits,anybits,composite", "arrays": "frees", "toasted": "", "defaults": ""}
	var topics []string
	for table := range lossy {
		topics = append(topics, "shop.public."+table)
	}
	w.must("PUT", "/sink/config", w.sink(strings.Join(topics, ","), keepNulls))
	for table, columns := range lossy {
		query := fmt.Sprintf("SELECT to_jsonb(item) - '{%s}'::text[] FROM %s item ORDER BY id", columns, table)
		w.awaitRows("copy", query, w.sql("shop", query))
	}
}

func (w *world) change() {
	for line := range strings.Lines(w.file("testdata/changes.sql")) {
		w.sql("shop", line)
	}
}

func TestGuards(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	const name = `"a""; DROP TABLE t; --"`
	w.sql("shop", "CREATE TABLE t (id int PRIMARY KEY, "+name+" int); INSERT INTO t VALUES (1, 1), (2, -1), (3, 3); CREATE TABLE "+name+" (n int)")
	for want, more := range map[string]settings{
		"no replica identity": nil, "password authentication failed": {"database.password": "wrong"},
		"would change the data": {"column.mask.with.5.chars": "public.t.id"}, "does not exist": {"publication.autocreate.mode": "disabled"},
	} {
		if answer := w.call("PUT", "/source/config", w.source("shop", more)); answer[0] != '4' || !strings.Contains(answer, want) {
			t.Errorf("%v: want %q, got %s", more, want, answer)
		}
	}
	w.must("PUT", "/source/config", w.source("shop", settings{"table.include.list": "public.t"}))
	w.awaitStatus("source", "streaming")

	// A refused row becomes a dead letter, and its neighbours are written.
	w.sql("copy", "CREATE TABLE t (id int PRIMARY KEY, "+name+" int CHECK ("+name+" > 0))")
	w.must("PUT", "/sink/config", w.sink("shop.public.t", settings{"quote.identifiers": "true", "schema.evolution": "basic", "errors.tolerance": "all"}))
	w.awaitRows("copy", "TABLE t ORDER BY id", "1|1\n3|3")
	w.sql("shop", "ALTER TABLE t ADD more text; INSERT INTO t VALUES (4, 4, 'new')")
	w.awaitRows("copy", "SELECT more FROM t WHERE id = 4", "new")

	// A table that is added later is published and read.
	w.sql("shop", "ALTER TABLE "+name+" ADD PRIMARY KEY (n); INSERT INTO "+name+" VALUES (7)")
	w.must("PUT", "/source/config", w.source("shop", nil))
	w.awaitEvents(`^shop\.public\.a_`, 1)

	// A slot that someone has moved or dropped fails the connector.
	w.must("PUT", "/source/pause", nil)
	w.awaitRows("shop", "SELECT active FROM pg_replication_slots", "f")
	w.sql("shop", "INSERT INTO t VALUES (5, 5)")
	w.sql("shop", "SELECT pg_replication_slot_advance('shop', pg_current_wal_lsn())")
	w.must("PUT", "/source/resume", nil)
	w.awaitStatus("source", "ahead of the connector's position")
	w.sql("shop", "SELECT pg_drop_replication_slot('shop')")
	w.awaitStatus("source", "FAILED")
	w.must("POST", "/source/restart?includeTasks=true", nil)
	w.awaitStatus("source", "no longer exists")
}

func TestLargeTransaction(t *testing.T) {
	t.Parallel()
	const rowBytes, allowedMB = 1024, 100
	w := newWorld(t)
	w.sql("shop", "CREATE TABLE t (id int PRIMARY KEY, body text)")
	w.must("PUT", "/source/config", w.source("shop", settings{"value.converter.schemas.enable": "false"}))
	w.awaitStatus("source", "streaming")
	idle := w.usedBytes()
	w.sql("shop", fmt.Sprintf("INSERT INTO t SELECT n, repeat(md5(n::text), %d) FROM generate_series(1, %d) n", rowBytes/32, *largeMiB<<20/rowBytes))
	done := "SELECT confirmed_flush_lsn >= '" + w.sql("shop", "SELECT pg_current_wal_lsn() - 4096") + "' FROM pg_replication_slots"
	peak := idle
	harness.Eventually(t, func() error {
		if peak = max(peak, w.usedBytes()); w.sql("shop", done) != "t" {
			return fmt.Errorf("the transaction is not confirmed: %s", w.call("GET", "/source/status", nil))
		}
		return nil
	})
	t.Logf("%d MiB in one transaction: %d MB of memory before, at most %d MB", *largeMiB, idle/1e6, peak/1e6)
	if peak-idle > allowedMB*1e6 {
		t.Errorf("the transaction took more than %d MB", allowedMB)
	}
}

var usedPattern = regexp.MustCompile(`(?i)"used_?bytes": ?(\d+)`)

// usedBytes returns the server's memory, without the cache that it releases under pressure.
func (w *world) usedBytes() int {
	node := request("GET", w.server.HTTP()+"/v1/node", nil)
	_, memory, _ := strings.Cut(node, `"memory"`)
	match := usedPattern.FindStringSubmatch(memory)
	if match == nil {
		w.Fatal(node)
	}
	n, _ := strconv.Atoi(match[1])
	return n
}
