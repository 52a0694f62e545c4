package ops

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// measureGroups returns the groups that the checkup names, or all. It fails while a shard is silent.
func (c *checkup) measureGroups(ctx context.Context) ([]Group, error) {
	if err := c.silent().Err(); err != nil {
		return nil, err
	}
	groups, err := c.meter.Groups(ctx, c.node.Broker(), nil)
	return slices.DeleteFunc(groups, func(g Group) bool { return c.Name != "" && g.Name != c.Name }), err
}

func checkLag(_ context.Context, c *checkup) report {
	groups, err := c.groups()
	if err != nil {
		return reportWarning("the lag is unknown: %v", err)
	}
	if c.Name != "" && len(groups) == 0 {
		return reportWarning("there is no group %q", c.Name)
	}
	var found []finding
	for i := range groups {
		g := &groups[i]
		if g.PendingFor > 0 && g.PendingFor >= c.MaxLag {
			text := fmt.Sprintf("%q has left an entry unacknowledged for %s (pending %d)", g.GroupID, g.PendingFor.Round(time.Second), g.Pending)
			found = append(found, finding{lagging, int64(g.PendingFor), text})
		}
		if g.Lag == 0 || g.Behind < c.MaxLag {
			continue
		}
		text := fmt.Sprintf("%q is %s behind (lag %d)", g.GroupID, g.Behind.Round(time.Second), g.Lag)
		if n := g.WaitingWithoutCommit(); n > 0 {
			text += fmt.Sprintf(" with no commit in %d of its partitions", n)
		}
		found = append(found, finding{lagging, int64(g.Behind), text})
	}
	return reportFindings(found, fmt.Sprintf("no group is %s behind", c.MaxLag))
}
