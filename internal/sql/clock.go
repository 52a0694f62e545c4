package sql

import (
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/task"
)

// clockWarning returns a Query.Warning if a clock that was ahead has left the query's stream time
// in the future, and otherwise "". Stream time never goes back, so correcting the clock does not help.
func (e *Engine) clockWarning(q *storedQuery, status *job.Status) string {
	if q.spec.Plan == nil {
		return ""
	}
	for i := range status.Tasks {
		id := task.IDOf(&status.Job.Tasks[i])
		if at, ahead := exec.AheadOfClock(q.spec.Plan, id, status.Tasks[i].Position, e.now()); ahead {
			return fmt.Sprintf("it read a record dated %s while the clock was ahead, and may drop all earlier rows as late; drop the query and create it again%s",
				time.UnixMilli(at).UTC().Format(time.RFC3339), q.spec.Plan.DropHint())
		}
	}
	return ""
}
