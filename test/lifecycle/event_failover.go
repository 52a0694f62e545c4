//go:build linux

package lifecycle

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
)

// postgresFailover promotes a standby of the database that is behind. It lacks reports, which the sinks must write
// again, and prices that a source has captured, which must stop that source. It has all orders, so their source must
// go on by itself.
func postgresFailover(w *world) {
	n, prices := w.nodes[0], w.temporaryName()
	w.postgres("reports", "CREATE TABLE "+prices+" (id int PRIMARY KEY)")
	n.run("topic create %s.public.%[1]s --partitions 1", prices)
	n.run(`connector create %s connector.class=PostgresConnector topic.prefix=%[1]s table.include.list=public.%[1]s
		slot.name=%[1]s publication.name=%[1]s publication.autocreate.mode=filtered
		database.hostname=127.0.0.1 database.port=%d database.dbname=reports database.user=%s database.password=%s`,
		prices, w.database.Port, pgtest.User, pgtest.Password)
	awaitPrices := func(want int64) {
		w.await(func() error {
			partitions, err := n.partitions(prices + ".public." + prices)
			if err == nil && partitions[0].End != want {
				err = fmt.Errorf("%d prices were captured instead of %d", partitions[0].End, want)
			}
			return err
		})
	}
	w.awaitStreaming(prices) // a restart before that would lose the slot, or repeat prices in a second snapshot
	w.producers.stop()
	w.database.CopyToStandby()
	w.startProducers("payments", "clicks", "stock", "notices")
	w.postgres("reports", "INSERT INTO "+prices+" SELECT generate_series(1, 20)")
	awaitPrices(20)

	n.run("connector pause %s", prices) // until the new log has outgrown its position
	w.database.FailOver()
	w.startProducers("orders")
	w.postgres("reports", "INSERT INTO "+prices+" SELECT generate_series(101, 200); SELECT pg_switch_wal()")
	n.run("connector resume %s", prices)
	n.awaitFailure(prices, "the topics hold changes that the database has lost")
	n.run("connector resume %s --accept-rollback", prices)
	awaitPrices(20 + 100 + 100) // the snapshot, and the new timeline's changes

	n.run("connector delete %s --forget", prices)
	w.await(func() error {
		_, err := w.database.Query(w.Context(), "reports",
			fmt.Sprintf("DROP PUBLICATION %s; DROP TABLE %[1]s; SELECT pg_drop_replication_slot('%[1]s')", prices))
		return err
	})
	n.run("topic delete %s.public.%[1]s", prices)
}

// awaitStreaming waits until a source has created its slot, finished its snapshot, and reads changes.
func (w *world) awaitStreaming(slot string) {
	w.Helper()
	w.await(func() error {
		state, err := w.database.Query(w.Context(), "reports",
			"SELECT state FROM pg_replication_slots JOIN pg_stat_replication ON pid = active_pid WHERE slot_name = '"+slot+"'")
		if err == nil && state != "streaming" {
			err = fmt.Errorf("the reader of the slot %s is in the state %q", slot, state)
		}
		return err
	})
}

// awaitFailure waits until a connector has stopped with a cause, and health says so.
func (n *node) awaitFailure(connector, cause string) {
	n.w.Helper()
	n.w.await(func() error {
		var status struct{ Connector struct{ State, Trace string } }
		err := n.get("/v1/connect/connectors/"+connector+"/status", &status)
		if c := status.Connector; err == nil && (c.State != "FAILED" || !strings.Contains(c.Trace, cause)) {
			err = fmt.Errorf("the connector %s has not failed with %q: %+v", connector, cause, c)
		}
		return err
	})
	n.awaitReport("connectors")
}

// numberSink is a temporary topic of numbers, with a sink and a table of the same name.
type numberSink struct {
	w    *world
	name string
}

func (w *world) startNumberSink() numberSink {
	s := numberSink{w, w.temporaryName()}
	w.postgres("reports", "CREATE TABLE "+s.name+" (n int)")
	w.nodes[0].run("topic create %s --partitions 1", s.name)
	w.nodes[0].run(`connector create %s topics=%[1]s connector.class=io.debezium.connector.jdbc.JdbcSinkConnector value.converter.schemas.enable=false
		connection.url=jdbc:postgresql://127.0.0.1:%d/reports connection.username=%s connection.password=%s`,
		s.name, w.database.Port, pgtest.User, pgtest.Password)
	return s
}

func (s numberSink) write(numbers ...int) {
	var records []any
	for _, n := range numbers {
		records = append(records, map[string]any{"value": map[string]int{"n": n}})
	}
	s.w.check(s.w.nodes[0].request(http.MethodPost, "/v1/topics/"+s.name+"/records", records, nil))
}

func (s numberSink) await(want string) {
	s.w.await(func() error {
		got, err := s.w.database.Query(s.w.Context(), "reports", "SELECT string_agg(n::text, ' ' ORDER BY n) FROM "+s.name)
		if err == nil && got != want {
			err = fmt.Errorf("the table %s has %s instead of %s", s.name, got, want)
		}
		return err
	})
}

func (s numberSink) remove() {
	s.w.nodes[0].run("connector delete %s --forget", s.name)
	s.w.nodes[0].run("topic delete %s", s.name)
	s.w.postgres("reports", "DROP TABLE "+s.name)
}
