package sql

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/murmur"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/task"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

const (
	declareStock = "CREATE TABLE stock (id STRING PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='stock', PARTITIONS=3, VALUE_FORMAT='DELIMITED');"
	// rebuildPicked takes a condition.
	rebuildPicked = "CREATE OR REPLACE TABLE picked WITH (REBUILD=true) AS SELECT id, n FROM stock WHERE %s;"
)

// fillStock creates the tables STOCK, with the rows k0=0 to k9=9, and PICKED, with those below 6.
func (n *node) fillStock() {
	n.run(declareStock + fmt.Sprintf(rebuildPicked, "n < 6"))
	for i := range 10 {
		n.put("stock", n.engine.now(), fmt.Sprint("k", i, "=", i))
	}
	n.run("FLUSH")
}

func (n *node) endOf(topic string) (sum record.Offset) {
	for _, p := range n.topic(topic).Partitions {
		sum += n.bounds(p).High
	}
	return sum
}

func (n *node) awaitRebuild(table, progress string) {
	n.t.Helper()
	until(n.t, "the rebuild is "+progress, func() bool {
		s := n.writerOf(table).Status
		return s != nil && s.Rebuild != "" && strings.Contains(s.Rebuild, progress)
	})
}

func TestRebuildWritesTheDifferencesToItsReaders(t *testing.T) {
	t.Parallel()
	n := startNode(t, plentyOfMemory)
	n.fillStock()
	n.run("CREATE TABLE total AS SELECT COUNT(*) AS items, SUM(n) AS n FROM picked; FLUSH")
	id, end := n.writerOf("picked").ID, n.endOf("PICKED")
	rebuilt := answer[Command](n.client, fmt.Sprintf(rebuildPicked, "n > 2"))
	equal(t, rebuilt.QueryID, id)
	n.run("FLUSH")
	n.selects("SELECT n FROM picked ORDER BY n", "3", "4", "5", "6", "7", "8", "9")
	n.selects("SELECT items, n FROM total", "7 42")
	equal(t, n.endOf("PICKED")-end, "7")

	end, totalEnd := n.endOf("PICKED"), n.endOf("TOTAL")
	n.run("REFRESH picked; REFRESH total; FLUSH")
	equal(t, []any{n.endOf("PICKED") - end, n.endOf("TOTAL") - totalEnd, n.writerOf("picked").Status.Rebuild}, "[0 0 ]")
	n.putFlushed("stock", n.engine.now(), "k9", "k0=100")
	n.selects("SELECT items, n FROM total", "7 133")

	all, err := n.engine.Export("")
	check(t, err)
	to := startNode(t, plentyOfMemory)
	to.createTopic("stock")
	for _, x := range all {
		check(t, to.engine.NewSession(to.who, "").Import(t.Context(), x, to.who))
	}
	to.putFlushed("stock", to.engine.now(), "a=1", "b=5")
	to.selects("SELECT items, n FROM total", "1 5")
}

// lingering says that deleted jobs still have output, while it is set.
type lingering struct {
	job.Asker
	atomic.Bool
}

func (l *lingering) Ask(request job.Request, done func(job.Answer, error)) {
	if _, ok := request.(job.LingeringOutput); ok && l.Load() {
		done(job.Answer{Lingers: true}, nil)
	} else {
		l.Asker.Ask(request, done)
	}
}

