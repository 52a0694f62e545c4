package rabbitapi

import (
	"context"

	"github.com/polylog-mq/polylog/internal/ops"
)

// Route is a row of the table of the API, for the test of rights.
type Route struct{ Pattern, Need string }

// Routes returns the table.
func Routes() (all []Route) {
	for _, r := range routes {
		all = append(all, Route{r.pattern, map[need]string{needNothing: "nothing", needUser: "user", needUserOrMonitor: "user", needPolicymaker: "policymaker", needMonitoring: "monitoring", needAdministrator: "administrator"}[r.need]})
	}
	return all
}

// Get gets and requeues up to count messages, stopping after most bytes, and returns their
// number.
func Get(n ops.Node, queue string, count, most int) (int, error) {
	c, err := (&api{node: n}).dial(context.Background(), &request{user: "guest"}, "/")
	if err != nil {
		return 0, err
	}
	defer c.Abort()
	taken, size := 0, 0
	err = c.get(queue, true, false, func(m *got) (bool, error) {
		taken, size = taken+1, size+len(m.body)
		return taken < count && size < most, nil
	})
	return taken, err
}
