package ops

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Clock describes cluster time, and the nodes and shards that differ from it.
func (o *Operator) Clock() (apitypes.Clock, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.Clock{}, err
	}
	return describeClock(o.node), nil
}

// ResetClock sets log time back to cluster time wherever it is ahead, and describes the result.
func (o *Operator) ResetClock(ctx context.Context) (apitypes.Clock, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.Clock{}, err
	}
	if err := o.node.Members().ResetClock(ctx); err != nil {
		return apitypes.Clock{}, err
	}
	return describeClock(o.node), nil
}

func checkClock(_ context.Context, c *checkup) (status, message string) {
	clock := describeClock(c.node)
	return clock.Status, clock.Message
}

func describeClock(node Node) apitypes.Clock {
	s := node.Members().ClockStatus()
	c := apitypes.Clock{Time: s.Now.UTC(), Nodes: clockErrors(s.Offsets), Shards: clockErrors(s.Ahead)}
	c.Status, c.Message = judgeClock(&s)
	return c
}

func clockErrors[ID ~uint32 | ~uint64](ahead map[ID]time.Duration) []apitypes.ClockError {
	all := []apitypes.ClockError{}
	for _, id := range slices.Sorted(maps.Keys(ahead)) {
		all = append(all, apitypes.ClockError{ID: uint64(id), AheadMs: ahead[id].Milliseconds()})
	}
	return all
}

// judgeClock is the health check.
func judgeClock(s *membership.ClockStatus) (status, message string) {
	now := s.Now.UTC().Format(time.RFC3339)
	var found []string
	status = warning
	switch {
	case s.Trust != replica.TimeTrusted:
		status, found = critical, append(found, "no majority of the nodes has agreed on the time, so nothing expires: start the missing nodes, or correct the clocks")
	case len(s.Ahead) > 0:
		status, found = critical, append(found, fmt.Sprintf("log time is %s ahead of the clock, so nothing expires and the disk may fill: "+
			"if it is %s now, run 'polylog clock reset'; otherwise correct the clock", apitypes.ClockSpan(slices.Max(slices.Collect(maps.Values(s.Ahead)))), now))
	case s.Disputed:
		found = append(found, "no majority of the nodes agrees on the time, which continues from their last agreement: correct the clocks")
	}
	if s.HoldLeft > 0 && status != critical { // otherwise nothing expires anyway
		found = append(found, describeHold(s, now))
	}
	var nodes []finding
	for _, e := range clockErrors(s.Offsets) {
		nodes = append(nodes, finding{weight: max(e.AheadMs, -e.AheadMs), text: fmt.Sprintf("the clock of node %d is %s", e.ID, e.Text())})
	}
	if _, text := summarize(nodes, ""); text != "" {
		found = append(found, text+": cluster time is used instead, but check the time synchronization")
	}
	if len(found) == 0 {
		return ok, "log time follows the clock"
	}
	return status, strings.Join(found, "; ")
}

func describeHold(s *membership.ClockStatus, now string) string {
	cause := "or was in doubt before a restart or election"
	if s.Step > 0 {
		cause = "by " + apitypes.ClockSpan(s.Step) + ", as after a stop"
	}
	return fmt.Sprintf("time has stepped forward %s, and retention waits for another %s, except for message TTLs and SQS retention of up to a day: "+
		"unless it is %s now, correct the clock before then", cause, apitypes.ClockSpan(s.HoldLeft), now)
}
