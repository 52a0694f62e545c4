package sql

import (
	"fmt"
	"strings"
	"testing"
)

// All sources have the key 1, and all but b have 2.
func TestPaddedColumnFindsNoPartner(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	for _, name := range []string{"a", "b", "c"} {
		n.run(fmt.Sprintf(`CREATE STREAM s%s (id INT KEY, v INT) WITH (KAFKA_TOPIC='%[1]s', VALUE_FORMAT='JSON', PARTITIONS=1);
			CREATE TABLE t%[1]s (id INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='%[1]s', VALUE_FORMAT='JSON'); INSERT INTO s%[1]s VALUES (1, 1)`, name))
	}
	n.run("INSERT INTO sa VALUES (2, 2); INSERT INTO sc VALUES (2, 2)")
	const from = " FROM %ca a %s JOIN %cb b ON a.id = b.id %s JOIN %cc c ON b.id = c.id"
	for _, kinds := range []string{"ttt", "stt", "sst", "sts", "sss"} {
		for second, want := range map[string]string{"INNER": "11", "LEFT": "11 20", "RIGHT": "2 11", "FULL": "2 11 20"} {
			for _, first := range []string{"LEFT", "FULL"} {
				if first == "FULL" && kinds[0] != kinds[1] || second == "RIGHT" && kinds[0] != kinds[2] || second == "FULL" && kinds[2] == 't' {
					continue
				}
				n.selects(
					fmt.Sprintf("SELECT 10 * IFNULL(a.v, 0) + IFNULL(c.v, 0) AS x"+from+" ORDER BY x", kinds[0], first, kinds[1], second, kinds[2]),
					strings.Fields(want)...,
				)
			}
		}
	}
	full := fmt.Sprintf(from, 't', "LEFT", 't', "FULL", 't')
	equal(t, strings.Contains(fmt.Sprint(n.query("SELECT a.v"+full).Warnings), "write the equality twice"), "true")
	n.selects("SELECT COUNT(*)"+full+" AND b.id = c.id", "3")

	// The key is still selected by a.id, and a group takes back the previous result.
	left := fmt.Sprintf(from, 't', "LEFT", 't', "LEFT", 't')
	n.run("CREATE TABLE found AS SELECT a.id, c.v" + left +
		"; CREATE TABLE sums AS SELECT a.v, SUM(IFNULL(c.v, 0)) AS total" + left + " GROUP BY a.v; FLUSH")
	n.selects("SELECT total FROM sums ORDER BY total", "0", "1")
	n.run("CREATE OR REPLACE TABLE found AS SELECT a.id, c.v" + left + "; INSERT INTO sb VALUES (2, 2); FLUSH")
	n.selects("SELECT total FROM sums ORDER BY total", "1", "2")
	n.selects("SELECT c_v FROM found ORDER BY c_v", "1", "2")

	// A query that was planned without the check keeps its results, and can be replaced.
	n.run("INSERT INTO sa VALUES (3, 3); INSERT INTO sc VALUES (3, 3)")
	n.run("SET 'polylog.semantics'='legacy'; CREATE TABLE earlier AS SELECT a.id, c.v" + left)
	n.run("FLUSH")
	n.selects("SELECT a_id FROM earlier WHERE c_v = 3", "3")
	n.run("SET 'polylog.semantics'='standard'; CREATE OR REPLACE TABLE earlier AS SELECT a.id, c.v" + left)
}
