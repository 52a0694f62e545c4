package cluster

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestGatewayReads: a gateway shows what was written through other nodes, in every protocol that reads
// without consuming, and again after each node with data has been killed.
func TestGatewayReads(t *testing.T) {
	t.Parallel()
	servers := three(t)
	gateway := join(t, invite(t, servers[2]), "--cluster-gateway")
	all := askersOf(t, map[uint64]*harness.Server{2: servers[2], 4: gateway})
	data, a := all[2], all[4]
	for _, command := range []string{`XADD events 1-1 value {"n":1}`, "XGROUP CREATE events readers 0", "SET lock holder"} {
		data.expect(t, viaRedis(command), "got ")
	}
	data.expect(t, viaKinesis("CreateStream", `{"StreamName":"clicks","ShardCount":1}`), "200 OK")
	data.expect(t, viaKinesis("PutRecord", `{"StreamName":"clicks","PartitionKey":"k","Data":"Y2xpY2s="}`), "200 OK")
	a.expect(t, createTable, "200 OK")
	data.expect(t, viaDynamoDB("PutItem", `{"TableName":"leases","Item":{"k":{"S":"shard-0"}}}`), "200 OK")
	_, err := gateway.SQL().Execute(`CREATE STREAM orders (id INT KEY, amount INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=3);
		CREATE TABLE totals AS SELECT id, SUM(amount) AS total FROM orders GROUP BY id;
		INSERT INTO orders VALUES (1, 20); INSERT INTO orders VALUES (1, 22); FLUSH;`)
	check(t, err)
	a.expect(t, viaRedis("XREADGROUP GROUP readers alice STREAMS events >"), "1-1")

	ch := channelAt(t, gateway)
	check(t, ch.Qos(10, 0, false))
	deliveries, err := ch.Consume("events", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	check(t, err)
	for i, id := range []uint64{1, 3} {
		readAtGateway(t, a)
		if d := <-deliveries; d.Headers["x-stream-offset"] != int64(i) {
			t.Fatalf("delivery %d of the stream: %+v", i, d)
		}
		servers[id].Kill()
		data.expect(t, viaRedis("XADD events * value later"), "got ")
		readAtGateway(t, a)
		servers[id].Restart()
		safe(t, gateway, 2)
	}
	if d := <-deliveries; d.Headers["x-stream-offset"] != int64(2) {
		t.Errorf("the last delivery of the stream: %+v", d)
	}
	if log := gateway.Log(); strings.Contains(log, "panic") {
		t.Errorf("the gateway's log: %s", log)
	}
}

func readAtGateway(t *testing.T, a *asker) {
	t.Helper()
	for command, want := range map[string]string{
		"XRANGE events - +":        "1-1",
		"XPENDING events readers":  "alice",
		"XINFO STREAM events FULL": "readers",
		"GET lock":                 "holder",
		"KEYS l*":                  "lock",
	} {
		a.expect(t, viaRedis(command), want)
	}
	start := viaKinesis("GetShardIterator", `{"StreamName":"clicks","ShardId":"shardId-000000000000","ShardIteratorType":"TRIM_HORIZON"}`)
	a.expect(t, start, "200 OK")
	a.expect(t, viaKinesis("GetRecords", regexp.MustCompile(`\{.*\}`).FindString(start(t.Context(), a))), "Y2xpY2s=")
	a.expect(t, viaDynamoDB("Scan", `{"TableName":"leases"}`), "shard-0")
	a.expect(t, viaSQL("DESCRIBE totals EXTENDED;"), "200 OK")
	if rows, err := a.SQL().Rows("SELECT total FROM totals WHERE id = 1;"); err != nil || !slices.Equal(rows, []string{"[42]"}) {
		t.Errorf("a pull query: %v, %v", rows, err)
	}
	for path, want := range map[string]string{
		"/v1/topics":            "orders",
		"/v1/streams":           "clicks",
		"/v1/streams/events":    "readers",
		"/v1/queues":            "events",
		"/v1/groups":            "readers",
		"/metrics":              "polylog_",
		"/":                     "200 OK",
		"/topics":               "orders",
		"/topic?name=orders":    "200 OK",
		"/messages":             "events",
		"/messages?name=orders": "22",
		"/download?name=orders": "22",
		"/queues":               "events",
		"/queue?name=events":    "200 OK",
		"/streams":              "clicks",
		"/stream?name=events":   "readers",
		"/groups":               "200 OK",
		"/dead-letters":         "200 OK",
		"/sql-queries":          "TOTALS",
		"/storage":              "no object storage",
		"/node":                 "200 OK",
	} {
		a.expect(t, viaAdmin("GET", path, ""), want)
	}
	for command, want := range map[string]string{
		"topic list":             "orders",
		"stream describe events": "readers",
		"queue peek events":      "n",
		"group list":             "readers",
	} {
		if out, errs, code := a.CLI("", strings.Fields(command)...); code != 0 || !strings.Contains(out, want) {
			t.Errorf("polylog %s: exit code %d, %s%s", command, code, out, errs)
		}
	}
}
