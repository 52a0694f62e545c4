package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// maxDelay is how far analytics falls behind. It is well below the topic's retention, so that
// the group misses no order.
const maxDelay = 10 * time.Minute

// The two versions of the schema of the topic stock. The new field needs a default.
const (
	oldStockSchema = `{"type": "record", "name": "Stock", "fields": [{"name": "item", "type": "string"}, {"name": "left", "type": "int"}]}`
	stockSchema    = `{"type": "record", "name": "Stock", "fields": [{"name": "item", "type": "string"}, {"name": "left", "type": "int"},
		{"name": "last_order", "type": "string", "default": ""}]}`
)

func kafkaClient(ctx context.Context, s *server, name string, options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(s.at["kafka"]), kgo.ClientID(name), kgo.WithContext(ctx))...)
}

// checkout writes each order to a topic. The key keeps a customer's orders in sequence.
func checkout(ctx context.Context, s *server) error {
	client, err := kafkaClient(ctx, s, "checkout")
	if err != nil {
		return err
	}
	defer client.Close()
	for o := range orders(ctx) {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Key: []byte(o.Customer), Value: toJSON(o)}).FirstErr(); err != nil {
			return fmt.Errorf("produce: %w", err)
		}
	}
	return ctx.Err()
}

// warehouse is a consumer group that keeps up. It writes each item's stock to a compacted topic.
func warehouse(ctx context.Context, s *server) error {
	schemaID, err := registerSchema(ctx, s, "stock-value", stockSchema)
	if err != nil {
		return err
	}
	client, err := kafkaClient(ctx, s, "warehouse", kgo.ConsumerGroup("warehouse"),
		kgo.ConsumeTopics("orders"), kgo.AutoCommitInterval(time.Second))
	if err != nil {
		return err
	}
	defer client.Close()
	const shelf = 500 // an empty shelf is refilled
	sold := map[string]int{}
	for {
		fetched := client.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			return fmt.Errorf("fetch: %w", err)
		}
		for record := range fetched.RecordsAll() {
			var o order
			if json.Unmarshal(record.Value, &o) != nil {
				continue // a visitor may write anything
			}
			sold[o.Item] += o.Quantity
			stock := &kgo.Record{Topic: "stock", Key: []byte(o.Item), Value: encodeStock(schemaID, o, shelf-sold[o.Item]%shelf)}
			if err := client.ProduceSync(ctx, stock).FirstErr(); err != nil {
				return fmt.Errorf("produce: %w", err)
			}
		}
	}
}

// encodeStock returns what a registry's serializer would: a zero byte, the schema's id, and the
// fields in Avro's encoding.
func encodeStock(schemaID uint32, o order, left int) []byte {
	value := binary.BigEndian.AppendUint32([]byte{0}, schemaID)
	value = append(binary.AppendVarint(value, int64(len(o.Item))), o.Item...)
	value = binary.AppendVarint(value, int64(left))
	return append(binary.AppendVarint(value, int64(len(o.ID))), o.ID...)
}

// analytics is a consumer group that lags: it works at a third of the orders' rate, and hurries
// only when it is maxDelay behind.
func analytics(ctx context.Context, s *server) error {
	client, err := kafkaClient(ctx, s, "analytics", kgo.ConsumerGroup("analytics"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		fetched := client.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			return fmt.Errorf("fetch: %w", err)
		}
		records := fetched.Records()
		// Oldest first, so that no partition waits for the others.
		slices.SortStableFunc(records, func(a, b *kgo.Record) int { return a.Timestamp.Compare(b.Timestamp) })
		for _, record := range records {
			if err := client.CommitRecords(ctx, record); err != nil {
				return fmt.Errorf("commit: %w", err)
			}
			if !pause(ctx, min(3*orderInterval(), maxDelay-time.Since(record.Timestamp))) {
				return ctx.Err()
			}
		}
	}
}
