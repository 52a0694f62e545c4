package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Clock describes cluster time, and the nodes and shards that differ from it.
func (o *Operator) Clock() (apitypes.Clock, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.Clock{}, err
	}
	return DescribeClock(o.node), nil
}

// ResetClock sets log time back to cluster time wherever it is ahead, and describes the result.
func (o *Operator) ResetClock(ctx context.Context) (apitypes.Clock, error) {
	if err := o.RequireAdministrator(); err != nil {
		return apitypes.Clock{}, err
	}
	if err := o.node.Members().ResetClock(ctx); err != nil {
		return apitypes.Clock{}, err
	}
	return DescribeClock(o.node), nil
}

// DescribeClock is Operator.Clock without the permission check.
func DescribeClock(node ops.Node) apitypes.Clock {
	s := node.Members().ClockStatus()
	c := apitypes.Clock{Time: s.Now.UTC(), Nodes: clockErrors(s.Offsets), Shards: clockErrors(s.Ahead)}
	found := ClockConditions(&s)
	c.Status, c.Message = health.SeverityOf(found).Status(), cmp.Or(strings.Join(health.MessagesOf(found), "; "), ClockIsRight)
	return c
}

func clockErrors[ID ~uint32 | ~uint64](ahead map[ID]time.Duration) []apitypes.ClockError {
	all := []apitypes.ClockError{}
	for _, id := range slices.Sorted(maps.Keys(ahead)) {
		all = append(all, apitypes.ClockError{ID: uint64(id), AheadMs: ahead[id].Milliseconds()})
	}
	return all
}

// ClockIsRight describes a clock without conditions.
const ClockIsRight = "log time follows the clock"

// ClockConditions returns what is wrong with cluster time and the nodes' clocks.
func ClockConditions(s *membership.ClockStatus) []health.Condition {
	now, c := s.Now.UTC().Format(time.RFC3339), health.ConditionList{Object: health.WholeCluster}
	switch {
	case s.Trust != replica.TimeTrusted:
		c.Add(health.TimeUnknown, "no majority of the nodes has agreed on the time, so nothing expires: start the missing nodes, or correct the clocks")
	case len(s.Ahead) > 0:
		c.Add(health.LogTimeAhead, "log time is %s ahead of the clock, so nothing expires and the disk may fill: "+
			"if it is %s now, run 'polylog clock reset'; otherwise correct the clock",
			apitypes.ClockSpan(slices.Max(slices.Collect(maps.Values(s.Ahead)))), now)
	case s.Disputed:
		c.Add(health.TimeDisputed, "no majority of the nodes agrees on the time, which continues from their last agreement: correct the clocks")
	}
	if s.HoldLeft > 0 && s.Trust == replica.TimeTrusted && len(s.Ahead) == 0 { // otherwise nothing expires anyway
		c.Add(health.RetentionHeld, "%s", describeHold(s, now))
	}
	for _, e := range clockErrors(s.Offsets) {
		c.Object = health.NodeObject(record.NodeID(e.ID))
		c.Add(health.ClockWrong, "the clock of node %d is %s: cluster time is used instead, but check the time synchronization", e.ID, e.Text())
	}
	return c.All
}

func describeHold(s *membership.ClockStatus, now string) string {
	cause := "or was in doubt before a restart or election"
	if s.Step > 0 {
		cause = "by " + apitypes.ClockSpan(s.Step) + ", as after a stop"
	}
	return fmt.Sprintf("time has stepped forward %s, and retention waits for another %s, except for message TTLs and SQS retention of up to a day: "+
		"unless it is %s now, correct the clock before then", cause, apitypes.ClockSpan(s.HoldLeft), now)
}
