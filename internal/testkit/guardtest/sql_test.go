package guardtest

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"regexp"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
)

// statementByteCost is what SQL may allocate for each byte of a statement, beyond byteCost: it
// parses the statement into a tree, and checks and plans that. This counts garbage too, about
// 650 bytes per byte of a SELECT with thousands of expressions. The engine reserves the part that
// stays allocated from the memory budget.
const statementByteCost = 1024

// Lists show only what the user may describe, and a user can close only the user's own queries.
var sqlProtocol = protocol{
	name: "sql", auditedAs: "http", operations: sqlOperations, answer: httpAnswer,
	refusal: httpProtocol.refusal, extraByteCost: statementByteCost,
	open: regexp.MustCompile(`^(GET /|POST /close-query$|POST /ksql, lists$)`),
}

// sqlBody returns a body that all endpoints for statements accept.
func sqlBody(format string, args ...any) string {
	text := fmt.Sprintf(format, args...)
	body, _ := json.Marshal(map[string]string{"ksql": text, "sql": text})
	return string(body)
}

// askSQL sends a request to the SQL API on the HTTP port.
func (n *node) askSQL(route, body string) string {
	return n.askHTTP(strings.Replace(route, " ", " /v1/sql", 1), body)
}

// declare declares a stream with the columns K and V over an object, and returns the stream's quoted name.
func (n *node) declare(object, valueType string) (stream string) {
	n.t.Helper()
	stream = "`" + object + "`"
	n.acknowledged(n.askSQL("POST /ksql", sqlBody(
		"CREATE STREAM IF NOT EXISTS %s (k STRING KEY, v %s) WITH (KAFKA_TOPIC='%s', FORMAT='KAFKA')", stream, valueType, object)), "200 ")
	return stream
}

// sqlOperations returns each route, and for the routes that take statements, each kind of statement.
func sqlOperations(n *node, user string) (all []operation) {
	n.declare(hidden, "STRING")
	login, object := basic(user, password), n.or(topic)
	stream := n.declare(object, "STRING")
	selects := [][2]string{
		{"stream", sqlBody("SELECT * FROM %s", stream)},
		{"print", sqlBody("PRINT '%s' FROM BEGINNING LIMIT 1", object)},
	}
	bodies := map[string][][2]string{
		"POST /ksql": {
			{"lists", sqlBody("SHOW STREAMS EXTENDED; SHOW TABLES; SHOW TOPICS EXTENDED; SHOW QUERIES EXTENDED")},
			{"describe", sqlBody("DESCRIBE %s EXTENDED", stream)},
			{"explain", sqlBody("EXPLAIN SELECT * FROM %s", stream)},
			{"declare", sqlBody("CREATE STREAM `%s` (v STRING) WITH (KAFKA_TOPIC='%s', FORMAT='KAFKA')", user, object)},
			{"insert", sqlBody("INSERT INTO %s VALUES ('k', 'v')", stream)},
			{"copy", sqlBody("CREATE STREAM `copy-%s` AS SELECT * FROM %s", user, stream)},
			{"drop", sqlBody("DROP STREAM %s DELETE TOPIC", stream)},
		},
		"POST /query": selects, "POST /query-stream": selects,
		"POST /inserts-stream": {{"row", fmt.Sprintf("{\"target\":%q}\n{\"v\":\"v\"}", stream)}},
	}
	for _, pattern := range n.promised("sql") {
		route := wildcard.ReplaceAllString(pattern, "x")
		op := operation{
			name:       route,
			plain:      httpRequest(route, login, "{}"),
			unfinished: []byte(route + " HTTP/1.1\r\n" + login),
			oversized: map[string][]byte{
				"names": httpRequest(wildcard.ReplaceAllString(pattern, strings.Repeat("x", longText/5)), login, "{}"),
			},
		}
		if strings.HasPrefix(route, "POST") {
			op.unfinished = unfinished(httpRequest(route, login, "{"))
			for what, body := range oversizedStatements(stream) {
				op.oversized[what] = httpRequest(route, login, body)
			}
		}
		if bodies[route] == nil {
			all = append(all, op)
		}
		for _, body := range bodies[route] {
			op.name, op.plain = route+", "+body[0], httpRequest(route, login, body[1])
			all = append(all, op)
			op.oversized = nil
		}
	}
	return all
}

