package task

import (
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// The query of a captured table has one task, which reads its feed (ADR 93). Each revision of its job gets a new snapshot,
// because the connector stops feeding a job that does not run, and a replaced one may have other columns.

// connectFeed is connect for that task.
func (e *environment) connectFeed(c *exec.Config) error {
	in, err := e.job.OpenFeed()
	if err != nil {
		return err
	}
	e.inputs, c.Revision = []*input{{Input: in}}, e.job.Job.Revision
	return e.connectSink(c)
}

// askForSnapshot gives the job a new revision. If that fails, the task meets the same change again, and asks again.
func (e *environment) askForSnapshot() {
	j := e.job.Job
	e.kind.opts.Logger.Warn("a captured table takes a new snapshot", "query", j.Name, "error", exec.ErrMissingRow)
	same := &jobstate.Update{ID: j.ID, Revision: j.Revision, Spec: j.Spec, Owner: j.Owner}
	e.kind.opts.Broker.Metadata.ChangeJob(shard.NoClient, same, func(*job.Job, error) {})
}

// HasSnapshot reports whether the query of a captured table has read a whole snapshot since its job last changed.
func HasSnapshot(s *job.Status) bool {
	return exec.CapturedRevision(s.Tasks[0].Position) == s.Job.Revision
}
