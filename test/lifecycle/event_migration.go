//go:build linux

package lifecycle

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
)

// migration alters tables under running connectors: orders and a report while they are being written, and a
// price list that is copied from one database to the other. The copy must end equal to its original.
func migration(w *world) {
	// The topic stays, because the standby would report its deletion. So a repeat of the event needs another.
	n, prefix := w.nodes[0], fmt.Sprint("list", w.now().UnixMilli())
	const table = "CREATE TABLE prices (id int PRIMARY KEY, since date, factor real, code text NOT NULL)"
	w.postgres("shop", "DROP TABLE IF EXISTS prices; "+table+"; INSERT INTO prices VALUES (1, '2020-01-02', 0.1, 'a')")
	w.postgres("reports", "DROP TABLE IF EXISTS prices; "+table)
	n.run(`connector create prices connector.class=PostgresConnector topic.prefix=%s table.include.list=public.prices
		slot.name=prices publication.name=prices publication.autocreate.mode=filtered
		database.hostname=127.0.0.1 database.port=%d database.dbname=shop database.user=%s database.password=%s`,
		prefix, w.database.Port, pgtest.User, pgtest.Password)
	n.run(`connector create price-copy connector.class=io.debezium.connector.jdbc.JdbcSinkConnector topics=%s.public.prices
		table.name.format=prices schema.evolution=basic insert.mode=upsert primary.key.mode=record_key
		connection.url=jdbc:postgresql://127.0.0.1:%d/reports connection.username=%s connection.password=%s`,
		prefix, w.database.Port, pgtest.User, pgtest.Password)
	w.awaitPriceCopy()

	const widen = "ALTER TABLE prices ALTER id TYPE bigint, ALTER since TYPE timestamp, ALTER factor TYPE float8"
	w.postgres("reports", widen+"; ALTER TABLE sales ALTER cents TYPE numeric")
	w.postgres("shop", widen+", ADD land text NOT NULL DEFAULT 'NO', DROP code; ALTER TABLE orders ADD IF NOT EXISTS land text NOT NULL DEFAULT 'NO'")
	w.postgres("shop", "INSERT INTO prices VALUES (1::bigint << 40, '2021-03-04 05:06:07', 1.0 / 3, 'SE')")
	w.awaitPriceCopy()

	// A damaged copy is repaired by a snapshot.
	w.postgres("reports", "DELETE FROM prices")
	n.run("connector snapshot prices public.prices")
	w.awaitPriceCopy()
	w.await(func() error { return n.healthy("connectors") })

	// The standby keeps the sink's group, and would rightly report its lag if it had only older offsets.
	w.await(func() error { return w.standby.hasRecordsOf(prefix + ".public.prices") })
	w.await(func() error { return w.standby.hasOffsetsOf("price-copy") })

	// Other events know nothing of the price list.
	n.run("connector delete prices --forget")
	n.run("connector delete price-copy --forget")
	w.await(func() error {
		_, err := w.database.Query(w.Context(), "shop", "SELECT pg_drop_replication_slot('prices')")
		return err
	})
	w.postgres("shop", "DROP PUBLICATION prices")
}

func (w *world) awaitPriceCopy() {
	w.Helper()
	const query = "SELECT to_jsonb(p) - 'code' FROM prices p ORDER BY id"
	want, err := w.database.Query(w.Context(), "shop", query)
	w.check(err)
	w.await(func() error {
		got, err := w.database.Query(w.Context(), "reports", query)
		if err == nil && got != want {
			return fmt.Errorf("the copy of the price list has %q instead of %q", got, want)
		}
		return err
	})
}
