package postgres

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

var (
	kills         = flag.Int("kills", 4, "how often TestKills ends Polylog or PostgreSQL")
	clusterFaults = flag.Int("cluster-faults", 0, "how often TestKillsInCluster kills or freezes a node")
)

// startCopy copies two tables from shop to copy through topics, and keeps changing them. The table ledger
// has no key in the copy, so a change that either connector repeats is a second row there. The result ends
// the changes, and waits until the tables are equal.
func (w *world) startCopy(source settings) (finish func()) {
	w.sql("shop", `CREATE TABLE accounts (id int PRIMARY KEY, balance bigint, note text); CREATE TABLE ledger (id bigserial PRIMARY KEY, n int);
		INSERT INTO accounts SELECT n, 0, md5(n::text) FROM generate_series(1, 2000) n`)
	w.sql("copy", "CREATE TABLE ledger (id bigint, n int)")
	w.must("PUT", "/source/config", w.source("shop", source))
	w.awaitStatus("source", "streaming")
	w.sql("shop", "INSERT INTO ledger (n) VALUES (0)")
	w.must("PUT", "/accounts/config", w.sink("shop.public.accounts", settings{"schema.evolution": "basic"}))
	w.must("PUT", "/ledger/config", w.sink("shop.public.ledger", settings{
		"insert.mode":      "insert",
		"primary.key.mode": "none",
		"delete.enabled":   "false",
		"batch.size":       "100",
	}))
	ctx, stop := context.WithCancel(w.Context())
	var writers sync.WaitGroup
	w.Cleanup(writers.Wait)
	for seed := range uint64(2) { // their transactions overlap, so the LSNs of changes go backwards
		writers.Go(func() {
			for rng := rand.New(rand.NewPCG(seed, 1)); ctx.Err() == nil; {
				if w.backlog() > maxBacklog {
					_, _ = w.try("shop", "SELECT pg_sleep(0.2)")
					continue
				}
				_, _ = w.try("shop", fmt.Sprintf(`INSERT INTO ledger (n) SELECT generate_series(1, 300); SELECT pg_sleep(0.1);
					UPDATE accounts SET balance = balance + 1 WHERE id %% 50 = %d; DELETE FROM accounts WHERE id = %d;
					INSERT INTO accounts VALUES (%d, 0) ON CONFLICT DO NOTHING`, rng.IntN(50), rng.IntN(2000), rng.IntN(3000))) // it fails during a kill
			}
		})
	}
	return func() {
		stop()
		writers.Wait()
		w.awaitFlow() // so that no repeated change is still on its way
		for _, table := range []string{"ledger", "accounts"} {
			query := "SELECT count(*), md5(string_agg(t::text, '' ORDER BY id)) FROM " + table + " t"
			want := w.sql("shop", query)
			w.awaitRows("copy", query, want)
			w.Logf("both tables %s have %s", table, want)
		}
	}
}

// maxBacklog is the number of rows by which the writers may be ahead, so that a slow host catches up too.
const maxBacklog = 3000

// backlog returns the number of rows that the copy of ledger lacks. A database that is down counts as empty.
func (w *world) backlog() int {
	count := func(database string) int {
		text, _ := w.try(database, "SELECT count(*) FROM ledger")
		n, _ := strconv.Atoi(text)
		return n
	}
	return count("shop") - count("copy")
}

// awaitFlow waits until a new row has passed through both connectors.
func (w *world) awaitFlow() {
	w.Helper()
	id := w.sql("shop", "INSERT INTO ledger (n) VALUES (0) RETURNING id")
	w.awaitRows("copy", "SELECT count(*) FROM ledger WHERE id = "+id, "1")
}

// Postgres → topic → Postgres, while Polylog and PostgreSQL are killed in turn.
func TestKills(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	finish := w.startCopy(nil)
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
	finish()
}

