package ksql_test

import (
	"encoding/json"
	"flag"
	"reflect"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/testkit/compat"
	"github.com/polylog-mq/polylog/internal/web/ksql"
)

var rewrite = flag.Bool("rewrite", false, "add what is new to the lists of routes and fields")

func TestNoRouteOrFieldIsRemoved(t *testing.T) {
	var routes, fields []string
	seen := map[reflect.Type]bool{}
	var add func(reflect.Type)
	add = func(body reflect.Type) {
		switch {
		case body == nil || seen[body]:
		case body.Kind() == reflect.Pointer || body.Kind() == reflect.Slice || body.Kind() == reflect.Map:
			add(body.Elem())
		case body.Kind() == reflect.Struct:
			seen[body] = true
			for f := range body.Fields() {
				if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
					fields = append(fields, body.Name()+"."+name)
				}
				if f.IsExported() {
					add(f.Type)
				}
			}
		}
	}
	for _, r := range ksql.Routes() {
		routes = append(routes, r.Method+" "+r.Path)
		add(r.Request)
		add(r.Response)
	}
	add(reflect.TypeFor[ksqltypes.InsertTarget]())
	add(reflect.TypeFor[ksqltypes.InsertAck]())
	compat.Keep(t, "../../testkit/compat/sql.txt", routes, *rewrite)
	compat.Keep(t, "../../testkit/compat/sql_bodies.txt", fields, *rewrite)
}

func TestEntities(t *testing.T) {
	c := start(t)
	for _, step := range [][]string{
		{"SHOW STREAMS; SHOW TABLES; SHOW QUERIES; SHOW TYPES", `"streams":[]`, `"tables":[]`, `"queries":[]`, `"types":{}`, `"warnings":[]`},
		{orders, `"@type":"currentStatus"`, "\"commandId\":\"stream/`ORDERS`/create\"", `"status":"SUCCESS"`, `"queryId":null`, `"commandSequenceNumber":`},
		{"CREATE TABLE totals AS SELECT item, COUNT(*) AS n FROM orders GROUP BY item", `"queryId":"CTAS_TOTALS_`},
		{"INSERT INTO orders VALUES (1, 'tea'); INSERT INTO orders VALUES (2, NULL); FLUSH", `"statementText":"FLUSH"`},
		{"SHOW STREAMS", `{"type":"STREAM","name":"ORDERS","topic":"orders","keyFormat":"JSON","valueFormat":"JSON","isWindowed":false}`},
		{"LIST TABLES", `"@type":"tables"`, `"type":"TABLE","name":"TOTALS"`},
		{"SHOW TOPICS", `"@type":"kafka_topics"`, `{"name":"orders","replicaInfo":[1],"kind":"topic"}`},
		{"SHOW TOPICS EXTENDED", `"@type":"kafka_topics_extended"`, `"records":2`},
		{"SHOW QUERIES", `"sinks":["TOTALS"],"sinkKafkaTopics":["TOTALS"],"queryType":"PERSISTENT","state":"RUNNING","statusCount":{"RUNNING":1}`},
		{"SHOW QUERIES EXTENDED", `"@type":"query_descriptions"`, `"sources":["ORDERS"]`, `"recordsIn":2`, `"dropped":{"null-key":1}`, `"lag":0`},
		{"DESCRIBE orders", `"@type":"sourceDescription"`, `{"name":"ID","schema":{"type":"INTEGER","fields":null,"memberSchema":null,"text":"INTEGER"},"type":"KEY"}`, `"sourceConstraints":["TOTALS"]`},
		{"DESCRIBE totals EXTENDED", `"extended":true`, `"errorStats":"null-key: 1"`, `"logEndOffset":2,"consumerOffset":2`},
		{"DESCRIBE STREAMS", `"@type":"source_descriptions"`},
		{"EXPLAIN SELECT id FROM orders", `"queryType":"PULL"`, `"history":true`},
		{"EXPLAIN SELECT id FROM orders EMIT CHANGES", `"@type":"queryDescription"`, `"queryType":"PUSH"`, `"state":null`, `"queryErrors":[]`},
		{"CREATE TYPE t AS STRUCT<a ARRAY<DECIMAL(4, 2)>>; SHOW TYPES", `"@type":"type_list"`, `"parameters":{"precision":4,"scale":2}`},
		{"SHOW FUNCTIONS", `"@type":"function_names"`, `{"name":"ABS","type":"SCALAR"`},
		{"DESCRIBE FUNCTION ucase", `"@type":"describe_function"`, `"returnType":"STRING"`},
		{"SET 'auto.offset.reset'='earliest'; SHOW PROPERTIES", `"@type":"properties"`, `"overwrittenProperties":["auto.offset.reset"]`},
		{"DEFINE a='b'; SHOW VARIABLES", `"variables":[{"name":"a","value":"b"}]`},
		{"ASSERT TOPIC orders", `"@type":"assert_topic"`, `"topicName":"orders","exists":true`},
		{"ASSERT NOT EXISTS SCHEMA SUBJECT 'x'", `"@type":"assert_schema"`, `"subject":"x","exists":false`},
		{"DROP STREAM IF EXISTS nothing", `"@type":"currentStatus"`, `"skipped":true`},
	} {
		if err := json.Unmarshal([]byte(c.run(step[0], step[1:]...)), new([]ksqltypes.Entity)); err != nil {
			t.Errorf("%s: %v", step[0], err)
		}
	}
	if answer := c.run("INSERT INTO orders VALUES (3, 'x')"); answer != "[]" {
		t.Errorf("INSERT VALUES answers %s", answer)
	}
	c.expect("POST /ksql", `{"ksql":"DESCRIBE ${s}; SHOW PROPERTIES","sessionVariables":{"s":"orders"},"streamsProperties":{"polylog.idle.ms":70}}`, 200,
		`"name":"ORDERS"`, `"value":"70"`)
}

