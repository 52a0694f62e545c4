package captured

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
)

// judge is PostgreSQL's side of a test: a database that is captured, and one for copies.
type judge struct {
	*testing.T
	server *pgtest.Server
	// name is that of the captured database and of its slot.
	name         string
	shop, copies *postgres.Conn
}

var databases atomic.Int32

// newJudge runs statements in a new database.
func newJudge(t *testing.T, server *pgtest.Server, schema string) *judge {
	j := &judge{T: t, server: server, name: fmt.Sprint("shop", databases.Add(1))}
	j.shop = j.createDatabase(j.name)
	j.change(schema)
	t.Cleanup(func() {
		const drop = "SELECT pg_terminate_backend(active_pid, 5000), pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = current_database()"
		if _, err := server.Query(context.WithoutCancel(t.Context()), j.name, drop); err != nil {
			t.Log(err) // only a run of many seeds needs the slot back
		}
	})
	return j
}

func (j *judge) createDatabase(name string) *postgres.Conn {
	_, err := j.server.Query(j.Context(), "postgres", "CREATE DATABASE "+name)
	j.check(err)
	return j.openDatabase(name)
}

func (j *judge) openDatabase(name string) *postgres.Conn {
	conn, err := j.server.Connect(j.Context(), name)
	j.check(err)
	j.Cleanup(conn.Close)
	return conn
}

// reconnect follows a restart of PostgreSQL.
func (j *judge) reconnect() {
	j.shop = j.openDatabase(j.name)
	if j.copies != nil {
		j.copies = j.openDatabase(j.name + "_copies")
	}
}

// sourceConfig returns the settings of a source for the captured database.
func (j *judge) sourceConfig() rest.Config {
	return rest.Config{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "topic.prefix": "shop", "slot.name": j.name,
		"database.hostname": "127.0.0.1", "database.port": fmt.Sprint(j.server.Port), "database.dbname": j.name,
		"database.user": pgtest.User, "database.password": pgtest.Password,
	}
}

// createCopy creates a table for the copy of a SQL table with the key id, and returns the settings of its sink.
func (j *judge) createCopy(table, columns string) rest.Config {
	j.copies = j.createDatabase(j.name + "_copies")
	j.check(j.copies.Run(j.Context(), "CREATE TABLE "+table+" "+columns))
	return rest.Config{
		"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": strings.ToUpper(table),
		"connection.url":      fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/%s_copies", j.server.Port, j.name),
		"connection.username": pgtest.User, "connection.password": pgtest.Password,
		"insert.mode": "upsert", "primary.key.mode": "record_key", "primary.key.fields": "id", "delete.enabled": "true",
		"key.converter": "org.apache.kafka.connect.json.JsonConverter", "key.converter.schemas.enable": "false",
		"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false",
	}
}

// guideSink returns the settings of the guide's sink for a topic.
func (j *judge) guideSink(topic string) rest.Config {
	return rest.Config{
		"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": topic,
		"connection.url":      fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/%s_copies", j.server.Port, j.name),
		"connection.username": pgtest.User, "connection.password": pgtest.Password,
		"insert.mode": "upsert", "primary.key.mode": "record_key", "delete.enabled": "true", "schema.evolution": "basic",
	}
}

func (j *judge) check(err error) {
	j.Helper()
	if err != nil {
		j.Fatal(err)
	}
}

// change runs statements in the captured database, as one transaction.
func (j *judge) change(statements string) {
	j.Helper()
	if err := j.shop.Run(j.Context(), statements); err != nil {
		j.Fatalf("%s: %v", statements, err)
	}
}

func (j *judge) contains(what, text string, parts ...string) {
	j.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			j.Errorf("%s: got %q, which lacks %q", what, text, part)
		}
	}
}

// answer is world.rows for a query of PostgreSQL.
func (j *judge) answer(db *postgres.Conn, query string) (lines []string) {
	j.Helper()
	rows, err := db.Query(j.Context(), "SELECT (SELECT string_agg(coalesce(value, 'null'), '|' ORDER BY n) "+
		"FROM json_each_text(to_json(q)) WITH ORDINALITY AS c (name, value, n)) FROM ("+query+") q")
	j.check(err)
	for _, r := range rows {
		lines = append(lines, r[0])
	}
	slices.Sort(lines)
	return lines
}

func (j *judge) equal(what string, got, want []string) {
	j.Helper()
	only := func(in, notIn []string) []string {
		return slices.DeleteFunc(slices.Clone(in), func(line string) bool { return slices.Contains(notIn, line) })
	}
	if !slices.Equal(got, want) {
		j.Fatalf("%s: got %d rows instead of %d\nwrong:   %.120q\nmissing: %.120q", what, len(got), len(want), only(got, want), only(want, got))
	}
}
