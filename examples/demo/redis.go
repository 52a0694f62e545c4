package main

import (
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"
)

// dispatcher adds each order to a Redis stream, which keeps the newest thousand entries.
func dispatcher(ctx context.Context, s *server) error {
	client := redis.NewClient(&redis.Options{Addr: s.at["redis"], ClientName: "dispatcher"})
	defer func() { _ = client.Close() }()
	for o := range orders(ctx) {
		entry := &redis.XAddArgs{Stream: "shipments", MaxLen: 1000, Approx: true, Values: []any{"order", o.ID, "item", o.Item, "to", o.Customer}}
		if err := client.XAdd(ctx, entry).Err(); err != nil {
			return fmt.Errorf("XADD: %w", err)
		}
	}
	return ctx.Err()
}

// packer reads the stream in the group packers, and acknowledges each entry.
func packer(ctx context.Context, s *server) error {
	client := redis.NewClient(&redis.Options{Addr: s.at["redis"], ClientName: "packer"})
	defer func() { _ = client.Close() }()
	for {
		streams, err := client.XReadGroup(ctx, &redis.XReadGroupArgs{
			Group:    "packers",
			Consumer: "packer",
			Streams:  []string{"shipments", ">"},
			Count:    10,
		}).Result()
		if err != nil {
			return fmt.Errorf("XREADGROUP: %w", err)
		}
		for _, entry := range streams[0].Messages {
			if err := client.XAck(ctx, "shipments", "packers", entry.ID).Err(); err != nil {
				return fmt.Errorf("XACK: %w", err)
			}
		}
	}
}
