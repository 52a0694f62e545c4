package sql

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/budget"
)

// until returns once a condition holds.
func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	giveUp := time.After(time.Minute)
	for tick := time.Tick(10 * time.Millisecond); !holds(); {
		select {
		case <-tick:
		case <-giveUp:
			t.Fatalf("gave up waiting until %s", what)
		}
	}
}

func (n *node) answers() budget.Usage {
	_, answers := n.engine.opts.Budget.Usage()
	return answers
}

func liveHeap() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

const declareTexts = "CREATE STREAM texts (n INT, t STRING) WITH (KAFKA_TOPIC='texts', PARTITIONS=1, VALUE_FORMAT='JSON');"

func textRecord(n, size int) string {
	return fmt.Sprintf(`{"n":%d,"t":%q}`, n, strings.Repeat("x", size))
}

func TestQueriesWaitForMemoryAndAllFinish(t *testing.T) {
	t.Run("large records", func(t *testing.T) { stallQueries(t, 900_000, "SELECT t FROM texts") })
	t.Run("large results", func(t *testing.T) { stallQueries(t, 1, "SELECT RPAD(t, 900000, 'abcdefghij') FROM texts") })
}

// stallQueries runs many copies of a query, whose clients all stall after their first batch.
func stallQueries(t *testing.T, recordBytes int, text string) {
	const clients, records = 100, 3
	n := startNode(t, plentyOfMemory)
	n.engine.turns = make(chan struct{}, 1)
	n.run(declareTexts)
	for i := range records {
		n.produce("texts", textRecord(i, recordBytes))
	}
	before, resume := liveHeap(), make(chan struct{})
	var stalled, finished atomic.Int64
	var all sync.WaitGroup
	for range clients {
		rows := n.query(text)
		all.Go(func() {
			count := 0
			for rows.Next() {
				stalled.Add(1)
				<-resume
				count += len(rows.Batch())
			}
			if count == records && rows.End() == Completed {
				finished.Add(1)
			}
		})
	}
	until(t, "each query has rows or waits for memory", func() bool { return stalled.Load()+int64(n.answers().Waiting) == clients })
	// On a slow machine, the budget may have disconnected some of the stalled clients. They keep their rows.
	grown, usage := liveHeap()-before, n.answers()
	if bound := 2 * usage.Limit; usage.Disconnects == 0 && grown > bound || usage.Reserved > bound {
		t.Errorf("%d stalled queries hold %d bytes: %+v", stalled.Load(), grown, usage)
	}
	close(resume)
	all.Wait()
	usage = n.answers()
	if finished.Load()+usage.Disconnects < clients || usage.Reserved != 0 {
		t.Errorf("%d queries have finished: %+v", finished.Load(), usage)
	}
}

func TestIdleQueriesHoldLittleMemory(t *testing.T) {
	const clients, allowedBytes = 40, 96 << 10
	n := startNode(t, plentyOfMemory)
	n.run(declareTexts)
	n.produce("texts", slices.Repeat([]string{textRecord(1, 100)}, 3000)...)
	n.produce("texts", textRecord(2, 900_000))
	for _, text := range []string{"SELECT n, UCASE(t) FROM texts", "SELECT n, MAX(LEN(t)), MIN(SUBSTRING(t, 1, 1)) FROM texts GROUP BY n"} {
		before := liveHeap()
		var caughtUp, woken sync.WaitGroup
		for range clients {
			rows := n.query(text + " EMIT CHANGES")
			caughtUp.Add(1)
			woken.Go(func() {
				defer rows.Close()
				readUntil(t, rows, 2)
				caughtUp.Done()
				readUntil(t, rows, len(text))
			})
		}
		caughtUp.Wait()
		until(t, "the queries have freed their buffers", func() bool {
			return n.answers().Reserved == 0 && liveHeap()-before < clients*allowedBytes
		})
		t.Logf("%d bytes for each idle %s", (liveHeap()-before)/clients, text)
		n.produce("texts", textRecord(len(text), 100))
		woken.Wait()
	}
}

// readUntil reads up to a row whose first column has the given value.
func readUntil(t *testing.T, rows *Rows, first int) {
	for rows.Next() {
		for _, row := range rows.Batch() {
			if row.Values[0].Int == int64(first) {
				return
			}
		}
	}
	t.Errorf("the query has ended before the row %d: %v", first, rows.Err())
}

// costlySelect computes for many minutes on the record of startCostlyNode.
const costlySelect = `SELECT LEN(INITCAP(LCASE(UCASE(INITCAP(t + CAST(EXPLODE(GENERATE_SERIES(1, n)) AS STRING)))))) AS size FROM texts`

func startCostlyNode(t *testing.T) *node {
	n := startNode(t, plentyOfMemory)
	n.run(declareTexts + declareOrders + insertOrder("a", 1))
	n.produce("texts", textRecord(100_000, 900_000))
	return n
}

// exploding reports whether a task is in the middle of the rows of a table function.
func exploding() bool {
	stacks := make([]byte, 1<<20)
	return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("exec.(*explode).forward"))
}

