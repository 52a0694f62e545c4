package sql

import (
	"fmt"
	"strings"
	"testing"
)

func TestPlaceholderIsReportedWhereResultsDependOnIt(t *testing.T) {
	const (
		placeholder = "__debezium_unavailable_value"
		row         = `a={"after":{"n":1,"doc":%q,"note":"about ` + placeholder + `","tags":["x"]},"op":"u"}`
	)
	n := startNode(t, plentyOfMemory)
	n.run(`CREATE TABLE docs (k STRING PRIMARY KEY, after STRUCT<n INT, doc STRING, note STRING, tags ARRAY<STRING>>, op STRING)
			WITH (KAFKA_TOPIC='docs', VALUE_FORMAT='JSON', PARTITIONS=1);
		CREATE TABLE owners (k STRING PRIMARY KEY, name STRING) WITH (KAFKA_TOPIC='owners', VALUE_FORMAT='JSON', PARTITIONS=1)`)
	queries := []struct {
		text  string
		warns bool
	}{
		{"SELECT k, after->n AS n FROM docs WHERE after->doc LIKE '%urgent%'", true},
		{"SELECT * FROM docs", true},
		{"SELECT after->doc AS doc, COUNT(*) AS n FROM docs GROUP BY after->doc", true},
		{"SELECT o.k AS k, d.after->doc AS doc FROM owners o JOIN docs d ON o.k = d.k", true},
		{"SELECT k, after->n AS n, after->note AS note, after->tags AS tags FROM docs", false},
		{"SELECT op, SUM(after->n) AS n FROM docs GROUP BY op", false},
		{"SELECT o.k AS k, name, d.after->n AS n FROM owners o JOIN docs d ON o.k = d.k", false},
	}
	for i, q := range queries {
		n.run(fmt.Sprintf("CREATE TABLE t%d AS %s", i, q.text))
	}
	for _, doc := range []string{"urgent", placeholder} {
		n.put("docs", n.engine.now(), fmt.Sprintf(row, doc))
		n.run("FLUSH")
		for i, q := range queries {
			warning := n.writerOf(fmt.Sprint("t", i)).Warning
			if strings.Contains(warning, "1 records of a table have the placeholder") != (q.warns && doc == placeholder) {
				t.Errorf("%s: after %q the warning is %q", q.text, doc, warning)
			}
		}
	}
	n.wantPartlyRead(n.query("SELECT LEN(after->doc) FROM docs WHERE k = 'a'"), 1, "column `AFTER`: the record has the placeholder", "28")
	n.wantPartlyRead(n.query("SELECT after->n FROM docs"), 0, "", "1")
	n.run("RESUME " + n.writerOf("t0").ID)
	equal(t, n.writerOf("t0").Warning, "")
}
