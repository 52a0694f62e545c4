package sqs

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
)

// Deleting messages, and changing for how long they are invisible.

// lease returns the lease of a receipt handle of the request's queue.
func (r *request) lease(handle string) (queues.LeaseID, error) {
	if handle == "" {
		return queues.LeaseID{}, missing("ReceiptHandle")
	}
	id, ok := parseReceipt(r.engine.Cluster(), handle)
	if !ok || id.Partition != r.queue.ID() {
		return id, errHandle.Say("The input receipt handle %q is not a valid receipt handle.", handle)
	}
	return id, nil
}

func (r *request) deleteMessage(in *deleteMessageInput) (*none, error) {
	id, err := r.lease(in.ReceiptHandle)
	if errors.Is(err, errHandle) { // Amazon words this error differently for single and batch requests
		return nil, errHandle.Say("The input receipt handle is invalid.")
	}
	if err != nil {
		return nil, err
	}
	return new(none), r.deletion(in.ReceiptHandle, r.queue.Accept([]queues.LeaseID{id}, r.queue.Config().FIFO())[0])
}

// deletion maps the result of deleting a message to the client's error. An already deleted
// message is not an error. In a standard queue a handle from an earlier receive deletes too, so
// ErrLeaseLost means that the message is being dead-lettered or that an AMQP consumer holds it.
func (r *request) deletion(handle string, err error) error {
	switch {
	case errors.Is(err, broker.ErrSettled):
		return nil
	case errors.Is(err, broker.ErrLeaseOver), errors.Is(err, broker.ErrLeaseLost):
		if r.queue.Config().FIFO() {
			return invalid("ReceiptHandle", handle, "The receipt handle has expired.")
		}
		return nil
	}
	return err
}

func (r *request) deleteMessageBatch(in *deleteBatchInput) (*deleteBatchOutput, error) {
	if err := checkBatch(in.Entries, "Delete", func(e *deleteEntry) string { return e.ID }); err != nil {
		return nil, err
	}
	out := new(deleteBatchOutput)
	var leases []queues.LeaseID
	var entries []*deleteEntry
	for i := range in.Entries {
		e := &in.Entries[i]
		id, err := r.lease(e.ReceiptHandle)
		if err != nil {
			out.Failed = append(out.Failed, failed(e.ID, err))
			continue
		}
		leases, entries = append(leases, id), append(entries, e)
	}
	if len(leases) == 0 {
		return out, nil
	}
	for i, err := range r.queue.Accept(leases, r.queue.Config().FIFO()) {
		e := entries[i]
		if err = r.deletion(e.ReceiptHandle, err); err != nil {
			out.Failed = append(out.Failed, failed(e.ID, err))
			continue
		}
		out.Successful = append(out.Successful, entryID{e.ID})
	}
	return out, nil
}

func (r *request) changeVisibility(in *changeVisibilityInput) (*none, error) {
	x, err := r.extension(in.ReceiptHandle, in.VisibilityTimeout)
	if err != nil {
		return nil, err
	}
	return new(none), r.extended(in.ReceiptHandle, *in.VisibilityTimeout, r.queue.Extend(r.Call, []Extension{x})[0])
}

func (r *request) changeVisibilityBatch(in *changeVisibilityBatchInput) (*changeVisibilityBatchOutput, error) {
	if err := checkBatch(in.Entries, "ChangeMessageVisibility", func(e *visibilityEntry) string { return e.ID }); err != nil {
		return nil, err
	}
	out := new(changeVisibilityBatchOutput)
	var extensions []Extension
	var entries []*visibilityEntry
	for i := range in.Entries {
		e := &in.Entries[i]
		x, err := r.extension(e.ReceiptHandle, e.VisibilityTimeout)
		if err != nil {
			out.Failed = append(out.Failed, failed(e.ID, err))
			continue
		}
		extensions, entries = append(extensions, x), append(entries, e)
	}
	for i, err := range r.queue.Extend(r.Call, extensions) {
		e := entries[i]
		if err = r.extended(e.ReceiptHandle, *e.VisibilityTimeout, err); err != nil {
			out.Failed = append(out.Failed, failed(e.ID, err))
			continue
		}
		out.Successful = append(out.Successful, entryID{e.ID})
	}
	return out, nil
}

// extension validates a request to keep a message invisible for the given number of seconds
// from now.
func (r *request) extension(handle string, seconds *int64) (Extension, error) {
	if seconds == nil {
		return Extension{}, missing(visibilityTimeout)
	}
	if *seconds < 0 || *seconds > maxVisibility {
		return Extension{}, invalid(visibilityTimeout, *seconds, "Must be between 0 and 43200.")
	}
	id, err := r.lease(handle)
	return Extension{Lease: id, For: *seconds * 1000}, err
}

// extended maps the result of an extension to the client's error. An expired lease is not an
// error. Nor is a message that another protocol's consumer now holds, except in a FIFO queue.
func (r *request) extended(handle string, seconds int64, err error) error {
	switch {
	case errors.Is(err, broker.ErrTooLong):
		return invalid(visibilityTimeout, seconds, "Total VisibilityTimeout for the message is beyond the limit [43200 seconds]")
	case errors.Is(err, broker.ErrLeaseOver), errors.Is(err, broker.ErrLeaseLost) && !r.queue.Config().FIFO():
		return nil
	case errors.Is(err, broker.ErrSettled), errors.Is(err, broker.ErrLeaseLost):
		return invalid("ReceiptHandle", handle, "Message does not exist or is not available for visibility timeout change.")
	default:
		return err
	}
}
