package main

import (
	"context"
	"fmt"

	amqp10 "github.com/Azure/go-amqp"
)

// bookkeeper accepts, over AMQP 1.0, the invoices that the shovel has moved to its vhost.
func bookkeeper(ctx context.Context, s *server) error {
	conn, err := amqp10.Dial(ctx, "amqp://guest:guest@"+s.at["amqp"], &amqp10.ConnOptions{
		ContainerID: "bookkeeper",
		HostName:    "vhost:accounting",
	})
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		return fmt.Errorf("begin a session: %w", err)
	}
	receiver, err := session.NewReceiver(ctx, "/queues/ledger", &amqp10.ReceiverOptions{Name: "bookkeeper", Credit: 10})
	if err != nil {
		return fmt.Errorf("attach: %w", err)
	}
	for {
		invoice, err := receiver.Receive(ctx, nil)
		if err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		if err := receiver.AcceptMessage(ctx, invoice); err != nil {
			return fmt.Errorf("accept: %w", err)
		}
	}
}
