package postgres

import (
	"context"
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
)

// hold runs a statement in a transaction that stays open until release is called.
func (w *world) hold(sql string) (release func()) {
	w.Helper()
	conn, err := w.db.Connect(context.Background(), "shop")
	w.check(err)
	w.Cleanup(conn.Close)
	w.check(conn.Run(context.Background(), "BEGIN; "+sql))
	return conn.Close
}

// The source's user has every timeout that a role can have, and each wait of the source outlasts them. The other
// tests run on an older server, which lacks transaction_timeout.
func TestTimeoutsOfTheRole(t *testing.T) {
	t.Parallel()
	w := newWorldOn18(t)
	w.sql("shop", fmt.Sprintf("CREATE ROLE hasty LOGIN SUPERUSER PASSWORD '%s'", pgtest.Password))
	for _, name := range []string{"statement", "lock", "transaction", "idle_session", "idle_in_transaction_session"} {
		w.sql("shop", fmt.Sprintf("ALTER ROLE hasty SET %s_timeout = '1s'", name))
	}
	w.createTables("t")
	w.sql("shop", "CREATE PUBLICATION shop FOR TABLE t")
	// One connection waits for a lock, and any other is idle, for longer than the timeouts allow.
	outlast := func(statement string) {
		t.Helper()
		w.awaitRows("shop", `SELECT count(*) FILTER (WHERE wait_event_type = 'Lock' AND query LIKE '%`+statement+`%'),
			count(*) FILTER (WHERE state_change > now() - interval '2s') FROM pg_stat_activity WHERE usename = 'hasty'`, "1|0")
	}

	release := w.hold("SELECT pg_current_xact_id()")
	w.must("PUT", "/source/config", w.source("shop", settings{"database.user": "hasty"}))
	outlast("CREATE_REPLICATION_SLOT")
	release()
	w.awaitEvents("shop.public.t", 1)

	w.awaitStatus("source", "streaming")
	// The snapshot has no idle connection if it has used that to read ahead, which depends on the server's own writes.
	release = w.hold("REINDEX INDEX t_pkey") // which blocks the snapshot's query, but not those of the catalog
	w.cli("", "connector snapshot source public.t")
	outlast("FROM ONLY")
	release()
	w.awaitEvents("shop.public.t", 2)
	w.awaitStatus("source", "streaming")
	w.awaitStatus("source", `"retries":0,`) // a connection that had timed out would have cost one
}
