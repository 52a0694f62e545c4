package aws

import (
	"errors"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/streams"
)

// TestDeleteStreamRacesWithARegistration: without EnforceConsumerDeletion, exactly one of the two succeeds.
func TestDeleteStreamRacesWithARegistration(t *testing.T) {
	c, ctx, name := streams.Client(harness.Start(t)), t.Context(), new(streams.Name)
	for round := range 50 {
		streams.Create(t, c, 1)
		summary, err := c.DescribeStreamSummary(ctx, &kinesis.DescribeStreamSummaryInput{StreamName: name})
		if err != nil {
			t.Fatal(err)
		}
		var registered, deleted error
		var both sync.WaitGroup
		both.Go(func() {
			arn := summary.StreamDescriptionSummary.StreamARN
			_, registered = c.RegisterStreamConsumer(ctx, &kinesis.RegisterStreamConsumerInput{StreamARN: arn, ConsumerName: new("c")})
		})
		both.Go(func() { _, deleted = c.DeleteStream(ctx, &kinesis.DeleteStreamInput{StreamName: name}) })
		both.Wait()
		switch {
		case deleted == nil && errors.As(registered, new(*types.ResourceNotFoundException)):
		case registered == nil && errors.As(deleted, new(*types.ResourceInUseException)):
			if _, err := c.DeleteStream(ctx, &kinesis.DeleteStreamInput{StreamName: name, EnforceConsumerDeletion: new(true)}); err != nil {
				t.Fatal(err)
			}
		default:
			t.Fatalf("round %d: the registration gives %v, and the deletion %v", round, registered, deleted)
		}
	}
}
