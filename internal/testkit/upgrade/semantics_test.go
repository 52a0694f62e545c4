package upgrade

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

const semanticsArchive = "semantics.tar.zst"

// TestStoredQueryKeepsItsSemantics retracts rows that the release computed wrongly or could not read: see
// semantics.sql. Nothing of them may remain.
func TestStoredQueryKeepsItsSemantics(t *testing.T) {
	t.Parallel()
	const query = " AS SELECT g, SUM(v / 3.0) AS thirds, SUM(v * 2) AS twice, SUM(price) AS price, STDDEV_SAMP(v) AS spread FROM items GROUP BY g;"
	n := open(t, "testdata/11a9b49f/"+semanticsArchive, time.Second)
	n.selects("SELECT thirds, twice, price FROM totals;", `[1,-294967270,3]`)
	n.selects("SELECT id, price FROM items WHERE v IN (300, 600);", `["spaced",2.5] ["unrounded",0.3]`)
	n.warns("DESCRIBE totals;", "an inexact DECIMAL quotient is NULL")
	n.execute("INSERT INTO lines VALUES ('wrapped', 'x,3,1'); INSERT INTO lines VALUES ('unrounded', 'x,5,0.125'); FLUSH;")
	n.warns("CREATE OR REPLACE TABLE totals"+query, "legacy semantics")
	n.execute("INSERT INTO lines VALUES ('inexact', 'x,7,1'); INSERT INTO lines VALUES ('spaced', 'x, 7, 1'); FLUSH;")
	n.selects("SELECT * FROM totals;", `["x",2,50,4.13,4]`)

	n.warns("CREATE TABLE again"+query+"FLUSH; DESCRIBE again;", "")
	n.selects("SELECT * FROM again;", `["x",8.333333,50,4.13,2]`)
	n.wantPreviousLevel()
}

// TestOlderAvroRecords reads a record whose schema has since gained a default and an alias.
func TestOlderAvroRecords(t *testing.T) {
	t.Parallel()
	n := open(t, "testdata/11a9b49f/"+semanticsArchive, time.Second)
	register := func(fields string) {
		n.do("POST /v1/registry/subjects/pay-value/versions", object{"schema": `{"type":"record","name":"pay","fields":[` + fields + `]}`}, nil)
	}
	const with = " WITH (KAFKA_TOPIC='pay', VALUE_FORMAT='AVRO', PARTITIONS=1);"
	const query = " AS SELECT COALESCE(currency, '?') AS c, COUNT(cents) AS n FROM pay GROUP BY COALESCE(currency, '?');"
	register(`{"name":"amount","type":"int"}`)
	n.execute("CREATE STREAM v1 (id STRING KEY)" + with + "INSERT INTO v1 VALUES ('a', 5);" +
		"CREATE TABLE pay (id STRING PRIMARY KEY, cents INT, currency STRING)" + with + "CREATE TABLE earlier" + query + "FLUSH;")
	register(`{"name":"cents","type":"int","aliases":["amount"]},{"name":"currency","type":"string","default":"EUR"}`)
	n.selects("SELECT * FROM pay;", `["a",5,"EUR"]`)
	n.selects("SELECT cents, currency FROM 'pay';", `[5,"EUR"]`)
	n.warns("DESCRIBE earlier;", "Avro defaults and aliases of PAY")
	n.warns("CREATE TABLE later"+query+"FLUSH; DESCRIBE later;", "")
	n.selects("SELECT * FROM later;", `["EUR",1]`)

	// The row is retracted as it was read, without the default.
	n.execute("CREATE OR REPLACE TABLE earlier" + query + "FLUSH; INSERT INTO pay VALUES ('a', 6, 'USD'); FLUSH;")
	n.selects("SELECT * FROM earlier;", `["?",0] ["USD",1]`)
}

// warns executes a script whose warnings must contain a text. With "" there must be none.
func (n *node) warns(script, text string) {
	n.t.Helper()
	var answers []struct{ Warnings []any }
	n.do("POST /v1/sql/ksql", object{"ksql": script}, &answers)
	var all []any
	for _, a := range answers {
		all = append(all, a.Warnings...)
	}
	if !strings.Contains(fmt.Sprint(all), text) || text == "" && len(all) > 0 {
		n.t.Errorf("%s warns %v, want %q", script, all, text)
	}
}

// selects checks a query's rows, as sorted JSON arrays.
func (n *node) selects(query, want string) {
	n.t.Helper()
	var answer []any
	n.do("POST /v1/sql/query-stream", object{"sql": query}, &answer)
	var rows []string
	for _, row := range answer[1:] {
		text, _ := json.Marshal(row)
		rows = append(rows, string(text))
	}
	slices.Sort(rows)
	if strings.Join(rows, " ") != want {
		n.t.Errorf("%s returns %s, want %s", query, rows, want)
	}
}
