package federation

import (
	"context"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/link"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// A queue's arguments cannot change, so the link deletes its queue and declares it again. A spare queue collects the
// messages meanwhile:
//
//  1. The spare queue is bound to the relay, and then the link's queue is unbound.
//  2. The link's queue is emptied, deleted and declared again.
//  3. A new relay leads to the link's queue, and the old relay is deleted, as in every session.
//  4. The spare queue is emptied and deleted.
//
// A message that is published during step 1 or 3 can reach both queues. A session that finds the spare queue
// continues the replacement.

// spareOf returns the name of the spare queue, which is as long as that of a relay.
func spareOf(queue string) string { return queue + " S" }

// preconditionFailed is the reply code for the declaration of an existing queue with other arguments.
const preconditionFailed = 406

// declareQueue declares the link's queue, and replaces an unused one that has other arguments. outdated is set if such
// a queue has to stay, and spare if the spare queue exists.
func (x *exchangeEnd) declareQueue(ctx context.Context, s *link.Session, m *wire.QueueDeclare) (outdated, spare bool, err error) {
	c, queue := s.Source, string(m.Queue)
	if spare, err = hasQueue(c, spareOf(queue)); err != nil {
		return false, false, err
	}
	refusal := c.Call(m, &wire.QueueDeclareOk{})
	if closed, is := errors.AsType[*client.ClosedError](refusal); !is || closed.Code != preconditionFailed || !closed.Channel {
		return false, spare, refusal
	}
	if err := c.Reopen(); err != nil {
		return false, spare, err
	}
	counts, err := inspect(c, queue)
	switch {
	case link.NotFound(err): // the upstream refuses the arguments themselves
		return false, spare, refusal
	case err != nil:
		return false, spare, err
	case x.up.cleanup == never || !spare && !isUnused(counts):
		return true, spare, nil
	}
	if err := x.divert(ctx, c, *m); err != nil {
		return false, spare, err
	}
	if err := x.empty(ctx, s, queue); err != nil {
		return false, true, err
	}
	return false, true, c.Call(m, &wire.QueueDeclareOk{})
}

// divert is step 1 for the queue that m declares.
func (x *exchangeEnd) divert(ctx context.Context, c link.End, m wire.QueueDeclare) error {
	queue := m.Queue
	m.Queue = []byte(spareOf(string(queue)))
	if _, err := c.EnsureQueue(m); err != nil {
		return err
	}
	for _, relay := range relaysOf(string(queue)) {
		if there, err := exists(c, relay); err != nil {
			return err
		} else if !there {
			continue
		}
		if err := c.Call(&wire.QueueBind{Queue: m.Queue, Exchange: []byte(relay)}, &wire.QueueBindOk{}); err != nil {
			return err
		}
		if err := c.Call(&wire.QueueUnbind{Queue: queue, Exchange: []byte(relay)}, &wire.QueueUnbindOk{}); err != nil {
			return err
		}
		x.mirror(ctx, c, relay) // step 2 takes long if the local queues are full
	}
	return nil
}

// empty deletes a queue that receives no more messages. If the queue still has some, empty uses up the session to move
// them, and returns errAgain.
func (x *exchangeEnd) empty(ctx context.Context, s *link.Session, queue string) error {
	switch left, err := deleteIfUnused(s.Source, queue); {
	case err != nil || isUnused(left):
		return err
	case left.ConsumerCount > 0:
		return fmt.Errorf("the queue %q cannot be deleted while it has a consumer", queue)
	default:
		if err := x.move(ctx, x, s, queue, left.MessageCount); err != nil {
			return err
		}
		return errAgain
	}
}

func hasQueue(c link.End, queue string) (bool, error) {
	_, err := inspect(c, queue)
	if link.NotFound(err) {
		return false, c.Reopen()
	}
	return err == nil, err
}
