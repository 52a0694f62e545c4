package sim

import (
	"encoding/json"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/sql/task"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

const (
	scarceMemory            = "scarce-memory"
	scarceMemorySlowCommits = "scarce-memory-slow-commits"
)

// memoryBugs names the scenario that is written to catch each planted bug of jobs' memory.
var memoryBugs = map[fault.Bug]string{
	fault.FreeUncommittedRows: scarceMemorySlowCommits, fault.WindowUpdatedTwice: scarceMemory, fault.StepsStarveDeliveries: scarceMemory,
}

// jobMemory returns the limits of a node's jobs. Scarce memory is less than one task's buffers, and divides a
// row's windows among several steps.
func (w *world) jobMemory() job.MemoryLimits {
	if w.o.scenario != scarceMemory && w.o.scenario != scarceMemorySlowCommits {
		return job.MemoryLimits{}
	}
	return job.MemoryLimits{Buffers: 1 << 10}
}

// squeezeQueries runs queries that must free their buffers after every step, while nodes suspend them and
// leaders move.
func (w *world) squeezeQueries() {
	for _, q := range sqlQueries() {
		if q.backfill == 0 && len(q.sources) > 1 {
			w.startQueries(q)
		}
	}
	hopping := sqlQuery{
		name: "hopping", sources: []string{"S1"}, sink: "TABLE", windowed: true, final: true,
		text: "SELECT g AS g, COUNT(*) AS total, SUM(n) AS summed, WINDOWSTART AS since FROM s1 " +
			"WINDOW HOPPING (SIZE 12 SECONDS, ADVANCE BY 1 SECOND, GRACE PERIOD 3600 SECONDS) GROUP BY g",
	}
	c := &jobClient{w: w, plan: w.mergingChanges(hopping.jobPlan(w))}
	w.actors = append(w.actors, c)
	c.begin()
	w.every(time.Second, func() {
		n := w.randomNode()
		if n == nil || n.jobs == nil {
			return
		}
		n.jobs.ResumeOne()
		switch all := n.jobs.LocalUsage(); {
		case w.healed || len(all) == 0:
		case w.clients.IntN(4) == 0:
			if u := all[w.clients.IntN(len(all))]; len(u.SuspendedAt) == 0 { // or the backoff could outlast the run
				n.jobs.Suspend(u.Job)
			}
		default:
			w.transfer(n.id)
		}
	})
}

func withSlowCommits(o *Options) {
	o.Nodes, o.Queues, o.Shards, o.Jobs, o.Safety, o.SyncTime = 1, 0, 3, true, 30*time.Second, 150*time.Millisecond
}

// squeezeUncommittedRows runs a query that takes steps while a commit is in flight, and so holds uncommitted rows
// when it must free its buffers. Few rows share a window, so no later change of a key hides one that was lost.
func (w *world) squeezeUncommittedRows() {
	brief := sqlQuery{
		name: "brief", sources: []string{"S1"}, sink: "TABLE", windowed: true, final: true,
		text: "SELECT g AS g, COUNT(*) AS total, SUM(n) AS summed, WINDOWSTART AS since FROM s1 " +
			"WINDOW HOPPING (SIZE 12 MILLISECONDS, ADVANCE BY 1 MILLISECOND, GRACE PERIOD 3600 SECONDS) GROUP BY g",
	}
	c := &jobClient{w: w, plan: w.mergingChanges(brief.jobPlan(w))}
	w.actors = append(w.actors, c)
	c.begin()
}

// mergingChanges makes a table's query hold its rows back until each commit.
func (w *world) mergingChanges(j *jobPlan) *jobPlan {
	define := j.define
	j.define = func(p *process, done func(*jobstate.Create)) {
		define(p, func(c *jobstate.Create) {
			if c != nil {
				spec, err := task.Decode(c.Spec)
				if err == nil {
					spec.Plan.Settings.EveryChange = false
					c.Spec, err = json.Marshal(spec)
				}
				if err != nil {
					w.fail("%s: %v", j.name, err)
				}
			}
			done(c)
		})
	}
	return j
}
