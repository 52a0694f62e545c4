package ops

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/record"
)

// drainStallTime is how long a drain may move nothing before its operation fails.
const drainStallTime = 30 * time.Second

// drainReportInterval is how often an operation asks the queue's leader how far its drain is.
const drainReportInterval = 50 * time.Millisecond

// drain has the queue's shard move the messages (queues.Drain), and follows its progress. Pausing
// and stopping switch the drain off. If this node stops, the drain continues without the operation.
func (op *Operation) drain(ctx context.Context) error {
	sqs.SettleMove(shard.ClientOf(ctx), op.node.Broker(), op.from)
	before := op.from.Stats().Letters
	for {
		if on, err := op.proceed(ctx, time.Time{}); !on {
			return err
		}
		if err := op.setDrain(ctx, op.end); err != nil {
			return err
		}
		complete, err := op.followDrain(ctx, before)
		if errors.Is(err, broker.ErrClosed) {
			return err
		}
		err = cmp.Or(err, op.endDrain(ctx))
		op.countDrained(before)
		if complete || err != nil {
			return err
		}
	}
}

// setDrain tells the queue's shard to move the messages whose offsets are less than the given
// offset. The destination stays set after the drain is switched off, because messages in
// transit still need it.
func (op *Operation) setDrain(ctx context.Context, below record.Offset) error {
	return alterSettings(ctx, op.node.Broker(), shard.ClientOf(ctx), op.from, func(s *queues.QueueSettings) error {
		s.Drain = queues.Drain{Below: below, To: op.to.Name(), Rate: int32(op.spec.Rate)}
		return nil
	})
}

// endDrain switches the drain off. It waits out a loss of the majority, as followDrain does: giving up
// would leave the drain on, and report a complete redrive as failed.
func (op *Operation) endDrain(ctx context.Context) error {
	err := op.setDrain(ctx, 0)
	for errors.Is(err, broker.ErrUnavailable) {
		if err := op.wait(ctx, time.After(drainReportInterval)); err != nil {
			return err
		}
		// The queue's settings may have changed at another node, even to another drain.
		err = broker.AwaitContext(ctx, func(done func(error)) { op.node.Broker().ReadBarrier(record.MetadataShard, done) })
		if err == nil && op.from.OwnSettings().Drain.Below == op.end {
			err = op.setDrain(ctx, 0)
		}
	}
	return err
}

// followDrain returns when the drain is complete, has failed, or is to be paused or stopped. The
// parameter before is the queue's Stats.Letters when the operation started.
func (op *Operation) followDrain(ctx context.Context, before int64) (complete bool, err error) {
	moved, progressed := int64(0), time.Now()
	for op.currentState() == apitypes.OperationRunning {
		if err := op.wait(ctx, time.After(drainReportInterval)); err != nil {
			return false, err
		}
		err := broker.AwaitContext(ctx, op.from.Recount)
		if n := op.countDrained(before); n != moved {
			moved, progressed = n, time.Now()
		}
		switch {
		case op.node.State() != Serving:
			return false, broker.ErrClosed
		case op.from.Deleted():
			return false, Errorf(NotFound, "queue '%s' was deleted", op.from.Name())
		case err != nil: // the next leader continues the drain
			progressed = time.Now()
		case op.from.Draining() == queues.Drained:
			return true, nil
		case op.from.Draining() == queues.DrainStuck && op.from.Stats().DeadLettering == 0:
			return false, Errorf(Conflict, "'%s' was deleted, or refuses the next message because of its size, key, timestamp or schema", op.spec.To)
		case time.Since(progressed) > drainStallTime:
			return false, Errorf(Conflict, "'%s' accepts no messages: %d wait for it, and the others stay in '%s'",
				op.spec.To, op.from.Stats().DeadLettering, op.from.Name())
		}
	}
	return false, nil
}

// countDrained updates and returns the number of messages that the drain has moved.
func (op *Operation) countDrained(before int64) int64 {
	op.mu.Lock()
	defer op.mu.Unlock()
	op.done = max(op.done, op.from.Stats().Letters-before)
	return op.done
}
