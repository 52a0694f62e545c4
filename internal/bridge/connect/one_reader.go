package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// This file implements plugin.OrderingTask and CopyingTask. No position moves between tasks: the sink keeps its offsets in the
// outside system, which also fences the partitions' former readers.

func (s *sinkRun) Behind(input int) (behind bool) {
	s.withPoll(func(p *poll) { behind = p.behind[input] })
	return behind
}

func (s *sinkRun) ClearedBelow(input int) (offset int64) {
	if t := s.task.service.broker.Jobs.Topic(s.task.inputs[input].key.Topic); t == nil || !t.Settings.Compact || t.Settings.Delete {
		return -1
	}
	s.withPoll(func(p *poll) { offset = p.starts[input] })
	return offset
}

// staleCopy begins each problem that a sink has passed to Warn.
const staleCopy = "its copy may be stale: "

// IsStaleCopy reports whether a problem in a status comes from plugin.CopyingTask.Warn.
func IsStaleCopy(problem string) bool { return strings.HasPrefix(problem, staleCopy) }

func (s *sinkRun) Warn(problem error) {
	text := s.describe(fmt.Errorf("%s%w", staleCopy, problem))
	s.task.service.opts.Logger.Warn("a connector's target may differ from its topics", "connector", s.task.job.Name, "error", text)
	s.task.update(func(sh *shared) { sh.omission = cmp.Or(sh.omission, text) })
}

func (s *sinkRun) ReadAll(ctx context.Context) error {
	t, j := s.task, s.task.job
	if t.spec.Reader != 0 || len(t.inputs) == len(t.service.inputsOf(j.Tenant, t.spec)) {
		return nil
	}
	next := *t.spec // unlike a user's change, this one keeps an accepted rollback
	next.Reader = j.Tasks[t.id.Task].Home
	refusal, err := call(ctx, s.run, func(done func(error)) {
		update := &jobstate.Update{ID: j.ID, Revision: j.Revision, Owner: j.Owner, Spec: next.encode()}
		t.service.broker.Metadata.ChangeJob(shard.NoClient, update, func(_ *job.Job, err error) { done(err) })
	})
	if err == nil && (refusal == nil || errors.Is(refusal, jobstate.ErrStale)) { // the new revision closes the task
		_, err = s.await(ctx, forever, func(*shared) bool { return false })
	}
	return plugin.Temporary(fmt.Errorf("giving all partitions to one task: %w", cmp.Or(err, refusal)))
}

// renewEnd makes this node know all that a partition of another shard has committed. Its former reader may have
// delivered records that have not arrived here.
func (s *sinkRun) renewEnd(ctx context.Context, input int) error {
	p := s.task.inputs[input].foreign
	if p == nil {
		return nil
	}
	refusal, err := call(ctx, s.run, func(done func(error)) {
		s.task.service.broker.Views([]*shard.Partition{p}, shard.Fresh, func(_ []shard.View, err error) { done(err) })
	})
	if refusal != nil {
		from := &s.partitions[input]
		return plugin.Temporary(fmt.Errorf("reading the end of partition %d of %q: %w", from.Number, from.Topic, refusal))
	}
	return err
}
