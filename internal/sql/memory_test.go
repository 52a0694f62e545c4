package sql

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// startDocuments never starts a gateway, because the limits are those of a node that runs tasks.
func startDocuments(t *testing.T, limits job.MemoryLimits) *node {
	b, _ := brokertest.RunningAlone(t)
	n := startLimitedNode(t, b, 16<<20, limits)
	n.run("CREATE STREAM s (k INT, doc STRING) WITH (kafka_topic='s', value_format='DELIMITED', partitions=1)")
	return n
}

func (n *node) statusOfFirst() *Status { return n.engine.PersistentQueries(n.t.Context())[0].Status }

// Each of these queries needs about 2 MB of buffers for the one record, and writes next to nothing.
func TestQueriesShareTheirBuffers(t *testing.T) {
	n := startDocuments(t, job.MemoryLimits{Buffers: 4 << 20})
	for i := range 60 {
		n.run(fmt.Sprintf("CREATE STREAM o%d AS SELECT LEN(UCASE(doc)) AS bytes FROM s", i))
	}
	before := liveHeap()
	n.produce("s", "1,"+strings.Repeat("x", 900<<10))
	n.run("FLUSH")
	if grown := liveHeap() - before; grown > 40<<20 {
		t.Errorf("the heap has grown by %d MiB", grown>>20)
	}
	equal(t, n.statusOfFirst().Counters[exec.RecordsOut], "1")
}

// The row's step is divided, because it would not fit the buffers.
func TestLargeRowInManyWindows(t *testing.T) {
	n := startDocuments(t, job.MemoryLimits{Buffers: 16 << 20})
	n.run("CREATE TABLE o AS SELECT k, LATEST_BY_OFFSET(doc) AS doc FROM s WINDOW HOPPING (SIZE 220 SECONDS, ADVANCE BY 1 SECOND) GROUP BY k")
	n.produce("s", "1,"+strings.Repeat("x", 100<<10))
	n.run("FLUSH")
	equal(t, n.statusOfFirst().Counters[exec.RecordsOut], "220")
}

func TestAdmissionAndSuspension(t *testing.T) {
	n := startDocuments(t, job.MemoryLimits{Fixed: 40 << 10})
	const counts = " AS SELECT k, COUNT(*) AS n FROM s GROUP BY k"
	n.run("CREATE TABLE a" + counts)
	n.refuses("CREATE TABLE b"+counts, Overloaded, "not enough memory for another query")
	if n.topic("B") != nil {
		t.Error("the refused query has left its topic")
	}
	n.run("DROP TABLE a; CREATE TABLE b" + counts)

	jobs := n.engine.opts.Jobs
	jobs.Suspend(jobs.LocalUsage()[0].Job)
	if s := n.statusOfFirst(); !strings.Contains(s.Suspended, "short of memory") || s.FixedBytes == 0 {
		t.Errorf("the status is %+v", s)
	}
}
