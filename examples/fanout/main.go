// Command fanout has four services read one topic, each at its own pace and with its own
// offsets: adding a fifth does not affect the others.
//
//	go run ./fanout
package main

import (
	"context"
	"fmt"
	"os"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

const events = 1000

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	server := kgo.SeedBrokers(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"))
	producer, err := kgo.NewClient(server, kgo.DefaultProduceTopic("purchases"), kgo.AllowAutoTopicCreation())
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer producer.Close()
	for i := range events {
		producer.Produce(ctx, kgo.StringRecord(fmt.Sprintf("purchase %d", i)), nil)
	}
	if err := producer.Flush(ctx); err != nil {
		return fmt.Errorf("produce: %w", err)
	}

	services := []string{"billing", "email", "fraud", "reports"}
	got := make([]error, len(services))
	var all sync.WaitGroup
	for i, service := range services {
		all.Go(func() { got[i] = read(ctx, server, service) })
	}
	all.Wait()
	for i, err := range got {
		if err != nil {
			return fmt.Errorf("%s: %w", services[i], err)
		}
		fmt.Fprintf(os.Stdout, "%s has read %d purchases\n", services[i], events)
	}
	return nil
}

// read runs one service as its own consumer group. Further members would share the
// topic's partitions.
func read(ctx context.Context, server kgo.Opt, service string) error {
	consumer, err := kgo.NewClient(server, kgo.ConsumerGroup(service), kgo.ConsumeTopics("purchases"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer consumer.Close()
	for n := 0; n < events; {
		fetched := consumer.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			return fmt.Errorf("read: %w", err)
		}
		n += fetched.NumRecords()
	}
	if err := consumer.CommitUncommittedOffsets(ctx); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	return nil
}
