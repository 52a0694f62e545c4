package sql

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

const numbers = "CREATE STREAM numbers (n INT) WITH (KAFKA_TOPIC='numbers', PARTITIONS=1, VALUE_FORMAT='DELIMITED');"

func TestBadRecordsBecomeDeadLetters(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.createTopic("bad")
	n.run(numbers + "CREATE STREAM copied WITH (DEAD_LETTER_TOPIC='bad') AS SELECT n FROM numbers;" +
		"CREATE STREAM letters (text STRING) WITH (KAFKA_TOPIC='bad', VALUE_FORMAT='KAFKA')")
	n.produce("numbers", "1", "two", "3")
	n.run("FLUSH")
	n.selects("SELECT n FROM copied", "1", "3")
	n.selects("SELECT text FROM letters", `"two"`)
}

func TestFailingQueryCommitsTheRowsBeforeTheBadRecord(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(numbers + "CREATE STREAM copied WITH (ON_ERROR='fail') AS SELECT n FROM numbers")
	n.produce("numbers", "1", "2", "three", "4")
	for now := n.broker.Metadata.Jobs(); now.Jobs.All()[0].Failure == ""; now = n.broker.Metadata.Jobs() {
		<-now.Changed
	}
	n.selects("SELECT n FROM copied", "1", "2")

	n.run("CREATE STREAM other AS SELECT n FROM numbers")
	n.refuses("FLUSH", Invalid, "the query CSAS_COPIED_1 was not flushed, because it has failed: ")
	n.selects("SELECT n FROM other", "1", "2", "4")
	n.user("ann", nothing, nothing, nothing).run("FLUSH")
}

func TestNewPartitionsOfASourceAreCounted(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(`CREATE STREAM clicks (page STRING KEY, n INT) WITH (KAFKA_TOPIC='clicks', PARTITIONS=1, VALUE_FORMAT='DELIMITED');
		CREATE TABLE sums AS SELECT n, COUNT(*) AS total FROM clicks GROUP BY n`)
	n.put("clicks", n.engine.now(), "a=1", "b=1")
	n.run("FLUSH")
	check(t, n.growTopic("clicks", 4))
	n.put("clicks", n.engine.now(), "a=1", "b=1", "c=1", "d=1", "e=1", "f=1")
	n.run("FLUSH")
	n.selects("SELECT * FROM sums WHERE n = 1", "1 8")
}

// TestStoredJob pins what docs/format/sql-jobs.md describes.
func TestStoredJob(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(numbers + "CREATE TABLE t AS SELECT n, COUNT(*) FROM numbers GROUP BY n")
	j := n.broker.Metadata.Jobs().Jobs.All()[0]
	var members map[string]json.RawMessage
	check(t, json.Unmarshal(j.Spec, &members))
	equal(t, fmt.Sprintf("%s %s %s", members["sources"], members["sink"], members["sinkOwners"]),
		fmt.Sprintf("[%d,0] %d [0]", n.topic("numbers").ID, n.topic("T").ID))
	describe := func(d job.TaskDefinition) string {
		return fmt.Sprintf("%x %d %t %v", d.Spec, d.Stage, d.Changelog, task.IDOf(&d))
	}
	equal(t, describe(j.Tasks[0])+", "+describe(j.Tasks[1]), "0000 0 false {0 0}, 0100 1 true {1 0}")
}

func TestQueryWarnsAfterARecovery(t *testing.T) {
	b, host := brokertest.RunningAlone(t)
	n := startNodeOn(t, b, plentyOfMemory)
	const copied = "CREATE OR REPLACE STREAM copied AS SELECT n FROM numbers"
	n.run(numbers + copied)
	id, sink := answer[QueryList](n.client, "SHOW QUERIES").Queries[0].ID, n.topic("COPIED").Partitions[0].Shard()
	warns := func(query string) bool {
		return strings.Contains(answer[Query](n.client, "EXPLAIN "+query).Warning, fmt.Sprintf("shard %d was recovered", sink))
	}
	equal(t, fmt.Sprint(warns(id), len(n.engine.QueriesIn(sink)), len(n.engine.QueriesIn(record.MetadataShard))), "false 1 0")
	check(t, brokertest.RecoverAlone(b, host, sink, broker.Await))
	for _, statement := range []string{"FLUSH", "RESUME ALL", "PAUSE " + id, "RESUME " + id, copied} {
		n.run(statement)
		if !warns(id) {
			t.Errorf("no warning after %s", statement)
		}
	}
	n.run("CREATE STREAM later AS SELECT n FROM copied; RESUME " + id)
	for _, q := range answer[QueryList](n.client, "SHOW QUERIES").Queries {
		equal(t, q.Warning, "")
	}
	n.produce("numbers", "1")
	n.run("FLUSH")
	n.selects("SELECT n FROM later", "1")
}