func TestRebuildWaitsForTheOldQuerysOutput(t *testing.T) {
	t.Parallel()
	b, _ := brokertest.RunningAlone(t)
	old := &lingering{Asker: job.LocalAsker(b)}
	n := startWrappedNode(t, b, plentyOfMemory, job.MemoryLimits{}, func(k *task.Kind) job.Kind { return k }, func(o *job.Options) {
		o.Asker = old
	})
	n.fillStock()
	old.Store(true)
	for _, condition := range []string{"n > 7", "n = 1 OR n > 8"} {
		n.run(fmt.Sprintf(rebuildPicked, condition))
		n.awaitRebuild("picked", "waiting for the last output of the previous query; 0 of")
		n.selects("SELECT n FROM picked ORDER BY n", "0", "1", "2", "3", "4", "5")
	}
	n.put("PICKED", n.engine.now(), "late=1", "k1=-1")
	n.putIn("PICKED", int(murmur.Sum([]byte("k9"))+1)%3, n.engine.now(), "k9", []byte("-9"))
	n.put("stock", n.engine.now(), "new=50")
	// FLUSH has waited for one interval when it sets its second timer.
	timers, o := 0, n.engine.opts
	o.Clock = watchedClock{o.Clock, heldInterval, func() {
		timers++
		old.Store(timers < 2)
	}}
	e := New(o)
	defer e.Close()
	(&client{e.NewSession(n.who, ""), t}).run("FLUSH")
	equal(t, old.Load(), "false")
	n.selects("SELECT n FROM picked ORDER BY n", "1", "9", "50")
}

// stoppingKind stops each task once it has committed a phase of a rebuild, or a later one.
type stoppingKind struct {
	*task.Kind
	phase exec.RebuildPhase
}

type stoppingTask struct {
	job.Task
	phase   exec.RebuildPhase
	stopped bool
}

func (k stoppingKind) Open(env *job.Env) (job.Task, error) {
	t, err := k.Kind.Open(env)
	return &stoppingTask{Task: t, phase: k.phase}, err
}

func (t *stoppingTask) Step(now time.Time, budget job.Budget) (more bool, err error) {
	if t.stopped {
		return false, nil
	}
	return t.Task.Step(now, budget)
}

func (t *stoppingTask) Checkpoint(dst []byte) ([]byte, error) {
	position, err := t.Task.Checkpoint(dst)
	phase := exec.ReadRebuildPhase(position)
	t.stopped = t.stopped || len(position) > 0 && phase >= t.phase && phase != exec.Rebuilt
	return position, err
}

// restart stops the node's jobs, and returns a node without their memory and their local store.
func (n *node) restart(stopAt exec.RebuildPhase, memoryBytes int64) *node {
	n.engine.opts.Jobs.Close()
	return startWrappedNode(n.t, n.broker, memoryBytes, job.MemoryLimits{}, func(k *task.Kind) job.Kind { return stoppingKind{k, stopAt} })
}

// The table is larger than sql.memory, and each phase takes several commits.
func TestRebuildSurvivesRestarts(t *testing.T) {
	t.Parallel()
	const rows, memoryBytes = 4000, 1 << 20
	const create = "CREATE OR REPLACE TABLE wide WITH (REBUILD=true, PARTITIONS=1) AS SELECT id, n, LPAD('', 1000, '%d') AS pad FROM stock WHERE n %% 4 <> %[1]d"
	b, _ := brokertest.RunningAlone(t)
	n := startNodeOn(t, b, plentyOfMemory)
	n.run(declareStock + fmt.Sprintf(create, 0))
	var stock []string
	for i := range rows {
		stock = append(stock, fmt.Sprint("k", i, "=", i))
	}
	n.putFlushed("stock", n.engine.now(), stock...)
	end := n.endOf("WIDE")

	for phase, progress := range []string{"computing", "waiting", "reading the old rows", "writing the differences"} {
		n = n.restart(exec.RebuildPhase(phase), memoryBytes)
		if phase == 0 {
			n.run(fmt.Sprintf(create, 1))
		}
		n.awaitRebuild("wide", progress)
		if exec.RebuildPhase(phase) < exec.Reconciling {
			equal(t, n.endOf("WIDE"), fmt.Sprint(end))
		}
	}
	n = n.restart(exec.Rebuilt, plentyOfMemory)
	n.run("FLUSH")
	n.selects("SELECT COUNT(*), SUM(n % 4) FROM wide WHERE pad LIKE '1%'", fmt.Sprint(rows/4*3, rows/4*5))
	n.selects("SELECT COUNT(*) FROM wide", fmt.Sprint(rows/4*3))
	equal(t, n.endOf("WIDE")-end, fmt.Sprint(rows))

	n = n.restart(exec.Reconciling, memoryBytes)
	n.run(fmt.Sprintf(create, 2))
	n.awaitRebuild("wide", "writing the differences")
	n.run("DROP TABLE wide; CREATE TABLE wide AS SELECT id, n FROM stock WHERE n < 2; FLUSH")
	n.selects("SELECT n FROM wide ORDER BY n", "0", "1")
}

