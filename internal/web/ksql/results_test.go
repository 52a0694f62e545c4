package ksql_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
)

func TestKeysAndWindowBounds(t *testing.T) {
	c := start(t)
	const sessions = "FROM orders WINDOW SESSION (1 SECOND) GROUP BY id"
	c.run(orders + "CREATE TABLE t AS SELECT id, COUNT(*) AS n " + sessions)
	for query, schema := range map[string]string{
		"SELECT * FROM t": "`ID` INTEGER KEY, `WINDOWSTART` BIGINT KEY, `WINDOWEND` BIGINT KEY, `N` BIGINT",
		"SELECT WINDOWEND AS e, WINDOWEND + 1 AS f FROM t": "`E` BIGINT KEY, `F` BIGINT",
		"SELECT * FROM t EMIT CHANGES":                     "`ID` INTEGER, `WINDOWSTART` BIGINT, `WINDOWEND` BIGINT, `N` BIGINT",
		"SELECT id FROM orders EMIT CHANGES":               "`ID` INTEGER",
		"SELECT id FROM orders":                            "`ID` INTEGER",
	} {
		r := c.open("POST /query", strings.NewReader(statement(query)))
		r.line(`"schema":"` + schema + `"`)
		_ = r.Body.Close()
	}
	const insert = "INSERT INTO orders (ROWTIME, id, item) VALUES (%d, 7, 'tea'); FLUSH;"
	var open []response
	for _, query := range []string{"SELECT * FROM t", "SELECT id, WINDOWSTART, WINDOWEND, COUNT(*) " + sessions} {
		open = append(open, c.open("POST /query", strings.NewReader(statement(query+" EMIT CHANGES LIMIT 3"))))
	}
	at := time.Now().UnixMilli()
	c.run(fmt.Sprintf(insert+insert, at, at+500))
	for _, r := range open {
		contains(t, r.rest(), fmt.Sprintf(`[7,%d,%[1]d,null],"tombstone":true`, at), fmt.Sprintf("[7,%d,%d,2]", at, at+500))
	}
}

func TestPrintedKeys(t *testing.T) {
	c, at := start(t), time.Now().Unix()*1000
	for i, k := range []struct{ typ, value, window, declared, guessed, want string }{
		{"INT", "-7", "", "KAFKA_INT", "KAFKA_INT", "-7"},
		{"INT", "1633837924", "", "KAFKA_INT", "", "1633837924"}, // the bytes are "abcd"
		{"BIGINT", "1700000000000", "", "KAFKA_BIGINT", "KAFKA_BIGINT", "1700000000000"},
		{"DOUBLE", "2.5", "", "KAFKA_DOUBLE", "", "2.5"},
		{"STRING", "'abcd'", "", "KAFKA_STRING", "KAFKA_STRING", "abcd"},
		{"STRING", "'a'", "WINDOW SESSION (1 SECOND)", "SESSION(KAFKA_STRING)", "SESSION(KAFKA_STRING)", fmt.Sprintf("[a@%d/%[1]d]", at)},
		{"BIGINT", "5", "WINDOW TUMBLING (SIZE 1 SECOND)", "TUMBLING(KAFKA_BIGINT)", "HOPPING(KAFKA_BIGINT) or TUMBLING(KAFKA_BIGINT)", fmt.Sprintf("[5@%d/-]", at)},
	} {
		c.run(fmt.Sprintf(`CREATE STREAM s%d (k %s KEY, v INT) WITH (KAFKA_TOPIC='s%[1]d', PARTITIONS=1, VALUE_FORMAT='JSON');
			CREATE TABLE t%[1]d AS SELECT k, COUNT(*) FROM s%[1]d %[3]s GROUP BY k;
			INSERT INTO s%[1]d (ROWTIME, k, v) VALUES (%[4]d, %s, 1); FLUSH`, i, k.typ, k.window, at, k.value))
		request := statement(fmt.Sprintf("PRINT T%d FROM BEGINNING LIMIT 1", i))
		c.expect("POST /query", request, 200, "Key format: "+k.declared+"\n", "key: "+k.want+",")
		c.run(fmt.Sprint("DROP TABLE t", i))
		if k.guessed != "" {
			c.expect("POST /query", request, 200, "Key format: "+k.guessed+"\n", "key: "+k.want+",")
		}
	}
}

func TestProtobufRowsAreRefused(t *testing.T) {
	c := start(t)
	c.run(orders)
	const protobuf = "application/vnd.ksql.v1+protobuf"
	for _, route := range []string{"POST /query", "POST /query-stream"} {
		for accept, status := range map[string]int{protobuf: 406, protobuf + ", application/json;q=0.5": 200} {
			if r := c.open(route, strings.NewReader(statement("SELECT * FROM orders")), "Accept", accept); r.StatusCode != status {
				t.Errorf("%s, accepting %s: status %d, %s", route, accept, r.StatusCode, r.rest())
			}
		}
	}
}

func TestProblemsAreReported(t *testing.T) {
	eachVersion(t, func(t *testing.T, c client) {
		live := c.open("POST /query-stream", strings.NewReader(`{"reportProblems":true,"sql":"SELECT id FROM orders WHERE 1 / id > 5 EMIT CHANGES"}`))
		live.line(`"mode":"push"`)
		for i, item := range []string{"'tea'", "NULL"} { // the second report is delayed, and no record wakes the query for it
			c.run("INSERT INTO orders VALUES (0, " + item + ")")
			live.line(fmt.Sprintf(`"expression-failed":%d`, i+1), fmt.Sprint("offset ", i))
		}
		c.run("CREATE STREAM numbers (id INT KEY, item INT) WITH (KAFKA_TOPIC='orders', FORMAT='JSON')")
		const query = "SELECT item, 1 / id FROM numbers"
		r := c.open("POST /query-stream", strings.NewReader(statement(query)))
		r.line(`"queryId"`)
		if r.rest() != "[null,null]\n" {
			t.Error("a client that has asked for no report receives more than rows")
		}
		contains(t, strings.Join(r.Trailer.Values(ksqltypes.WarningTrailer), "\n"), "rows were dropped: undecodable 1",
			"an expression failed for 1 row (a failure makes the whole expression NULL", "the latest problem: ")
		for _, accept := range []string{"application/json", ksqltypes.MediaType} {
			text := c.open("POST /query-stream", strings.NewReader(`{"reportProblems":true,"sql":"`+query+`"}`), "Accept", accept).rest()
			contains(t, text, `"dropped":{"undecodable":1}`, `"lastProblem"`)
			if !json.Valid([]byte(text)) {
				t.Errorf("invalid JSON: %s", text)
			}
		}
	})
}
