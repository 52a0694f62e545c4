package ops

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/lib/budget"
)

// longWait is how long a request or a response may wait for the memory budget before the health
// check warns.
const longWait = 5 * time.Second

func checkMemoryAndBudget(s Node) (status, message string) {
	status, message = checkMemory(s.Broker().Health())
	if problem := cmp.Or(suspendedJobs(s.Jobs()), BudgetProblem(s.Budget().Usage())); problem != "" && status == ok {
		return warning, message + ": " + problem
	}
	if jobs := s.Jobs(); jobs != nil && status != ok {
		if suspended := suspendedJobs(jobs); suspended != "" {
			message += "; " + suspended
		} else if largest := jobs.Suspendable(); largest != nil {
			message += "; the first job to be suspended is " + largest.Name
		}
	}
	return status, message
}

// suspendedJobs describes the jobs that this node has suspended, or returns "".
func suspendedJobs(jobs *job.Runtime) string {
	if jobs == nil {
		return ""
	}
	suspended := slices.DeleteFunc(jobs.LocalUsage(), func(u job.Usage) bool { return len(u.SuspendedAt) == 0 })
	if len(suspended) == 0 {
		return ""
	}
	names := suspended[0].Job.Name
	if len(suspended) > 1 {
		names += fmt.Sprintf(" and %d more", len(suspended)-1)
	}
	return "suspended to save memory: " + names + "; give the node more memory, or lower sql.memory"
}

// BudgetProblem says what is wrong with the memory budget, "" if nothing is.
func BudgetProblem(requests, answers budget.Usage) string {
	longest := max(requests.LongestWait, answers.LongestWait)
	if longest < longWait {
		return ""
	}
	return fmt.Sprintf("%d large requests and %d large responses are waiting for the memory budget of %s, the oldest for %s",
		requests.Waiting, answers.Waiting, size(uint64(requests.Limit+answers.Limit)), longest.Round(time.Second))
}
