package ops

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/record"
)

// drainStallTime is how long a drain may move nothing before its job fails.
const drainStallTime = 30 * time.Second

// drain has the queue's shard move the messages (queues.Drain), and follows its progress. Pausing
// and stopping switch the drain off. If this node stops, the drain continues without the job.
func (j *Job) drain(ctx context.Context) error {
	sqs.SettleMove(j.node.Broker(), j.from)
	before := j.from.Stats().Letters
	for {
		if on, err := j.proceed(ctx); !on {
			return err
		}
		if err := j.setDrain(ctx, j.end); err != nil {
			return err
		}
		complete, err := j.followDrain(ctx, before)
		if errors.Is(err, broker.ErrClosed) {
			return err
		}
		err = cmp.Or(err, j.setDrain(ctx, 0))
		j.countDrained(before)
		if complete || err != nil {
			return err
		}
	}
}

// setDrain tells the queue's shard to move the messages whose offsets are less than the given
// offset. The destination stays set after the drain is switched off, because messages in
// transit still need it.
func (j *Job) setDrain(ctx context.Context, below record.Offset) error {
	return alterSettings(ctx, j.node.Broker(), j.from, func(s *queues.QueueSettings) error {
		s.Drain = queues.Drain{Below: below, To: j.to.Name(), Rate: int32(j.spec.Rate)}
		return nil
	})
}

// followDrain returns when the drain is complete, has failed, or is to be paused or stopped. The
// parameter before is the queue's Stats.Letters when the job started.
func (j *Job) followDrain(ctx context.Context, before int64) (complete bool, err error) {
	moved, progressed := int64(0), time.Now()
	for j.currentState() == apitypes.JobRunning {
		time.Sleep(jobPoll)
		err := broker.AwaitContext(ctx, j.from.Recount)
		if n := j.countDrained(before); n != moved {
			moved, progressed = n, time.Now()
		}
		switch {
		case j.node.State() != Serving:
			return false, broker.ErrClosed
		case j.from.Deleted():
			return false, Errorf(NotFound, "queue '%s' was deleted", j.from.Name())
		case err != nil: // the next leader continues the drain
			progressed = time.Now()
		case j.from.Draining() == queues.Drained:
			return true, nil
		case j.from.Draining() == queues.DrainStuck && j.from.Stats().DeadLettering == 0:
			return false, Errorf(Conflict, "'%s' was deleted, or refuses the next message because of its size, key, timestamp or schema", j.spec.To)
		case time.Since(progressed) > drainStallTime:
			return false, Errorf(Conflict, "'%s' accepts no messages: %d wait for it, and the others stay in '%s'", j.spec.To, j.from.Stats().DeadLettering, j.from.Name())
		}
	}
	return false, nil
}

// countDrained updates and returns the number of messages that the drain has moved.
func (j *Job) countDrained(before int64) int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.done = max(j.done, j.from.Stats().Letters-before)
	return j.done
}
