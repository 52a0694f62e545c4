package opstest

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func TestMissingRecordsAreReported(t *testing.T) {
	t.Parallel()
	first := single(t)
	n := followerOf(first)
	n.cli("topic", "create", "whole", "gappy", "--partitions", "1")
	n.cli("queue", "create", "jobs")
	for _, name := range []string{"gappy", "jobs"} {
		n.eventually("the follower knows "+name, func() bool { return n.Broker().Metadata.Topic(name) != nil })
		// The follower's store now takes the first three records for ones that it has, and ignores them.
		n.Store().SetEnd(n.Broker().Metadata.Topic(name).Partitions[0].ID(), 3)
	}
	produce := func(topic string) {
		for range 5 { // one batch each
			if _, errs, code := n.tryCLI("record\n", "produce", topic); code != 0 {
				t.Fatal(errs)
			}
		}
	}
	produce("whole")
	n.reportsAllNodes()

	produce("gappy")
	for _, asked := range []*node{n, first} {
		asked.reports("records", apitypes.HarmLoss,
			fmt.Sprintf("node %d lacks records of gappy, partition 0, in vhost / (at least 3, below offset 3): consumers skip", n.Broker().NodeID()))
	}
	n.cli("topic", "trim", "gappy", "--before", "3")
	first.reportsAllNodes()

	first.enqueue("jobs", "a", "b")
	first.reports("records", apitypes.HarmLoss, "jobs, partition 0, in vhost / (at least 2, below offset 2)")
	first.cli("queue", "purge", "jobs")
	first.reportsAllNodes()
}

func (n *node) reportsAllNodes() {
	n.t.Helper()
	n.eventually("three nodes lack no records", func() bool {
		return n.health("records").Message == "no records are missing; nodes checked: 3 of 3"
	})
}