func TestCostlyBatchEndsWithItsQuery(t *testing.T) {
	for how, message := range map[string]string{"disconnect": "canceled", "TERMINATE": "terminated", "DROP STREAM texts": "deleted"} {
		n := startCostlyNode(t)
		n.engine.turns = make(chan struct{}, 1)
		ctx, cancel := context.WithCancel(t.Context())
		statement, err := n.Parse(costlySelect)
		check(t, err)
		rows, err := n.Query(ctx, statement)
		check(t, err)
		next := nextLater(rows)
		until(t, "the query computes", exploding)
		n.selects("SELECT amount FROM orders", "1") // needs the only turn
		switch how {
		case "disconnect":
			cancel()
		case "TERMINATE":
			n.run("TERMINATE " + rows.ID)
		default:
			n.run(how)
		}
		until(t, how+" has ended the batch", func() bool { return !exploding() })
		if next() || !strings.Contains(fmt.Sprint(rows.Err()), message) {
			t.Errorf("after %s: %v, %v", how, rows.End(), rows.Err())
		}
		cancel()
	}
}

func TestCostlyBatchEndsWithItsPersistentQuery(t *testing.T) {
	for _, how := range []string{"DROP STREAM sizes", "PAUSE ALL", "TERMINATE ALL"} {
		n := startCostlyNode(t)
		n.run("CREATE STREAM sizes AS " + costlySelect)
		until(t, "the query computes", exploding)
		n.run(how)
		until(t, how+" has ended the batch", func() bool { return !exploding() })
	}
}

func TestCostlyBatchEndsWithTheNode(t *testing.T) {
	n := startCostlyNode(t)
	n.run("CREATE STREAM sizes AS " + costlySelect)
	until(t, "the query computes", exploding)
	var closed atomic.Bool
	go func() {
		n.engine.opts.Jobs.Close()
		closed.Store(true)
	}()
	until(t, "the job runtime is closed", closed.Load)
	equal(t, n.engine.Totals().Persistent, "map[RUNNING:1]")
}

func TestDropEndsAnIdleQuery(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(declareOrders)
	rows := n.query("SELECT * FROM orders EMIT CHANGES")
	next := nextLater(rows)
	n.run("DROP STREAM orders")
	next()
	n.wantError("a query of a dropped stream", rows.Err(), Invalid, "ORDERS was deleted")
}

// countedMemory is a RequestMemory without a limit.
type countedMemory struct{ bytes, peak int }

func (m *countedMemory) Take(n int) error { m.bytes += n; m.peak = max(m.peak, m.bytes); return nil }
func (m *countedMemory) Give(n int)       { m.bytes -= n }

func TestReservationCoversTreeAndPlan(t *testing.T) {
	n, memory := startNode(t, plentyOfMemory), &countedMemory{}
	n.run(declareOrders)
	n.Memory = memory
	for _, text := range []string{
		"SELECT id" + strings.Repeat(",amount+amount", 4000) + " FROM orders",
		"SELECT id FROM orders WHERE amount IN (1" + strings.Repeat(",1", 90_000) + ")",
		"SELECT id FROM orders WHERE amount=1" + strings.Repeat(" OR amount=1", 3000),
	} {
		before := liveHeap()
		statement, err := n.Parse(text)
		check(t, err)
		reserved := int64(memory.bytes)
		rows, err := n.Query(t.Context(), statement)
		check(t, err)
		grown := liveHeap() - before
		t.Logf("%d bytes used, %d reserved", grown, reserved)
		if grown > reserved || memory.bytes != 0 || n.engine.Totals().MemoryBytes < reserved {
			t.Errorf("%.50s: %d bytes stay reserved, and %d are taken from sql.memory", text, memory.bytes, n.engine.Totals().MemoryBytes)
		}
		runtime.KeepAlive(statement)
		rows.Close()
	}
	_, err := n.Parse("SELECT id FROM orders WHERE amount IN (1" + strings.Repeat(",1", 100_000) + ")")
	n.wantError("too many tokens", err, Syntax, "words, literals and symbols")
}

func TestReservationCoversStars(t *testing.T) {
	n, memory := startNode(t, plentyOfMemory), &countedMemory{}
	var columns []string
	for i := range 2000 {
		columns = append(columns, fmt.Sprintf("c%d INT", i))
	}
	n.run("CREATE STREAM wide (" + strings.Join(columns, ",") + ") WITH (KAFKA_TOPIC='wide', PARTITIONS=1, VALUE_FORMAT='JSON')")
	n.query("SELECT c1 FROM wide").Close() // decodes the definition
	n.Memory = memory
	for _, text := range []string{"SELECT * FROM wide", "SELECT * FROM (SELECT * FROM (SELECT * FROM wide))"} {
		before := liveHeap()
		memory.peak = 0
		rows := n.query(text)
		grown, pinned := liveHeap()-before, n.engine.Totals().MemoryBytes
		t.Logf("%d bytes used, %d reserved, %d pinned", grown, memory.peak, pinned)
		if grown > min(int64(memory.peak), pinned) {
			t.Errorf("%.50s uses more than is reserved", text)
		}
		rows.Close()
	}
}

func TestCatchingUpATableWaitsForMemory(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(`CREATE SOURCE TABLE notes (id STRING PRIMARY KEY, t STRING) WITH (KAFKA_TOPIC='notes', PARTITIONS=1, VALUE_FORMAT='DELIMITED')`)
	n.put("notes", n.engine.now(), "a="+strings.Repeat("x", 900_000))
	other := n.engine.opts.Budget.Open("another client", nil, func() {})
	all := other.Answers.NewReservation()
	all.Resize(int(n.answers().Limit))
	statement, err := n.Parse("SELECT LEN(t) FROM notes WHERE id = 'a'")
	check(t, err)
	var rows *Rows
	var started sync.WaitGroup
	started.Go(func() { rows, err = n.Query(t.Context(), statement) })
	until(t, "the query waits for memory", func() bool { return n.answers().Waiting == 1 })
	other.Close()
	started.Wait()
	check(t, err)
	equal(t, drain(rows), "[900000]")
}
