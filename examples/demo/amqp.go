package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The routes are in definitions.json:
//
//	outlet-till -> sales in the vhost outlet -> federation -> sales
//	web-till    -> sales
//	sales       -> payments -> cashier, or payments.failed
//	sales       -> invoices -> shovel -> ledger in the vhost accounting -> bookkeeper

// amqpChannel opens a channel on a connection of its own, which is closed when ctx ends.
func amqpChannel(ctx context.Context, s *server, vhost, name string) (*amqp.Channel, error) {
	properties := amqp.NewConnectionProperties()
	properties.SetClientConnectionName(name)
	conn, err := amqp.DialConfig("amqp://guest:guest@"+s.at["amqp"], amqp.Config{Vhost: vhost, Properties: properties})
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return conn.Channel()
}

// till returns a service that publishes a store's orders in a vhost.
func till(vhost, store string) func(context.Context, *server) error {
	return func(ctx context.Context, s *server) error {
		channel, err := amqpChannel(ctx, s, vhost, store+"-till")
		if err != nil {
			return err
		}
		for o := range orders(ctx) {
			if o.Store != store {
				continue
			}
			message := amqp.Publishing{ContentType: "application/json", DeliveryMode: amqp.Persistent, MessageId: o.ID, Body: toJSON(o)}
			if err := channel.PublishWithContext(ctx, "sales", "order."+store, false, false, message); err != nil {
				return fmt.Errorf("publish: %w", err)
			}
		}
		return ctx.Err()
	}
}

// cashier rejects payments in an unknown currency, which makes them dead letters.
func cashier(ctx context.Context, s *server) error {
	channel, err := amqpChannel(ctx, s, "/", "cashier")
	if err != nil {
		return err
	}
	if err := channel.Qos(10, 0, false); err != nil {
		return fmt.Errorf("set the prefetch count: %w", err)
	}
	deliveries, err := channel.Consume("payments", "cashier", false, false, false, false, nil)
	if err != nil {
		return fmt.Errorf("consume: %w", err)
	}
	for d := range deliveries {
		var o order
		if json.Unmarshal(d.Body, &o) == nil && o.Currency == "EUR" {
			err = d.Ack(false)
		} else {
			err = d.Reject(false)
		}
		if err != nil {
			return fmt.Errorf("settle: %w", err)
		}
	}
	return errors.New("the server has closed the connection or cancelled the consumer")
}
