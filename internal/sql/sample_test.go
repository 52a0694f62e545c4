package sql

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// wantPartlyRead checks a query's rows, how many of them lack something, and the latest problem.
func (n *node) wantPartlyRead(rows *Rows, count int64, problem string, want ...string) {
	n.t.Helper()
	got := drain(rows)
	partly := rows.Counters()[exec.PartlyRead]
	if !slices.Equal(got, want) || partly != count || !strings.Contains(rows.LastProblem(), problem) {
		n.t.Errorf("got %q, %d partly read, %q, %v\nwant %q, %d, %q", got, partly, rows.LastProblem(), rows.Err(), want, count, problem)
	}
}

func TestRareValuesAndFields(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.createTopic("log")
	n.declareQueue("letters", 0)
	usual := slices.Repeat([]string{`{"amt":1,"qty":1,"o":{"a":1}}`}, 3000)
	for _, name := range []string{"log", "letters"} {
		n.produce(name, usual...)
		n.produce(name, `{"amt":2.75,"rare":7,"o":{"b":true}}`, `{"amt":`, `{"amt":1,"qty":"many"}`)
		n.produce(name, usual...)
		query := func(text string) *Rows { return n.query(fmt.Sprintf(text, "'"+name+"'")) }
		n.wantPartlyRead(query("SELECT COUNT(*) FROM %s"), 0, "", "6003")
		n.wantPartlyRead(query("SELECT SUM(amt) FROM %s"), 1, "offset 3001: the value is not a JSON object", "6003.75")
		n.wantPartlyRead(query("SELECT SUM(qty), COUNT(amt) FROM %s"), 2, "`QTY` does not fit the inferred type BIGINT", "6000 6002")
		n.wantPartlyRead(query("SELECT rare + 1, o->b FROM %s WHERE rare > 0"), 1, "", "8 true")
		n.wantPartlyRead(query("SELECT ROWVAL FROM %s WHERE NOT IS_JSON_STRING(ROWVAL)"), 0, "", `"{\"amt\":"`)
		n.wantPartlyRead(query("SELECT * FROM %s WHERE amt IS NULL"), 2, "", `null null null null null "{\"amt\":"`)
		n.refuses("SELECT rar FROM "+name, Invalid, "did you mean RARE")
	}
}

func TestEveryRecordIsARow(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.createTopic("t")
	n.produce("t", `{"n":1}`)
	n.selects("SELECT * FROM t", "null 1")
	n.selects("SELECT ROWVAL FROM (SELECT * FROM t)", `"{\"n\":1}"`)
	n.produce("t", "null", "[1]", "", "\xff", `{"n":2,"N":3}`)
	check(t, publish(t.Context(), n.broker, n.topic("t"), []record.Record{{Timestamp: n.engine.now(), Key: []byte("gone")}}))
	n.selects("SELECT COUNT(*), COUNT(ROWVAL) FROM t", "7 6")
	n.wantPartlyRead(n.query("SELECT * FROM t WHERE ROWOFFSET > 0"), 4, "same name",
		`null null "null"`, `null null "[1]"`, `null null ""`, "null null \"\uFFFD\"", `null 3 "{\"n\":2,\"N\":3}"`, `"gone" null null`)

	n.createTopic("odd")
	n.produce("odd", `{"id":123456789012345678901,"x":1,"rowval":1}`, `{"x":"a"}`)
	rows := n.query("SELECT id, x, rowval, LEN(ROWVAL_) FROM odd")
	n.wantPartlyRead(rows, 0, "", `"123456789012345678901" "1" 1 45`, `null "a" null 9`)
	equal(t, len(rows.Warnings), "1")
}

func TestRecordsAfterTheSample(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.createTopic("t")
	first := n.query("SELECT n FROM t EMIT CHANGES LIMIT 1")
	n.produce("t", `{"n":1,"a":[1],"d":0.5}`)
	n.wantPartlyRead(first, 0, "", `"1"`)

	n.Properties["auto.offset.reset"] = "latest"
	all := n.query("SELECT * FROM t EMIT CHANGES LIMIT 5")
	named := n.query("SELECT later, CAST(more AS INT) FROM t WHERE later = 'x' EMIT CHANGES LIMIT 1")
	n.refuses("SELECT later * 2 FROM t EMIT CHANGES", Invalid, "unless you CAST it: LATER")
	n.produce("t", `{"n":2.75,"d":1}`, `{"a":[0.5,2]}`, `{"d":9007199254740993}`, `{"n":3.0}`, `{"n":4,"later":"x","more":5}`)
	n.wantPartlyRead(all, 4, "a field has no column", "null null null 1.0",
		"null null [null,2] null", "null null null null", "null 3 null null", "null 4 null null")
	n.wantPartlyRead(named, 0, "", `"x" 5`)
	equal(t, len(named.Warnings), "2")
}

func TestRecordsBeforeTheSample(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.createTopic("t")
	n.produce("t", `{"n":2.75,"early":"x"}`)
	for range 11 {
		n.produce("t", slices.Repeat([]string{`{"n":1}`}, sampledPastRecords/10)...)
	}
	n.wantPartlyRead(n.query("SELECT COUNT(*), SUM(n), MAX(early) FROM t"), 1, "offset 0: a value of `N`", `110001 110000 "x"`)
}

func TestUndeclaredTopicWithSchemas(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	write := func(column string) {
		n.run(fmt.Sprintf("CREATE STREAM %s (%[1]s INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='AVRO', PARTITIONS=1); INSERT INTO %[1]s VALUES (1)", column))
	}
	write("a")
	write("b")
	n.selects("SELECT * FROM 't'", "null null 1", "null 1 null")
	n.Properties["auto.offset.reset"] = "latest"
	live := n.query("SELECT * FROM 't' EMIT CHANGES LIMIT 1")
	write("c")
	n.wantPartlyRead(live, 1, "a field has no column", "null null null")
	n.produce("t", "oops")
	n.wantPartlyRead(n.query("SELECT * FROM 't' WHERE ROWOFFSET = 3"), 1,
		"does not name a registered schema", `null null null null "b29wcw=="`)
}

func TestRenamedFieldIsOneColumn(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run("CREATE STREAM s (a INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='AVRO', PARTITIONS=1); INSERT INTO s VALUES (1)")
	_, err := n.broker.Registry.Tenant("").Register(t.Context(), subject.Name{Subject: "t-value"}, registry.Request{
		Text: `{"type":"record","name":"KsqlDataSourceSchema","namespace":"io.confluent.ksql.avro_schemas",
			"fields":[{"name":"b","aliases":["A"],"type":["null","int"],"default":null}]}`,
	})
	check(t, err)
	n.wantPartlyRead(n.query("SELECT * FROM 't'"), 0, "", "null 1")
	n.selects("SELECT b FROM 't'", "1")
}
