package task

import (
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// incidentCounter returns the number of the job's counter that sums an incident. Those of exec.Counter begin at the
// other end.
func incidentCounter(i exec.Incident) int { return jobstate.MaxCounters - 1 - int(i) }

// countIncidents adds the task's incidents to the commit.
func (t *task) countIncidents() {
	env, incidents := &t.env, t.exec.TakeIncidents()
	if incidents[exec.TableGap] > 0 { // transactions leave gaps too
		if source := env.kind.opts.Broker.Jobs.Topic(env.spec.Sources[env.id.Stage]); source == nil || !source.Settings.Compact {
			incidents[exec.TableGap] = 0
		}
	}
	for i, n := range incidents {
		env.job.Count(incidentCounter(exec.Incident(i)), n)
	}
}

// incidentsOf returns the committed incidents of one task of a query.
func incidentsOf(t *job.TaskStatus) (incidents exec.Incidents) {
	for i := range incidents {
		if number := incidentCounter(exec.Incident(i)); number < len(t.Counters) {
			incidents[i] = t.Counters[number]
		}
	}
	return incidents
}

// Losses holds the counts that mean missing or wrong results.
type Losses struct {
	Unwritable  int64 `json:"unwritable,omitempty"`
	Miscomputed int64 `json:"miscomputed,omitempty"`
	// Removed leaves out the records of windowed tables, which are meant to expire.
	Removed int64 `json:"removed,omitempty"`
	// Late is the sum of exec.LateRows, and Read counts all records. Both are 0 in a query without WINDOW or WITHIN.
	Late int64 `json:"late,omitempty"`
	Read int64 `json:"read,omitempty"`
	// These count exec.LateInBurst, LateAheadOfClock, OutOfOrder, Overtaken and MissedPast.
	LateInBursts int64 `json:"lateInBursts,omitempty"`
	LateAhead    int64 `json:"lateAhead,omitempty"`
	Unordered    int64 `json:"unordered,omitempty"`
	Overtaken    int64 `json:"overtaken,omitempty"`
	MissedPast   int64 `json:"missedPast,omitempty"`
	// SlightlyUnordered counts exec.SlightlyOutOfOrder.
	SlightlyUnordered int64 `json:"slightlyUnordered,omitempty"`
	// Compacted counts exec.BeforeCompaction, and BeforeOldestRow if a joined table had lost records to compaction before they were read.
	Compacted int64 `json:"compacted,omitempty"`
	// These count exec.MergedPast and Placeholder.
	Merged       int64 `json:"merged,omitempty"`
	Placeholders int64 `json:"placeholders,omitempty"`
	// Undecodable includes the records with a bad timestamp, and is 0 in a query with a dead-letter topic.
	Undecodable int64 `json:"undecodable,omitempty"`
	// Failed counts exec.ExpressionFailed. It is 0 unless the query has the semantics postgres, in which NULL is no result.
	Failed int64 `json:"failed,omitempty"`
}

// Max returns the higher value of each count.
func (l Losses) Max(o Losses) Losses {
	return Losses{
		Unwritable:        max(l.Unwritable, o.Unwritable),
		Miscomputed:       max(l.Miscomputed, o.Miscomputed),
		Removed:           max(l.Removed, o.Removed),
		Late:              max(l.Late, o.Late),
		Read:              max(l.Read, o.Read),
		LateInBursts:      max(l.LateInBursts, o.LateInBursts),
		LateAhead:         max(l.LateAhead, o.LateAhead),
		Unordered:         max(l.Unordered, o.Unordered),
		Overtaken:         max(l.Overtaken, o.Overtaken),
		MissedPast:        max(l.MissedPast, o.MissedPast),
		SlightlyUnordered: max(l.SlightlyUnordered, o.SlightlyUnordered),
		Compacted:         max(l.Compacted, o.Compacted),
		Undecodable:       max(l.Undecodable, o.Undecodable),
		Failed:            max(l.Failed, o.Failed),
		Merged:            max(l.Merged, o.Merged),
		Placeholders:      max(l.Placeholders, o.Placeholders),
	}
}

// LossesOf sums the losses of a query's tasks. If a shard did not answer, it returns that error with the sum of the others.
// p is the query's plan, and may be nil.
func LossesOf(p *plan.Plan, s *job.Status) (sum Losses, err error) {
	windows := p != nil && p.HasWindows()
	var incidents exec.Incidents
	for i := range s.Tasks {
		t := &s.Tasks[i]
		if t.Err != nil {
			err = t.Err
			continue
		}
		counters, own, stage := CountersOf(t), incidentsOf(t), IDOf(&s.Job.Tasks[i]).Stage
		sum.Unwritable += counters[exec.Unwritable]
		sum.Miscomputed += counters[exec.Miscomputed]
		if p != nil && !readsWindows(p.Stages[stage]) {
			sum.Removed += counters[exec.Removed]
		}
		if p != nil && p.Settings.DeadLetterTopic == "" {
			sum.Undecodable += counters[exec.Undecodable] + counters[exec.BadTimestamp]
		}
		if p != nil && p.Postgres() {
			sum.Failed += counters[exec.ExpressionFailed]
		}
		if windows {
			sum.Late += exec.LateRows(p, stage, &counters, &own)
			sum.Read += counters[exec.RecordsIn]
		}
		for incident, n := range own {
			incidents[incident] += n
		}
	}
	sum.LateInBursts, sum.LateAhead = incidents[exec.LateInBurst], incidents[exec.LateAheadOfClock]
	sum.Unordered, sum.Overtaken, sum.MissedPast = incidents[exec.OutOfOrder], incidents[exec.Overtaken], incidents[exec.MissedPast]
	sum.SlightlyUnordered, sum.Merged = incidents[exec.SlightlyOutOfOrder], incidents[exec.MergedPast]
	sum.Placeholders = incidents[exec.Placeholder]
	sum.Compacted = incidents[exec.BeforeCompaction]
	if incidents[exec.TableGap] > 0 {
		sum.Compacted += incidents[exec.BeforeOldestRow]
	}
	return sum, err
}

// UngroupedRows returns how many rows a query's aggregates now leave out, because a value of GROUP BY is NULL. known is
// false if a shard did not answer. p is the query's plan, and may be nil.
func UngroupedRows(p *plan.Plan, s *job.Status) (rows int64, known bool) {
	for i := range s.Tasks {
		t := &s.Tasks[i]
		if p == nil || t.Err != nil {
			return 0, false
		}
		if steps := p.Stages[IDOf(&s.Job.Tasks[i]).Stage].Steps; len(steps) > 0 && steps[0].Aggregate != nil {
			rows += CountersOf(t)[exec.NullKey] - incidentsOf(t)[exec.NullKeyRetracted]
		}
	}
	return rows, true
}

func readsWindows(s *plan.Stage) bool {
	return s.Source != nil && s.Source.Table && s.Source.KeyFormat.Window != ""
}
