//go:build linux

package lifecycle

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// After a long stop Polylog holds back retention for ten minutes, in case the clock is wrong, and
// health says so. That one warning counts as ok for holdTime. A restart or a new leader starts the
// ten minutes again, so each event in that time extends it; a soak does not.
var holdWarning = regexp.MustCompile(`^time has stepped forward[^;]*$`)

const holdTime = 12 * time.Minute

// problems returns the messages of the given health checks that are not ok. No name means all checks.
func (n *node) problems(checks ...string) (problems []string, err error) {
	var health struct {
		Checks []struct{ Name, Status, Message string }
	}
	path := "/v1/health"
	if len(checks) > 0 {
		path += "?checks=" + strings.Join(checks, ",")
	}
	if err := n.get(path, &health); err != nil {
		return nil, err
	}
	if len(health.Checks) == 0 {
		return nil, errors.New("the health report is empty")
	}
	for _, c := range health.Checks {
		holding := c.Name == "clock" && c.Status == "warning" && holdWarning.MatchString(c.Message) && time.Now().Before(n.w.holdEnds)
		if c.Status != "ok" && !holding {
			problems = append(problems, fmt.Sprintf("%s is %s: %s", c.Name, c.Status, c.Message))
		}
	}
	return problems, nil
}

// healthy returns an error unless the given health checks, or all, are ok. A warning is not ok.
func (n *node) healthy(checks ...string) error {
	problems, err := n.problems(checks...)
	if len(problems) > 0 {
		return fmt.Errorf("the health of %s is not ok: %s", n, strings.Join(problems, "; "))
	}
	return err
}

// awaitReport waits until a health check reports the harm that an event is doing.
func (n *node) awaitReport(check string) {
	n.w.Helper()
	var problems []string
	n.w.await(func() (err error) {
		problems, err = n.problems(check)
		if err == nil && len(problems) == 0 {
			return fmt.Errorf("the health check %s of %s stays ok", check, n)
		}
		return err
	})
	n.w.Logf("  %s reports: %s", n, problems[0])
}
