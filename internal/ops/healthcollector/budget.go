package healthcollector

import (
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/lib/display"
)

// longWait is how long a request or a response may wait for the memory budget before the health
// check warns.
const longWait = 5 * time.Second

// BudgetProblem says what is wrong with the memory budget, "" if nothing is.
func BudgetProblem(requests, answers budget.Usage) string {
	longest := max(requests.LongestWait, answers.LongestWait)
	if longest < longWait {
		return ""
	}
	return fmt.Sprintf("%d large requests and %d large responses are waiting for the memory budget of %s, the oldest for %s",
		requests.Waiting, answers.Waiting, display.Size(uint64(requests.Limit+answers.Limit)), longest.Round(time.Second))
}
