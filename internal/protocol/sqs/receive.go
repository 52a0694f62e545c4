package sqs

import (
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/state/access"
)

func (r *request) receiveMessage(in *receiveInput) (*receiveOutput, error) {
	c := r.queue.Config()
	most, wait, visible := int64(1), c.Number(receiveWait), c.Number(visibilityTimeout)
	if in.Max != nil {
		most = *in.Max
		if most < 1 || most > maxBatch {
			return nil, invalid("MaxNumberOfMessages", most, "Must be between 1 and 10, if provided.")
		}
	}
	if in.WaitTimeSeconds != nil {
		wait = *in.WaitTimeSeconds
		if wait < 0 || wait > maxWait {
			return nil, invalid("WaitTimeSeconds", wait, "Must be >= 0 and <= 20, if provided.")
		}
	}
	if in.VisibilityTimeout != nil {
		visible = *in.VisibilityTimeout
		if visible < 0 || visible > maxVisibility {
			return nil, invalid(visibilityTimeout, visible, "Must be between 0 and 43200, if provided.")
		}
	}
	spec := Receive{Max: int(most), For: visible * 1000, Wait: wait * 1000}
	if in.AttemptID != nil && c.FIFO() {
		if !isID(in.AttemptID) {
			return nil, notID("ReceiveRequestAttemptId", in.AttemptID)
		}
		spec.Attempt = string(in.AttemptID)
	}
	spec.Authorize = func() error { return r.allowed(access.Consume, r.queue.Name()) }
	got, err := r.receiveReserved(&spec)
	if err != nil {
		return nil, err
	}
	if err := r.Shed(); err != nil && len(got) == 0 {
		return nil, err
	}
	if len(got) == 0 && !c.FIFO() {
		if counts, err := r.queue.Counts(); err != nil {
			return nil, ofBroker(err)
		} else if counts.InFlight >= maxInFlight {
			return nil, errOverLimit.Say("Too many messages in flight: a queue has at most %d.", maxInFlight)
		}
	}
	out := new(receiveOutput)
	for i := range got {
		out.Messages = append(out.Messages, r.message(&got[i], in))
	}
	return out, nil
}

// receiveReserved receives as many messages as the memory budget has room for. A long poll
// reserves no memory while it waits; the broker reserves memory for its messages until they are
// handed to this request.
func (r *request) receiveReserved(spec *Receive) (got []queues.Delivery, err error) {
	size := r.queue.MessageSize()
	spec.Arrived = r.HoldMessages
	if size*spec.Max <= budget.Allowance || spec.Attempt != "" { // a repeated attempt must get the same messages
		return r.queue.Receive(r.Context, spec)
	}
	now := *spec
	if now.Max, err = r.ReserveMessages(spec.Max, size); err != nil {
		return nil, err
	}
	now.Wait = 0
	got, err = r.queue.Receive(r.Context, &now)
	if err != nil || len(got) > 0 || spec.Wait == 0 {
		return got, err
	}
	r.ReleaseMessages()
	now.Wait = spec.Wait
	return r.queue.Receive(r.Context, &now)
}

// firstReceive returns when a message was first received, in ms, as far as is known. A dead
// letter keeps that time until it is redriven.
func (r *request) firstReceive(d *queues.Delivery, m *sqsmessage.Received) int64 {
	if m.FirstReceive > 0 && m.Source != r.queue.Name() {
		return m.FirstReceive
	}
	if d.First > 0 {
		return int64(d.First)
	}
	return r.now()
}
