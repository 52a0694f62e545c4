// Command tickets uses RabbitMQ's AMQP 1.0 client. A worker returns a ticket to its queue with a
// note, and finds the note when the ticket comes again.
//
//	go run ./tickets
package main

import (
	"context"
	"fmt"
	"os"

	rabbit "github.com/rabbitmq/rabbitmq-amqp-go-client/pkg/rabbitmqamqp"
)

const (
	queue = "tickets"
	note  = "x-opt-note"
)

var tickets = []string{"new password", "refund", "new address"}

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	conn, err := rabbit.Dial(ctx, os.Getenv("AMQP_URL"), nil)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer func() { _ = conn.Close(ctx) }()
	if _, err := conn.Management().DeclareQueue(ctx, &rabbit.QuorumQueueSpecification{Name: queue}); err != nil {
		return fmt.Errorf("declare the queue: %w", err)
	}
	publisher, err := conn.NewPublisher(ctx, &rabbit.QueueAddress{Queue: queue}, nil)
	if err != nil {
		return fmt.Errorf("create a publisher: %w", err)
	}
	for _, ticket := range tickets {
		result, err := publisher.Publish(ctx, rabbit.NewMessage([]byte(ticket)))
		if err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		if _, stored := result.Outcome.(*rabbit.StateAccepted); !stored {
			return fmt.Errorf("ticket %q was not stored: %v", ticket, result.Outcome)
		}
	}
	return work(ctx, conn)
}

// work closes all tickets. A refund needs an approval first.
func work(ctx context.Context, conn *rabbit.AmqpConnection) error {
	consumer, err := conn.NewConsumer(ctx, queue, nil)
	if err != nil {
		return fmt.Errorf("create a consumer: %w", err)
	}
	for open := len(tickets); open > 0; {
		delivery, err := consumer.Receive(ctx)
		if err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		ticket := string(delivery.Message().GetData())
		approval, approved := delivery.Message().Annotations[note].(string)
		if ticket == "refund" && !approved {
			err = delivery.RequeueWithAnnotations(ctx, map[any]any{note: " (approved by Ann)"})
		} else {
			fmt.Fprintf(os.Stdout, "closed: %s%s\n", ticket, approval)
			err = delivery.Accept(ctx)
			open--
		}
		if err != nil {
			return fmt.Errorf("settle: %w", err)
		}
	}
	return consumer.Close(ctx)
}