func TestRebuildReadsWhatTheOldQueryRead(t *testing.T) {
	t.Parallel()
	n := startNode(t, plentyOfMemory)
	n.run(fmt.Sprintf(declareClicks, 1) + "; UNSET 'auto.offset.reset'")
	deleteBelow := func(offset record.Offset) {
		n.await(func(done func(error)) {
			n.topic("clicks").Partitions[0].DeleteRecords(nil, offset, func(_ record.Offset, err error) { done(err) })
		})
	}
	n.put("clicks", n.engine.now(), "a=1000", "a=100")
	n.run(createSums)
	n.putFlushed("clicks", n.engine.now(), "a=10", "a=1")
	deleteBelow(1)
	n.run("REFRESH sums; FLUSH")
	n.selects("SELECT total FROM sums", "11")

	const rebuild = "CREATE OR REPLACE TABLE sums WITH (REBUILD=true %s) AS SELECT page, SUM(n) AS total FROM clicks GROUP BY page; FLUSH"
	n.run("SET 'auto.offset.reset'='earliest';" + fmt.Sprintf(rebuild, ""))
	n.selects("SELECT total FROM sums", "111")

	deleteBelow(2)
	n.refuses(fmt.Sprintf(rebuild, ""), Invalid, "offsets 1 to 1 of partition 0 of 'clicks' were deleted: to rebuild it from the remaining records, add ACCEPT_LOSS=true")
	n.run(fmt.Sprintf(rebuild, ", ACCEPT_LOSS=true") + "; REFRESH sums; FLUSH")
	n.selects("SELECT total FROM sums", "11")
	deleteBelow(3)
	n.refuses("REFRESH sums", Invalid, "offsets 2 to 2")
	n.run("REFRESH sums WITH (ACCEPT_LOSS=true); FLUSH")
	n.selects("SELECT total FROM sums", "1")

	n.run(declareStock + `CREATE STREAM moves (id STRING KEY, n INT) WITH (KAFKA_TOPIC='stock', VALUE_FORMAT='DELIMITED');
		CREATE TABLE counts AS SELECT id, COUNT(*) AS n FROM moves GROUP BY id`)
	n.refuses("REFRESH counts", Invalid, "compaction may have removed earlier records of 'stock'")
}

func TestChangedColumnsRebuildTheTablesBelow(t *testing.T) {
	t.Parallel()
	const rebuild = "CREATE OR REPLACE TABLE base WITH (VALUE_FORMAT='JSON', REBUILD=true) AS SELECT id, n / 2e0 AS n FROM stock"
	n := startNode(t, plentyOfMemory)
	n.fillStock()
	owner, other := n.user("owner", ".*", ".*", ".*"), n.user("other", ".*", ".*", ".*")
	owner.run(`CREATE TABLE base WITH (VALUE_FORMAT='JSON') AS SELECT id, n, id + '!' AS name FROM stock;
		CREATE TABLE copied AS SELECT * FROM base; CREATE TABLE total AS SELECT SUM(n) AS n FROM copied;
		CREATE TABLE names AS SELECT id, name FROM base; FLUSH`)
	other.run("CREATE TABLE theirs AS SELECT * FROM base")
	owner.refuses(rebuild, Denied, "only its owner 'other'")
	other.run("DROP TABLE theirs")

	warnings := strings.Join(owner.run(rebuild).Warnings, "\n")
	for _, want := range []string{"COPIED is rebuilt too", "TOTAL is rebuilt too", "The query of NAMES stops"} {
		if !strings.Contains(warnings, want) {
			t.Errorf("the warnings are %q, want %q", warnings, want)
		}
	}
	until(t, "the query of NAMES has failed", func() bool { return n.writerOf("names").State == Failed })
	n.refuses("FLUSH", Invalid, "the columns of BASE have changed: run REFRESH NAMES")
	n.selects("SELECT n FROM total", "22.5")
	n.selects("SELECT name FROM names WHERE id = 'k1'", `"k1!"`)

	n.run("CREATE OR REPLACE TABLE names WITH (REBUILD=true) AS SELECT id, id + '?' AS name FROM base; FLUSH")
	n.selects("SELECT name FROM names WHERE id = 'k1'", `"k1?"`)
	equal(t, n.writerOf("names").Owner, "owner")
	other.refuses("REFRESH names", Denied, "only its owner 'owner'")
}

