package rabbitapi

import (
	"context"

	"github.com/polylog-mq/polylog/internal/ops"
)

// Route is an API route with the user tag that it requires, for TestRights.
type Route struct{ Pattern, Need string }

// Routes returns all API routes.
func Routes() (all []Route) {
	for _, r := range routes {
		all = append(all, Route{
			r.pattern,
			map[need]string{
				needNothing:       "nothing",
				needUser:          "user",
				needUserOrMonitor: "user",
				needPolicymaker:   "policymaker",
				needMonitoring:    "monitoring",
				needAdministrator: "administrator",
			}[r.need],
		})
	}
	return all
}

// Get gets and requeues up to count messages, and returns their number. The parameter most
// limits the bytes read.
func Get(n ops.Node, queue string, count, most int) (int, error) {
	c, err := (&api{node: n}).dial(context.Background(), &request{user: "guest"}, "/")
	if err != nil {
		return 0, err
	}
	defer c.Abort()
	taken, size := 0, 0
	err = c.get(queue, func(m *got) bool {
		taken, size = taken+1, size+len(m.body)
		return taken < count && size < most
	})
	if err != nil {
		return taken, err
	}
	return taken, c.settleAll(true, false)
}
