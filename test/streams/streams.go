// Package streams writes and reads a Kinesis stream with Amazon's SDK, and judges what it
// reads, for tests of one node and of a cluster.
package streams

import (
	"context"
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/polylog-mq/polylog/test/harness"
)

// Name is the stream's name.
const Name = "events"

// Client returns a Kinesis client for a server. It never retries, so any duplicate record in
// the stream is the server's fault.
func Client(s *harness.Server) *kinesis.Client {
	return kinesis.New(kinesis.Options{
		BaseEndpoint: new("http://" + s.Address("aws")),
		Region:       "eu-west-1",
		Retryer:      aws.NopRetryer{},
		HTTPClient:   harness.AWSTransport{RoundTripper: new(http.Transport)},
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: "any", SecretAccessKey: "any"}, nil
		}),
	})
}

// Create creates the stream.
func Create(t *testing.T, c *kinesis.Client, shards int32) {
	t.Helper()
	if _, err := c.CreateStream(t.Context(), &kinesis.CreateStreamInput{StreamName: new(Name), ShardCount: &shards}); err != nil {
		t.Fatal(err)
	}
}

// TryScale sets the stream's number of open shards.
func TryScale(t *testing.T, c *kinesis.Client, shards int32) error {
	_, err := c.UpdateShardCount(t.Context(), &kinesis.UpdateShardCountInput{
		StreamName:       new(Name),
		TargetShardCount: &shards,
		ScalingType:      "UNIFORM_SCALING",
	})
	return err
}

// Scale is TryScale that must succeed.
func Scale(t *testing.T, c *kinesis.Client, shards int32) {
	t.Helper()
	if err := TryScale(t, c, shards); err != nil {
		t.Fatal(err)
	}
}

// ReadAll reads the stream as KCL does: from the oldest shards on, each child once all its
// parents have ended.
func ReadAll(t *testing.T, c *kinesis.Client) (all []types.Record) {
	t.Helper()
	oldest, err := c.ListShards(t.Context(), &kinesis.ListShardsInput{
		StreamName:  new(Name),
		ShardFilter: &types.ShardFilter{Type: "AT_TRIM_HORIZON"},
	})
	if err != nil {
		t.Fatal(err)
	}
	var todo []*string
	for _, s := range oldest.Shards {
		todo = append(todo, s.ShardId)
	}
	for endedParents := map[string]int{}; len(todo) > 0; todo = todo[1:] {
		records, children := readShard(t, c, todo[0])
		all = append(all, records...)
		for _, child := range children {
			endedParents[*child.ShardId]++
			if endedParents[*child.ShardId] == len(child.ParentShards) {
				todo = append(todo, child.ShardId)
			}
		}
	}
	return all
}

func readShard(t *testing.T, c *kinesis.Client, id *string) (all []types.Record, children []types.ChildShard) {
	t.Helper()
	first, err := c.GetShardIterator(t.Context(), &kinesis.GetShardIteratorInput{
		StreamName:        new(Name),
		ShardId:           id,
		ShardIteratorType: "TRIM_HORIZON",
	})
	if err != nil {
		t.Fatal(err)
	}
	for next := first.ShardIterator; ; {
		out, err := c.GetRecords(t.Context(), &kinesis.GetRecordsInput{ShardIterator: next, Limit: new(int32(333))})
		if err != nil {
			t.Fatal(err)
		}
		all, next = append(all, out.Records...), out.NextShardIterator
		if *out.MillisBehindLatest == 0 {
			return all, out.ChildShards
		}
	}
}
