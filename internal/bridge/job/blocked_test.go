package job

import (
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/jobs"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

func TestTasksAtOtherNodesThatCommitNothing(t *testing.T) {
	task := func(node record.NodeID, flushAsked uint64) TaskStatus {
		return TaskStatus{TaskStatus: jobs.TaskStatus{Node: node, Progress: &jobstate.Progress{Epoch: 1, FlushAsked: flushAsked}}}
	}
	sender := task(2, 1)
	sender.Outboxes, sender.OutboxExtents = []jobstate.Outbox{{Target: jobstate.Target{Task: 4}}}, []jobstate.Extent{{End: 1}}
	s := &Status{Tasks: []TaskStatus{task(1, 1), task(2, 0), task(2, 1), sender, task(3, 0)}}

	before := awaitedTasks(s, 1)
	if len(before) != 2 || before[0].task != 2 || before[1].task != 4 {
		t.Fatalf("the obstacles are %+v, want task 2, which a flush waits for, and task 4, which a sender waits for", before)
	}
	s.Tasks[2].Sequence++
	if after := awaitedTasks(s, 1); slices.Contains(after, before[0]) || !slices.Contains(after, before[1]) {
		t.Errorf("after a commit of task 2, the obstacles are %+v", after)
	}
	s.Tasks[1].Epoch = 0
	if all := awaitedTasks(s, 1); all[0].task != 1 {
		t.Errorf("the obstacles are %+v, want task 1 too, which has never started", all)
	}
}