func TestRefusals(t *testing.T) {
	c := start(t)
	c.expect("POST /ksql", statement(orders+"\nDESCRIBE nothing; DROP STREAM orders;"), 400,
		`"@type":"statement_error","error_code":40001`, `"statementText":"DESCRIBE nothing;"`, `"line":2`, `"entities":[{"@type":"currentStatus"`)
	c.expect("POST /ksql", statement("SHOW STREMS"), 400, `"kind":"syntax"`, `"column":6`, `"entities":[]`)
	c.expect("POST /ksql", statement("SELECT * FROM orders"), 400, `"@type":"statement_error","error_code":40002`)
	c.expect("POST /query", statement("DROP STREAM orders"), 400, `"error_code":40001`, "/ksql")
	c.expect("POST /query-stream", statement("SELECT * FROM"), 400, `"error_code":40001`)
	c.expect("POST /query-stream", `{"ksql":"SELECT * FROM orders"}`, 400, `"error_code":40000`, `\"sql\"`)
	c.expect("POST /ksql", "SHOW STREAMS", 400, `"@type":"generic_error","error_code":40000`)
	c.expect("POST /ksql", `{"ksql":"FLUSH","streamsProperties":{"a":[]}}`, 400, "must be a string")
	c.expect("POST /ksql", statement(strings.Repeat(" ", 3<<20)), 413)
	c.expect("POST /ksql", statement(strings.Repeat("SHOW FUNCTIONS;", 3000)), 413, `"statementText":"SHOW FUNCTIONS;"`)
	c.expect("GET /ksql", "", 405)
	c.expect("GET /nothing", "", 404, `"error_code":40400`)
	c.expect("POST /vhost/nothing/ksql", statement("SHOW STREAMS"), 404)
	for _, port := range []client{c, c.onHTTPPort("/v1/sql")} {
		contains(t, port.open("POST /ksql", strings.NewReader(statement("DROP STREAM orders")), "Sec-Fetch-Site", "cross-site").rest(),
			`"error_code":40300`)
		port.user = "nobody"
		port.expect("POST /ksql", statement("DROP STREAM orders"), 401, `"error_code":40100`)
	}
	c.run("DESCRIBE orders")
}

func TestVhostsAreSeparate(t *testing.T) {
	c := start(t)
	c.onHTTPPort("").open("PUT /v1/tenants/a%2Fb", strings.NewReader("{}")).rest()
	c.expect("POST /vhost/a%2Fb/ksql", statement(orders), 200)
	c.onHTTPPort("/v1/sql/vhost/a%2Fb").run("SHOW STREAMS", "ORDERS")
	c.expect("POST /vhost/%2F/ksql", statement("SHOW STREAMS"), 200, `"streams":[]`)
}

func TestInformation(t *testing.T) {
	c := start(t).speaking(2)
	c.run(orders)
	for _, step := range [][]string{
		{"/info", `"KsqlServerInfo":{`, `"ksqlServiceId":"default_"`, `"serverStatus":"RUNNING"`},
		{"/", `"KsqlServerInfo":{`},
		{"/healthcheck", `{"isHealthy":true,"details":{"kafka":{"isHealthy":true},"metastore":{"isHealthy":true}}}`},
		{"/names", `{"name":"ORDERS","table":false,"columns":["ID","ITEM"]}`},
		{"/status", "\"stream/`ORDERS`/create\":\"SUCCESS\""},
		{"/status/stream/%60ORDERS%60/create", `"status":"SUCCESS"`},
		{"/clusterStatus", `"node-1:0":{"hostAlive":true`},
		{"/is_valid_property/auto.offset.reset", "true"},
		{"/v1/metadata", `"version":`, `"kafka-cluster":`},
		{"/v1/metadata/id", `"ksql-cluster":"default_"`},
	} {
		c.expect("GET "+step[0], "", 200, step[1:]...)
	}
	c.expect("GET /status/stream/%60ORDERS%60/drop", "", 404)
	c.expect("GET /is_valid_property/polylog.nothing", "", 400)
	c.onHTTPPort("").expect("GET /v1/openapi.yaml", "", 200, "/v1/sql/query-stream:")
}