// The same on three nodes. The node of the source's or the sink's task is killed or frozen, and stays so
// until rows flow again. A thawed node still has its connections and believes that it runs the task.
func TestKillsInCluster(t *testing.T) {
	if *clusterFaults == 0 {
		t.Skip("make postgres-crash runs this test")
	}
	nodes := startCluster(t)
	w := newWorldAt(t, nodes["node-1"])
	w.manageAtFollower(nodes, nil)
	finish := w.startCopy(settings{"topic.creation.default.partitions": "3", "topic.creation.default.replication.factor": "3"})
	for i := range *clusterFaults {
		w.awaitFlow()
		connector, freezes := []string{"source", "ledger"}[i%2], i/2%2 == 0
		victim := nodes[w.workerOf(connector)]
		w.manageAtFollower(nodes, victim)
		fault, repair, word := victim.Kill, victim.Restart, "killed"
		if freezes {
			fault, repair, word = victim.Freeze, victim.Thaw, "frozen"
		}
		fault()
		began := time.Now()
		w.awaitFlow()
		t.Logf("rows flow %.1f s after the node of %s was %s", time.Since(began).Seconds(), connector, word)
		for _, change := range []struct{ verb, shown string }{{"pause", `"state":"PAUSED"`}, {"resume", `"healthy":true`}} {
			w.must("PUT", "/accounts/"+change.verb, nil)
			w.awaitStatus("accounts", change.shown)
		}
		repair()
		awaitBalance(t, victim)
	}
	finish()
	for _, w.server = range nodes {
		for _, connector := range []string{"source", "ledger", "accounts"} {
			w.awaitStatus(connector, `"healthy":true`)
		}
	}
}

// startCluster returns three nodes by their names in a connector's status.
func startCluster(t *testing.T) map[string]*harness.Server {
	seeds, secret := []string{harness.Reserve(t), harness.Reserve(t), harness.Reserve(t)}, filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("the secret of a test's cluster"), 0o600); err != nil {
		t.Fatal(err)
	}
	started := make([]*harness.Server, len(seeds))
	var starting sync.WaitGroup
	for i, seed := range seeds {
		starting.Go(func() {
			started[i] = harness.Start(t, "--cluster-seeds", strings.Join(seeds, ","),
				"--cluster-secret-file", secret, "--cluster-listen", seed, "--data-shards", "3")
		})
	}
	starting.Wait()
	if slices.Contains(started, nil) {
		t.FailNow()
	}
	nodes := map[string]*harness.Server{}
	for _, s := range started {
		awaitBalance(t, s)
		nodes[fmt.Sprint("node-", get[struct{ Node int }](t, s, "/v1/node").Node)] = s
	}
	return nodes
}

type clusterStatus struct {
	Health string
	Leader int
	Nodes  []struct{ Leads int }
}

// awaitBalance waits until any node can be lost, and each leads a shard.
func awaitBalance(t *testing.T, s *harness.Server) {
	t.Helper()
	harness.Eventually(t, func() error {
		c := get[clusterStatus](t, s, "/v1/cluster")
		if c.Health != "ok" || len(c.Nodes) != 3 || slices.Contains(c.Nodes, struct{ Leads int }{0}) {
			return fmt.Errorf("the cluster's status is %+v", c)
		}
		return nil
	})
}

// manageAtFollower sends further requests to a node that is neither the controller nor the given one.
func (w *world) manageAtFollower(nodes map[string]*harness.Server, not *harness.Server) {
	controller := nodes[fmt.Sprint("node-", get[clusterStatus](w.T, w.server, "/v1/cluster").Leader)]
	if controller == nil {
		w.Fatal("the cluster has no controller")
	}
	for _, s := range nodes {
		if s != controller && s != not {
			w.server = s
		}
	}
}

// workerOf returns the node that runs a connector's first task.
func (w *world) workerOf(connector string) string {
	type status struct {
		Connector struct {
			Worker string `json:"worker_id"`
		}
	}
	w.awaitStatus(connector, `"healthy":true`)
	return get[status](w.T, w.server, "/v1/connect/connectors/"+connector+"/status").Connector.Worker
}

// get repeats a request until it succeeds, and decodes the answer.
func get[T any](t *testing.T, s *harness.Server, path string) (v T) {
	t.Helper()
	harness.Eventually(t, func() error {
		answer := request("GET", s.HTTP()+path, nil)
		if body, ok := strings.CutPrefix(answer, "200 "); ok {
			return json.Unmarshal([]byte(body), &v)
		}
		return fmt.Errorf("GET %s: %s", path, answer)
	})
	return v
}
