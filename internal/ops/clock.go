package ops

import (
	"context"
	"fmt"
	"time"
)

func checkClock(_ context.Context, c *checkup) (status, message string) {
	if ahead := c.node.Members().GroupsAhead(); len(ahead) > 0 {
		return critical, fmt.Sprintf("log time is %s ahead of the clock, so nothing expires: check the machine's clock", ahead[0].By.Round(time.Second))
	}
	return ok, "log time follows the clock"
}
