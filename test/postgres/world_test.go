package postgres

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/harness"
)

type settings = map[string]string

// world is a Polylog and a PostgreSQL with the databases shop and copy.
type world struct {
	*testing.T
	server *harness.Server
	db     *pgtest.Server
}

func newWorld(t *testing.T, flags ...string) *world {
	return newWorldAt(t, harness.Start(t, flags...))
}

func newWorldAt(t *testing.T, server *harness.Server) *world {
	return newWorldWith(t, server, pgtest.Start(t, harness.Reserve(t)))
}

// newWorldOn18 has the newest PostgreSQL.
func newWorldOn18(t *testing.T) *world {
	db := pgtest.StartNewest(t, harness.Reserve(t))
	return newWorldWith(t, harness.Start(t), db)
}

func newWorldWith(t *testing.T, server *harness.Server, db *pgtest.Server) *world {
	w := &world{T: t, db: db, server: server}
	w.sql("postgres", "CREATE DATABASE shop")
	w.sql("postgres", "CREATE DATABASE copy")
	return w
}

func (w *world) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) file(name string) string {
	text, err := os.ReadFile(name)
	w.check(err)
	return string(text)
}

// try runs statements as one transaction, and returns the rows of the last as lines.
func (w *world) try(database, sql string) (string, error) {
	return w.db.Query(context.Background(), database, sql)
}

func (w *world) sql(database, sql string) string {
	w.Helper()
	rows, err := w.try(database, sql)
	w.check(err)
	return rows
}

func (w *world) awaitRows(database, sql, want string) {
	w.Helper()
	harness.Eventually(w, func() error {
		if got, err := w.try(database, sql); err != nil || got != want {
			//nolint:errorlint // err may be nil
			return fmt.Errorf("%s gives %.2000q, %v; want %.2000q; connectors: %s", sql, got, err, want, w.call("GET", "?expand=status", nil))
		}
		return nil
	})
}

// call sends a request about connectors, and returns the status code and the body.
func (w *world) call(method, path string, body any) string {
	return request(method, w.server.HTTP()+"/v1/connect/connectors"+path, body)
}

func request(method, url string, body any) string {
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body)
	}
	q, _ := http.NewRequest(method, url, bytes.NewReader(text))
	q.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(q)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	text, _ = io.ReadAll(answer.Body)
	return fmt.Sprint(answer.StatusCode, " ", string(text))
}

func (w *world) must(method, path string, body any) {
	w.Helper()
	if answer := w.call(method, path, body); answer[0] != '2' {
		w.Fatalf("%s %s: %s", method, path, answer)
	}
}

func (w *world) awaitStatus(name, want string) {
	w.Helper()
	harness.Eventually(w, func() error {
		if status := w.call("GET", "/"+name+"/status", nil); !strings.Contains(status, want) {
			return fmt.Errorf("the status lacks %q: %s", want, status)
		}
		return nil
	})
}

// source returns the settings of a source for shop, whose slot, publication and prefix have one name.
func (w *world) source(name string, more settings) settings {
	s := settings{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput",
		"database.hostname": "127.0.0.1", "database.port": fmt.Sprint(w.db.Port), "database.dbname": "shop",
		"database.user": pgtest.User, "database.password": pgtest.Password,
		"topic.prefix": name, "slot.name": name, "publication.name": name, "publication.autocreate.mode": "filtered",
		"value.converter":                   "org.apache.kafka.connect.json.JsonConverter",
		"topic.creation.default.partitions": "1", "topic.creation.default.replication.factor": "1",
	}
	maps.Copy(s, more)
	return s
}

// sink returns the settings of a sink that upserts into copy.
func (w *world) sink(topics string, more settings) settings {
	s := settings{
		"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": topics,
		"connection.url":      fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/copy", w.db.Port),
		"connection.username": pgtest.User, "connection.password": pgtest.Password,
		"insert.mode": "upsert", "primary.key.mode": "record_key", "delete.enabled": "true", "table.name.format": "${source.table}",
	}
	maps.Copy(s, more)
	return s
}

// read returns the records of the topics that match an expression, as soon as there are enough.
func read(t *testing.T, s *harness.Server, pattern string, enough func(map[string][]*kgo.Record) error) map[string][]*kgo.Record {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()), kgo.ConsumeRegex(), kgo.ConsumeTopics(pattern),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(500*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	topics := map[string][]*kgo.Record{}
	harness.Eventually(t, func() error {
		for _, r := range client.PollFetches(nil).Records() { //nolint:staticcheck // nil returns what is buffered
			topics[r.Topic] = append(topics[r.Topic], r)
		}
		return enough(topics)
	})
	return topics
}

// awaitEvents waits for a topic that matches an expression and has exactly the given number of records,
// and returns them.
func (w *world) awaitEvents(pattern string, count int) (records []*kgo.Record) {
	w.Helper()
	read(w.T, w.server, pattern, func(topics map[string][]*kgo.Record) error {
		for _, records = range topics {
			if len(records) == count {
				return nil
			}
		}
		return fmt.Errorf("no topic %s has %d records: %s", pattern, count, w.call("GET", "?expand=status", nil))
	})
	return records
}
