package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/task"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// legacyBugs names the scenario that catches each planted bug.
var legacyBugs = map[fault.Bug]string{fault.StoredDivisionRounded: "legacy-query"}

// legacyScript creates a plan of the first version, in which an inexact quotient is NULL.
const legacyScript = `SET 'polylog.semantics'='legacy';
	CREATE TABLE t (id STRING PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='legacy-rows', VALUE_FORMAT='DELIMITED', PARTITIONS=2);
	CREATE TABLE total WITH (KAFKA_TOPIC='legacy-total', PARTITIONS=1) AS SELECT SUM(n / 3.0) FROM t;`

// continueLegacyQuery runs a stored aggregate that retracts rows, while its leader changes.
func (w *world) continueLegacyQuery() {
	sandbox := local.NewSandbox(0, local.Tuning{})
	if _, err := sandbox.Execute(legacyScript); err != nil {
		w.fail("planning the legacy query: %v", err)
		return
	}
	j := &jobPlan{name: "legacy", sources: 1, verify: verifyExactThirds, topics: []metadata.NewTopic{
		{Name: "legacy-rows", Partitions: 2, Replication: -1, Config: w.jobTopicConfig()},
		{Name: "legacy-total", Partitions: 1, Replication: -1, Config: w.jobTopicConfig()},
	}}
	j.input = func(rng *rand.Rand, _, partition, partitions, n int) record.Record {
		return record.Record{Timestamp: int64(n), Key: fmt.Append(nil, rng.IntN(10)*partitions+partition), Value: fmt.Append(nil, n)}
	}
	j.define = func(p *process, done func(*jobstate.Create)) {
		task.Define(p.broker, p.jobs, "", task.Query{Plan: sandbox.Queries()[0].Plan}, func(c *jobstate.Create, err error) {
			if err == nil {
				c.Name, c.Owner = j.name, jobstate.Owner{Loopback: true}
				c.Reads, c.Writes = nil, nil // the simulated cluster declares no streams and tables
			}
			done(c)
		})
	}
	client := &jobClient{w: w, plan: j}
	w.actors = append(w.actors, client)
	client.begin()
	w.every(9*time.Second, func() {
		if leader := w.leader(1); leader != nil && !w.healed {
			w.cutOff(leader, 3*time.Second)
		}
	})
}

// verifyExactThirds checks that the last result sums only the rows that 3 divides.
func verifyExactThirds(topics []topicRecords) error {
	rows, sum := map[string]int{}, 0
	for _, r := range slices.Concat(topics[0]...) {
		rows[string(r.Key)], _ = strconv.Atoi(string(r.Value)) // the input is a number
	}
	for _, n := range rows {
		if n%3 == 0 {
			sum += n / 3
		}
	}
	results := append([]string{"missing"}, topics[1].values()...)
	if got, want := results[len(results)-1], fmt.Sprint(sum, ".000000"); got != want {
		return fmt.Errorf("the sum is %s, want %s", got, want)
	}
	return nil
}
