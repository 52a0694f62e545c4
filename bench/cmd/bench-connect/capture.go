package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

// capture is a database, and a connector that reads it.
type capture struct {
	db     *peer.Postgres
	target runner.Target
	// hasTable means that the connector fills a captured table, which the rounds wait for.
	hasTable     bool
	snapshotMode string
	// closeClients precedes the end of the database.
	closeClients func() error
	// broker is the Kafka address of the topic, and api the URL of Connect's connectors.
	broker, api string
	// name is the connector's name and its topic's prefix, or "" without a connector.
	name string
	// records is the number of records that the topic must have when the latest round ends.
	records int64
}

// started counts the connectors. Each has a new name, because Connect keeps the offsets of a deleted one.
var started atomic.Int64

func newCapture(t runner.Target) (c *capture, err error) {
	c = &capture{target: t, snapshotMode: "initial", broker: t.Server.Addr, api: "http://" + t.Server.HTTP + "/v1/connect/connectors/"}
	c.closeClients = func() error { return nil }
	if t.Column == debezium {
		c.broker, c.api = t.Server.Others[0].Addr, "http://"+t.Server.Addr+"/connectors/"
	}
	if c.db, err = peer.StartPostgres(); err != nil {
		return nil, err
	}
	if _, err := c.db.SQL(table); err != nil {
		return nil, errors.Join(err, c.db.Stop())
	}
	return c, nil
}

func (c *capture) topic() string { return c.name + ".public.orders" }

// start creates a topic, a connector, and its captured table if it has one.
func (c *capture) start(ctx context.Context) error {
	c.name, c.records = fmt.Sprint("bench", started.Add(1)), 0
	if err := load.CreateTopic(c.broker, c.topic(), 1, nil); err != nil {
		return err
	}
	const converter = "org.apache.kafka.connect.json.JsonConverter"
	host, port, _ := net.SplitHostPort(c.db.Addr) // the address is valid
	err := call(ctx, http.MethodPut, c.api+c.name+"/config", map[string]string{
		"connector.class":                "io.debezium.connector.postgresql.PostgresConnector",
		"plugin.name":                    "pgoutput",
		"topic.prefix":                   c.name,
		"database.hostname":              host,
		"database.port":                  port,
		"database.user":                  "postgres",
		"database.dbname":                "postgres",
		"snapshot.mode":                  c.snapshotMode,
		"key.converter":                  converter,
		"key.converter.schemas.enable":   "false",
		"value.converter":                converter,
		"value.converter.schemas.enable": "false",
		"max.batch.size":                 "8192",
		"max.queue.size":                 "32768",
		"poll.interval.ms":               "10",
		"extended.headers.enabled":       "false",
	})
	if err != nil || !c.hasTable {
		return err
	}
	return c.execute(ctx, fmt.Sprintf(declareOrders, c.name))
}

// stream is start, and waits until the snapshot is over.
func (c *capture) stream(ctx context.Context) error {
	if err := c.start(ctx); err != nil {
		return err
	}
	return c.db.Await("SELECT count(*) = 1 FROM pg_stat_replication WHERE state = 'streaming'")
}

// stop deletes the connector, if there is one, with its slot and its topic.
func (c *capture) stop(ctx context.Context) error {
	if c.name == "" {
		return nil
	}
	defer func() { c.name = "" }()
	if c.hasTable {
		if err := c.execute(ctx, dropAll); err != nil {
			return err
		}
	}
	if err := call(ctx, http.MethodDelete, c.api+c.name+"?forget=true", nil); err != nil {
		return err
	}
	if err := c.db.Await("SELECT count(*) = 0 FROM pg_stat_replication"); err != nil {
		return err
	}
	_, err := c.db.SQL("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
	return errors.Join(err, load.DeleteTopic(c.broker, c.topic()))
}

// await waits until the topic has the given number of records.
func (c *capture) await(ctx context.Context, records int64) error {
	ctx, cancel := context.WithTimeout(ctx, roundLimit)
	defer cancel()
	topic := c.topic()
	if c.snapshotMode == noSnapshot {
		topic = "ORDERS"
	}
	if err := load.AwaitEnd(ctx, c.broker, topic, records); err != nil || !c.hasTable {
		return err
	}
	return c.execute(ctx, "FLUSH;") // the table merges changes, so its records cannot be counted
}

// call sends a request to a REST API. A worker of Connect that is starting answers 404 or 503 at first.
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
		err = errors.Join(err, answer.Body.Close())
		if answer.StatusCode < http.StatusMultipleChoices {
			return err
		}
		starting := answer.StatusCode == http.StatusNotFound || answer.StatusCode == http.StatusServiceUnavailable
		if !starting || time.Since(began) > time.Minute {
			return fmt.Errorf("%s %s: %s: %s", method, url, answer.Status, text)
		}
	}
}