// oversizedStatements returns request bodies. Each key describes its body.
func oversizedStatements(stream string) map[string]string {
	return map[string]string{
		"a name":       sqlBody("SELECT * FROM %s", strings.Repeat("x", longText)),
		"columns":      sqlBody("SELECT v%s FROM %s", strings.Repeat(", v + v", longList), stream),
		"a list":       sqlBody("SELECT v FROM %s WHERE v IN ('a'%s)", stream, strings.Repeat(", 'a'", longList)),
		"nesting":      sqlBody("SELECT %sv%s FROM %s", strings.Repeat("(", longList), strings.Repeat(")", longList), stream),
		"numbers":      sqlBody("SELECT v FROM %s ORDER BY v LIMIT 2000000000", stream),
		"JSON nesting": strings.Repeat(`{"properties":`, longList) + "1" + strings.Repeat("}", longList),
	}
}

// sqlRefusals appear in the errors for a record that its target does not accept.
var sqlRefusals = []string{"needs a partition key"}

func (n *node) insertValues(target string, r record.Record) bool {
	key := "NULL"
	if r.Key != nil {
		key = "'" + string(r.Key) + "'"
	}
	return n.acknowledged(n.askSQL("POST /ksql", sqlBody("INSERT INTO %s (ROWTIME, k, v) VALUES (%d, %s, TO_BYTES('%s', 'base64'))",
		n.declare(target, "BYTES"), r.Timestamp, key, base64.StdEncoding.EncodeToString(r.Value))), "200 ", sqlRefusals...)
}

func (n *node) insertRow(target string, r record.Record) bool {
	row := map[string]any{"v": r.Value}
	if r.Key != nil {
		row["k"] = string(r.Key)
	}
	text, _ := json.Marshal(row)
	return n.acknowledged(
		n.askSQL("POST /inserts-stream", fmt.Sprintf("{\"target\":%q}\n%s", n.declare(target, "BYTES"), text)),
		`"status":"ok"`,
		sqlRefusals...,
	)
}

// insertByQuery lets a persistent query copy the record from another topic.
func (n *node) insertByQuery(target string, r record.Record) bool {
	source := "from-" + target
	n.createTopic(source, 1)
	n.seed(source, r)
	defer n.askSQL("POST /ksql", sqlBody("TERMINATE ALL"))
	return n.acknowledged(n.askSQL("POST /ksql", sqlBody("SET 'auto.offset.reset'='earliest'; INSERT INTO %s SELECT * FROM %s; FLUSH; SHOW QUERIES EXTENDED",
		n.declare(target, "BYTES"), n.declare(source, "BYTES"))), `"recordsOut":1`, `"unwritable":1`)
}

var sqlRemoval = removal{[]string{"sql POST /ksql"}, allObjects, func(n *node, name string) string {
	return n.askSQL("POST /ksql", sqlBody("DROP STREAM %s DELETE TOPIC", n.declare(name, "STRING")))
}}

var sqlDenied = regexp.MustCompile(`"error_code":40[13]00`)

// waitInSQL sends a statement in which %s stands for a stream that is named like its topic.
func waitInSQL(route, statement string) func(*node, net.Conn, string, named) func() string {
	return func(n *node, c net.Conn, user string, o named) func() string {
		_, _ = c.Write(httpRequest(route, basic(user, password), sqlBody(statement, n.declare(o.own, "STRING"))))
		n.readUntil(c, "200 OK")
		return nil
	}
}
