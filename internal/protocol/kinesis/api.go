package kinesis

import (
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// operations returns the table of operations, each with its required permission on the stream.
// Readers register their own consumers, so registering needs only the consume permission.
func (s *service) operations() []aws.Operation {
	return []aws.Operation{
		on(s, "AddTagsToStream", access.Alter, (*request).addTagsToStream),
		on(s, "CreateStream", access.Create, (*request).createStream),
		on(s, "DecreaseStreamRetentionPeriod", access.AlterConfigs, (*request).decreaseRetention),
		on(s, "DeleteResourcePolicy", access.Alter, (*request).deletePolicy),
		on(s, "DeleteStream", access.Delete, (*request).deleteStream),
		on(s, "DeregisterStreamConsumer", access.Consume, (*request).deregisterConsumer),
		on(s, "DescribeAccountSettings", access.Describe, (*request).describeAccount),
		on(s, "DescribeLimits", access.Describe, (*request).describeLimits),
		on(s, "DescribeStream", access.Describe, (*request).describeStream),
		on(s, "DescribeStreamConsumer", access.Describe, (*request).describeConsumer),
		on(s, "DescribeStreamSummary", access.Describe, (*request).describeSummary),
		on(s, "DisableEnhancedMonitoring", access.Alter, (*request).disableMonitoring),
		on(s, "EnableEnhancedMonitoring", access.Alter, (*request).enableMonitoring),
		direct[getRecordsOutput](s, "GetRecords", access.Consume, (*request).getRecords),
		on(s, "GetResourcePolicy", access.Describe, (*request).getPolicy),
		on(s, "GetShardIterator", access.Consume, (*request).getIterator),
		on(s, "IncreaseStreamRetentionPeriod", access.AlterConfigs, (*request).increaseRetention),
		on(s, "ListShards", access.Describe, (*request).listShards),
		on(s, "ListStreamConsumers", access.Describe, (*request).listConsumers),
		on(s, "ListStreams", access.Describe, (*request).listStreams),
		on(s, "ListTagsForResource", access.Describe, (*request).listResourceTags),
		on(s, "ListTagsForStream", access.Describe, (*request).listStreamTags),
		on(s, "MergeShards", access.Alter, (*request).mergeShards),
		direct[putRecordOutput](s, "PutRecord", access.Produce, (*request).putRecord),
		direct[putRecordsOutput](s, "PutRecords", access.Produce, (*request).putRecords),
		on(s, "PutResourcePolicy", access.Alter, (*request).putPolicy),
		on(s, "RegisterStreamConsumer", access.Consume, (*request).registerConsumer),
		on(s, "RemoveTagsFromStream", access.Alter, (*request).removeTagsFromStream),
		on(s, "SplitShard", access.Alter, (*request).splitShard),
		on(s, "StartStreamEncryption", access.Alter, (*request).startEncryption),
		on(s, "StopStreamEncryption", access.Alter, (*request).stopEncryption),
		direct[shardEvent](s, "SubscribeToShard", access.Consume, (*request).subscribe),
		on(s, "TagResource", access.Alter, (*request).tagResource),
		on(s, "UntagResource", access.Alter, (*request).untagResource),
		on(s, "UpdateAccountSettings", access.Alter, (*request).updateAccount),
		on(s, "UpdateMaxRecordSize", access.Alter, (*request).updateRecordSize),
		on(s, "UpdateShardCount", access.Alter, (*request).updateShardCount),
		on(s, "UpdateStreamMode", access.Alter, (*request).updateMode),
		on(s, "UpdateStreamRecordDistributionStrategy", access.Alter, (*request).updateDistribution),
		on(s, "UpdateStreamWarmThroughput", access.Alter, (*request).updateWarmThroughput),
	}
}

// subset is the explanation that clients receive for an unsupported operation.
const subset = "Polylog has the streams of Kinesis, but neither its channels, which deliver to S3, nor its queues."

// The type nothing is a response without members.
type nothing struct{}

// input is a request as it was decoded.
type input interface {
	// check records the constraints that the request violates.
	check(*violations)
	// locate checks the operation's permission, and then finds the stream or consumer that the
	// request names.
	locate(*request) error
}

// begin checks a request and locates its stream.
func (s *service) begin(c *aws.Call, needs access.Action, in input) (*request, error) {
	r := &request{Call: c, service: s, needs: needs, tenant: c.Caller.Tenant}
	var v violations
	in.check(&v)
	if err := v.err(); err != nil {
		return nil, err
	}
	return r, in.locate(r)
}

// The function on builds an operation whose handler returns the response.
func on[In, Out any, P interface {
	*In
	input
}](s *service, name string, needs access.Action, do func(*request, P) (*Out, error),
) aws.Operation {
	return aws.On(name, func(c *aws.Call, in *In) (*Out, error) {
		r, err := s.begin(c, needs, P(in))
		if err != nil {
			return nil, err
		}
		out, err := do(r, in)
		return out, ofBroker(err)
	})
}

// direct returns an operation whose handler writes the answer, in the shape of Out.
func direct[Out, In any, P interface {
	*In
	input
}](s *service, name string, needs access.Action, do func(*request, P, *aws.Writer) error,
) aws.Operation {
	return aws.Direct[In, Out](name, func(c *aws.Call, in *In, w *aws.Writer) error {
		r, err := s.begin(c, needs, P(in))
		if err != nil {
			return err
		}
		return ofBroker(do(r, in, w))
	})
}
