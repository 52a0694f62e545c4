package examples

// This file runs the manual's Go examples. test/readme checks that the pages quote it.

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/polylogtest"
)

func TestCheckout(t *testing.T) {
	s := polylogtest.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	order := &kgo.Record{Topic: "orders", Value: []byte("one espresso")}
	if err := client.ProduceSync(t.Context(), order).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func work(ctx context.Context, broker string, render func([]byte) error) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ShareGroup("renderers"), kgo.ConsumeTopics("renders"))
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		for _, record := range fetches.Records() {
			if render(record.Value) == nil {
				record.Ack(kgo.AckAccept)
			} else {
				record.Ack(kgo.AckRelease)
			}
		}
		if err := fetches.Err(); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func TestWorkerGetsAFailedRecordAgain(t *testing.T) {
	s := polylogtest.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_, err = client.Request(ctx, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "renderers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}})
	if err := errors.Join(err, client.ProduceSync(ctx, &kgo.Record{Topic: "renders"}).FirstErr()); err != nil {
		t.Fatal(err)
	}
	attempts := 0
	err = work(ctx, s.Kafka, func([]byte) error {
		attempts++
		if attempts == 1 {
			return errors.New("the first attempt fails")
		}
		cancel()
		return nil
	})
	if attempts != 2 || !errors.Is(err, context.Canceled) {
		t.Errorf("the worker ended after %d attempts: %v", attempts, err)
	}
}
