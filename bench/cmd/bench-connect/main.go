// Command bench-connect compares the built-in PostgreSQL source with Debezium on Kafka Connect.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/report"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	debezium = "debezium"
	topic    = "bench.public.orders"

	about = "Each connector has its own PostgreSQL and its own Polylog broker. CPU time and memory are those of connector and broker together, without PostgreSQL. " +
		"A round is not timed: it is one transaction of %d changes, from its commit until the topic has them all, as JSON without schemas. " +
		"Half are inserts and half are updates, of rows with six columns. Debezium has larger batches and a shorter poll interval than by default, " +
		"and no extended headers. It writes at least once, and Polylog exactly once."

	table  = "CREATE TABLE orders (id bigserial PRIMARY KEY, customer int, total numeric(10, 2), paid boolean, note text, created timestamptz)"
	change = "TRUNCATE orders; INSERT INTO orders (customer, total, paid, note, created) SELECT n, n / 7.0, false, md5(n::text), now() " +
		"FROM generate_series(1, %d) n; UPDATE orders SET paid = true"
)

func main() {
	o := runner.Flags()
	rows := flag.Int("rows", 50_000, "rows that each round inserts and then updates")
	o.Parse()
	o.Main(&runner.Comparison{
		Name: "connect", Title: "Change data capture from PostgreSQL, on Polylog and Debezium", About: fmt.Sprintf(about, 2**rows),
		Peers: []runner.Peer{{Columns: []string{debezium}, Start: func(dir string) (*peer.Server, error) { return peer.StartDebezium(o.Cache, o.Program(), dir) }}},
		Lines: []runner.Line{{
			Name: "inserts and updates",
			Setup: func(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
				return capture(ctx, t, *rows)
			},
			Goals: []report.Goal{report.AtLeast(report.Speed, debezium, 2), report.AtLeast(report.Efficiency, debezium, 4), report.AtMost(report.Memory, debezium, 0.25)},
		}},
	})
}

// capture starts a database and a connector for it.
func capture(ctx context.Context, t runner.Target, rows int) (runner.Load, func() error, error) {
	broker, url := t.Server.Addr, "http://"+t.Server.HTTP+"/v1/connect/connectors/bench"
	if t.Column == debezium {
		broker, url = t.Server.Others[0].Addr, "http://"+t.Server.Addr+"/connectors/bench"
	}
	db, err := peer.StartPostgres()
	if err != nil {
		return nil, nil, err
	}
	cleanup := func() error {
		return errors.Join(call(context.WithoutCancel(ctx), http.MethodDelete, url, nil), db.Stop())
	}
	_, err = db.SQL(table)
	if err = errors.Join(err, load.CreateTopic(broker, topic, 1, nil)); err == nil {
		err = call(ctx, http.MethodPut, url+"/config", settings(db))
	}
	if err == nil {
		err = db.Await("SELECT count(*) = 1 FROM pg_stat_replication WHERE state = 'streaming'")
	}
	if err != nil {
		return nil, nil, errors.Join(err, db.Stop())
	}
	var total int64
	return func(ctx context.Context, _ runner.Target, count, end func()) (load.Result, error) {
		if _, err := db.SQL(fmt.Sprintf(change, rows)); err != nil {
			return load.Result{}, err
		}
		ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
		defer cancel()
		count()
		began, changes := time.Now(), int64(2*rows)
		total += changes
		err := load.AwaitEnd(ctx, broker, topic, total)
		result := load.Result{Requests: 1, Records: changes, Seconds: time.Since(began).Seconds()}
		end()
		return result, err
	}, cleanup, nil
}

func settings(db *peer.Postgres) map[string]string {
	const converter = "org.apache.kafka.connect.json.JsonConverter"
	host, port, _ := net.SplitHostPort(db.Addr) // the address is valid
	return map[string]string{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "topic.prefix": "bench",
		"database.hostname": host, "database.port": port, "database.user": "postgres", "database.dbname": "postgres",
		"key.converter": converter, "key.converter.schemas.enable": "false", "value.converter": converter, "value.converter.schemas.enable": "false",
		"max.batch.size": "8192", "max.queue.size": "32768", "poll.interval.ms": "10", "extended.headers.enabled": "false",
	}
}

// call sends a request to Connect's REST API. A worker that is starting answers 404 or 503 at first.
func call(ctx context.Context, method, url string, config map[string]string) error {
	body, err := json.Marshal(config)
	if err != nil {
		return err
	}
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		q, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
		if err != nil {
			return err
		}
		q.Header.Set("Content-Type", "application/json")
		answer, err := http.DefaultClient.Do(q)
		if err != nil {
			return err
		}
		text, err := io.ReadAll(answer.Body)
		if err = errors.Join(err, answer.Body.Close()); answer.StatusCode < http.StatusMultipleChoices {
			return err
		}
		if starting := answer.StatusCode == http.StatusNotFound || answer.StatusCode == http.StatusServiceUnavailable; !starting || time.Since(began) > time.Minute {
			return fmt.Errorf("%s %s: %s: %s", method, url, answer.Status, text)
		}
	}
}
