package kafkaclient

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// This file holds the requests with tagged fields that only Polylog answers.

// KafkaName returns the name under which Kafka clients see a stream such as orders:eu. It returns
// the name itself if that is legal in Kafka, or if the server knows no such stream.
func (c *Client) KafkaName(ctx context.Context, name string) (string, error) {
	if topic.ValidateName(name) == nil {
		return name, nil
	}
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}
	wire.AskForKafkaNames(&req.UnknownTags)
	found := name
	err := c.retry(ctx, retriable, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.responsive(ctx))
		if err == nil && len(resp.Topics) == 1 && resp.Topics[0].Topic != nil {
			found = *resp.Topics[0].Topic
		}
		return err
	})
	return found, err
}

// AppendTimes returns, by partition, when the first record at or after an offset was appended, in
// ms since the Unix epoch. Apache Kafka does not keep that time, so for other servers it returns
// the record's timestamp. A partition without such a record is omitted.
func (c *Client) AppendTimes(ctx context.Context, t Topic, at map[int32]int64) (map[int32]int64, error) {
	times := map[int32]int64{}
	if len(at) == 0 {
		return times, nil
	}
	asked := kmsg.ListOffsetsRequestTopic{Topic: t.Name}
	for number, offset := range at {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = number, AtEnd
		wire.SetAppendTime(&p.UnknownTags, offset)
		asked.Partitions = append(asked.Partitions, p)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{asked}
	supported := false
	err := c.retry(ctx, retriable, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.kafka)
		if err != nil {
			return err
		}
		for _, answered := range resp.Topics {
			for _, p := range answered.Partitions {
				if err := codeError(p.ErrorCode, nil); err != nil {
					return err
				}
				ms, ok := wire.AppendTimeIn(&p.UnknownTags)
				supported = supported || ok
				if ms != 0 {
					times[p.Partition] = ms
				}
			}
		}
		return nil
	})
	if err != nil || supported {
		return times, err
	}
	return c.Timestamps(ctx, t, at)
}
