//go:build linux

package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	amqp "github.com/rabbitmq/amqp091-go"
)

// A worker fails at a flaky notice once, and at a poison notice until that is dead-lettered.
const (
	flaky  = "flaky"
	poison = "poison"
)

// workers has the consumer of each queue. A consumer works until ctx ends or a request fails.
var workers = map[string]func(w *world, ctx context.Context, queue string) error{
	"mail":           (*world).workSQS,
	"mail_failed":    (*world).workSQS,
	"packing":        (*world).workAMQP,
	"packing_failed": (*world).workAMQP,
}

// handle processes one delivery of a notice, and calls either settle or retry. Both return nil only
// if the server has confirmed the request.
func (w *world) handle(queue, body string, redelivered bool, settle, retry func() error) error {
	var id int64
	var kind string
	if _, err := fmt.Sscan(body, &id, &kind); err != nil {
		w.Errorf("%s has delivered %q, which nobody published", queue, body)
		return settle()
	}
	if !strings.HasSuffix(queue, "_failed") && (kind == poison || kind == flaky && !redelivered) {
		return retry()
	}
	err := settle()
	w.ledger.Settle(queue, id, err == nil)
	return err
}

func (w *world) workSQS(ctx context.Context, queue string) error {
	const receiveCount = "ApproximateReceiveCount"
	client := w.anyNode().sqs()
	for {
		received, err := client.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{
			QueueUrl: &queue, WaitTimeSeconds: 5, MessageSystemAttributeNames: []types.MessageSystemAttributeName{receiveCount},
		})
		if err != nil {
			return err
		}
		for _, m := range received.Messages {
			settle := func() error {
				_, err := client.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: &queue, ReceiptHandle: m.ReceiptHandle})
				return err
			}
			retry := func() error {
				_, err := client.ChangeMessageVisibility(ctx, &sqs.ChangeMessageVisibilityInput{QueueUrl: &queue, ReceiptHandle: m.ReceiptHandle})
				return err
			}
			if err := w.handle(queue, *m.Body, m.Attributes[receiveCount] != "1", settle, retry); err != nil {
				return err
			}
		}
	}
}

// workAMQP uses transactions, because AMQP has no other confirmation of an acknowledgement.
func (w *world) workAMQP(ctx context.Context, queue string) error {
	return w.anyNode().withChannel(ctx, func(channel *amqp.Channel) error {
		if err := errors.Join(channel.Qos(4, 0, false), channel.Tx()); err != nil {
			return err
		}
		deliveries, err := channel.Consume(queue, "", false, false, false, false, nil)
		if err != nil {
			return err
		}
		for d := range deliveries {
			settle := func() error { return errors.Join(d.Ack(false), channel.TxCommit()) }
			retry := func() error { return errors.Join(d.Reject(true), channel.TxCommit()) }
			if err := w.handle(queue, string(d.Body), d.Redelivered, settle, retry); err != nil {
				return err
			}
		}
		return amqp.ErrClosed
	})
}

// awaitDrained waits until a queue has no message in any state, for as long as it keeps getting shorter. A worker needs
// about four requests for each one of the publisher, so on a busy machine it falls behind by minutes.
func (n *node) awaitDrained(queue string) {
	for shortest := int64(math.MaxInt64); shortest > 0; {
		n.w.await(func() error {
			var q struct {
				Unknown                          bool
				Ready, Unacked, Scheduled, Dying int64
			}
			if err := n.get("/v1/queues/"+queue, &q); err != nil {
				return err
			}
			length := q.Ready + q.Unacked + q.Scheduled + q.Dying
			if q.Unknown || length >= shortest {
				return fmt.Errorf("the queue %s at %s does not get shorter: %+v; its worker's latest error: %v",
					queue, n, q, n.w.workers.latestFailure(queue))
			}
			shortest = length
			return nil
		})
	}
}
