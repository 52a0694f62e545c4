package httpsink

import (
	"cmp"
	"context"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// topicRun is one run of a task that reads partitions. A partition whose request has failed is paused
// and read again later, while the others go on.
type topicRun struct {
	*connector
	client *client
	task   plugin.SinkTask
	inputs []input
}

type input struct {
	sequence
	backoff
	paused bool
}

// RunSink implements plugin.Sink.
func (c *connector) RunSink(ctx context.Context, task plugin.SinkTask) error {
	client, err := c.start(ctx, task)
	r := &topicRun{connector: c, client: client, task: task}
	for _, p := range task.Partitions() {
		r.inputs = append(r.inputs, input{sequence: sequence{from: origin{task.ID().Tenant, p.Topic, p.TopicID, p.Number}}})
	}
	for err == nil {
		err = r.step(ctx)
	}
	return err
}

func (r *topicRun) step(ctx context.Context) error {
	wait := pollWait
	for i := range r.inputs {
		in := &r.inputs[i]
		if left := in.until - r.task.Mono(); in.paused && left > 0 {
			wait = min(wait, left)
		} else if in.paused {
			in.paused = false
			r.task.Pause(i, false)
		}
	}
	records, err := r.task.Poll(ctx, pollRecords, wait)
	if err != nil {
		return err
	}
	for i := range records {
		in := &r.inputs[records[i].Input]
		in.records = append(in.records, &records[i])
	}
	for more := true; more; {
		if more, err = r.round(ctx); err != nil {
			return err
		}
	}
	return nil
}

// round gives every partition with records a turn, and reports whether records are left.
func (r *topicRun) round(ctx context.Context) (more bool, err error) {
	turns := newGroup(r.scheduler)
	for i := range r.inputs {
		if s := &r.inputs[i].sequence; len(s.records) > 0 {
			turns.start(func() { r.turn(ctx, r.client, s) })
		}
	}
	turns.wait()
	var problem error
	for i := range r.inputs {
		in := &r.inputs[i]
		if len(in.records) > 0 {
			err = cmp.Or(err, r.settle(ctx, i))
		} else if !in.paused {
			r.task.Advance(i, r.task.Polled(i))
		}
		more, problem = more || len(in.records) > 0, cmp.Or(problem, in.cause)
	}
	err = cmp.Or(ctx.Err(), err)
	if err == nil {
		r.task.Report(problem)
	}
	return more, err
}

// settle records the result of a partition's turn.
func (r *topicRun) settle(ctx context.Context, i int) error {
	in := &r.inputs[i]
	if err := r.reportResults(ctx, i); err != nil {
		return err
	}
	in.records = in.records[in.sent:]
	if in.sent > 0 {
		in.backoff = backoff{}
	}
	if len(in.records) > 0 {
		r.task.Advance(i, int64(in.records[0].Raw.Offset))
	}
	switch in.last.outcome {
	case forbidden:
		return in.last.cause
	case refused:
		if err := r.reportRefusal(ctx, in); err != nil {
			return err
		}
		if err := r.task.Reject(in.records[0], in.last.cause); err != nil {
			return err
		}
		in.records, in.backoff = in.records[1:], backoff{}
	case failed, outage:
		r.task.SeekTo(i, int64(in.records[0].Raw.Offset))
		r.task.Pause(i, true)
		in.records, in.paused = nil, true
		in.fail(in.last, r.task.Mono())
		return nil
	case delivered:
	}
	if len(in.records) == 0 {
		r.task.Advance(i, r.task.Polled(i))
	}
	return nil
}