func TestAWiderKeyReachesTheTablesBelow(t *testing.T) {
	t.Parallel()
	const create = "CREATE OR REPLACE TABLE counts WITH (FORMAT='JSON', REBUILD=true) AS SELECT %s AS k, COUNT(*) AS c FROM stock GROUP BY %[1]s"
	n := startNode(t, plentyOfMemory)
	n.run(declareStock + fmt.Sprintf(create, "n") + "; CREATE TABLE copied AS SELECT * FROM counts")
	n.putFlushed("stock", n.engine.now(), "a=1", "b=2", "c=2", "d=3")
	end := n.endOf("COPIED")
	n.warnsOf(fmt.Sprintf(create, "CAST(n AS BIGINT)"), "COPIED is rebuilt too")
	n.run("FLUSH")
	equal(t, []any{n.endOf("COPIED") - end, answer[Relation](n.client, "DESCRIBE copied").Columns[0].Type}, "[0 BIGINT]")
	n.refuses(fmt.Sprintf(create, "n"), Invalid, "a rebuild cannot change the key columns")
}

func TestFlushReportsARebuildThatWaitsForAPausedQuery(t *testing.T) {
	t.Parallel()
	n := startNode(t, plentyOfMemory)
	n.fillStock()
	id := n.writerOf("picked").ID
	n.run("CREATE TABLE total AS SELECT SUM(n) AS n FROM picked; FLUSH; PAUSE " + id)
	n.run(fmt.Sprintf(rebuildPicked, "n > 7") + "REFRESH total")
	equal(t, n.writerOf("picked").State, "PAUSED")
	n.refuses("FLUSH", Invalid, "its rebuild waits for the unread input of a paused or failed query")
	n.awaitRebuild("total", "a paused or failed query above it")
	n.run("RESUME " + id + "; FLUSH")
	n.selects("SELECT n FROM total", "17")
}

func TestRefreshEndsTheWarningOfARecovery(t *testing.T) {
	t.Parallel()
	b, host := brokertest.RunningAlone(t)
	n := startNodeOn(t, b, plentyOfMemory)
	n.fillStock()
	check(t, brokertest.RecoverAlone(b, host, n.topic("PICKED").Partitions[0].Shard(), broker.Await))
	n.warns([]string{n.writerOf("picked").Warning}, "recovered: run REFRESH PICKED, or accept its results")
	n.run("REFRESH picked; FLUSH")
	n.reportsNothing("picked")
	n.selects("SELECT SUM(n) FROM picked", "15")
}

func TestRebuildOfATerminatedQueryAndOfAQueue(t *testing.T) {
	t.Parallel()
	n := startNode(t, plentyOfMemory)
	n.fillStock()
	n.run("TERMINATE ALL")
	n.refuses("FLUSH picked", Invalid, "was terminated: write CREATE OR REPLACE TABLE with REBUILD=true")
	n.refuses("CREATE OR REPLACE TABLE picked AS SELECT id, n FROM stock", Invalid, "or add REBUILD=true to WITH")
	n.run(fmt.Sprintf(rebuildPicked, "n = 7") + "FLUSH picked")
	n.selects("SELECT n FROM picked", "7")

	n.declareQueue("changes", 60_000)
	n.run("CREATE TABLE queued WITH (KAFKA_TOPIC='changes') AS SELECT * FROM stock")
	n.refuses("REFRESH queued", Invalid, "only a table in a topic can be rebuilt")
}
