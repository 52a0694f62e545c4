package sql

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

func TestWriterWithoutInputHoldsItsReader(t *testing.T) {
	t.Parallel()
	const finals = " AS SELECT k, COUNT(*) AS n FROM %s WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY k EMIT FINAL;"
	n := startNode(t, plentyOfMemory)
	n.declare("STREAM", "a", "b", "web")
	n.run(`CREATE STREAM merged AS SELECT k, v FROM web;
		INSERT INTO merged WITH (QUERY_ID='slow') SELECT a.k AS k, a.v AS v FROM a LEFT JOIN b WITHIN 10 SECONDS GRACE PERIOD 1 SECOND ON a.k = b.k;` +
		"CREATE TABLE held" + fmt.Sprintf(finals, "merged") + "CREATE TABLE direct" + fmt.Sprintf(finals, "web") + "FLUSH")
	isHeld := func(table string) bool { return n.writerOf(table).Hold != nil }
	equal(t, isHeld("held"), "false")

	now := n.engine.now()
	n.put("web", now-60_000, "k=1")
	n.putFlushed("web", now, "k=1")
	if hold := n.writerOf("held").Hold; hold == nil || !strings.Contains(hold.Reason, "wait for the query SLOW") {
		t.Errorf("the hold is %+v", hold)
	}
	equal(t, isHeld("direct"), "false")

	// The join's usual delay is no hold.
	n.put("a", now, "k=1")
	n.putFlushed("b", now, "k=1")
	n.selects("SELECT n FROM held", "1")
	equal(t, isHeld("held"), "false")
}

// stalledKind has tasks that run, and read nothing.
type stalledKind struct{ *task.Kind }

type stalledTask struct{ job.Task }

func (k stalledKind) Open(env *job.Env) (job.Task, error) {
	t, err := k.Kind.Open(env)
	return stalledTask{t}, err
}

func (stalledTask) Step(time.Time, job.Budget) (bool, error) { return false, nil }

func TestHistoryWarnsOfWritersThatAreBehind(t *testing.T) {
	t.Parallel()
	const count = "SELECT COUNT(*) FROM twice"
	b, _ := brokertest.RunningAlone(t)
	n := startWrappedNode(t, b, plentyOfMemory, job.MemoryLimits{}, func(k *task.Kind) job.Kind { return stalledKind{k} })
	n.declare("STREAM", "a")
	n.run("CREATE STREAM once AS SELECT * FROM a; CREATE STREAM twice AS SELECT * FROM once")
	writer := n.writerOf("once").ID
	n.put("a", n.engine.now(), "k=1")
	equal(t, n.query(count).Warnings, "[]")

	n.put("a", n.engine.now(), slices.Repeat([]string{"k=1"}, minWriterLag)...)
	n.warns(n.awaitWarning(count), "lacks the input that the query "+writer+" has yet to read")
	n.run("PAUSE " + writer)
	n.warns(n.query(count).Warnings, "lack the unread input of the paused query "+writer)
}

func TestImportRemembersAFormerWriter(t *testing.T) {
	from, to := startNode(t, plentyOfMemory), startNode(t, plentyOfMemory)
	from.run(declareLAndM + "INSERT INTO m WITH (QUERY_ID='w') SELECT * FROM l")
	written := func(n *node) (flags []bool) {
		all, err := n.engine.Export("")
		check(t, err)
		for _, x := range all {
			flags = append(flags, x.Written)
		}
		return flags
	}
	equal(t, written(from), "[false false false]")
	from.run("TERMINATE w")
	all, err := from.engine.Export("")
	check(t, err)
	to.createTopic("l")
	to.createTopic("m")
	for _, x := range all {
		check(t, to.engine.NewSession(to.who, "").Import(t.Context(), x, to.who))
	}
	equal(t, written(to), "[false true]")
}

func TestUndeclaredTopicOfAFormerWriter(t *testing.T) {
	t.Parallel()
	n := startNode(t, plentyOfMemory)
	n.run(declareShop)
	n.sell(0, 9000)
	n.run("CREATE STREAM r WITH (KAFKA_TOPIC='mixed', RETENTION_MS=-1, VALUE_FORMAT='JSON', PARTITIONS=1) AS SELECT * FROM orders PARTITION BY id")
	n.run("FLUSH; TERMINATE ALL")
	rows := n.query("SELECT COUNT(*) FROM 'mixed' WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY ROWPARTITION EMIT FINAL")
	lines := firstRows(rows, 149)
	equal(t, slices.Compact(lines), "[60]")
}
