package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Topics implements source.Source.
func (s *Source) Topics(names []source.Name, done func([]source.Topic, error)) {
	call(s, "listing the source's topics", done, func(ctx context.Context) (topics []source.Topic, _ error) {
		req := kmsg.NewPtrMetadataRequest()
		for _, name := range names {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name.Topic})
		}
		resp, err := req.RequestWith(ctx, s.client)
		if err != nil {
			return nil, err
		}
		if resp.Version < 4 {
			return nil, errors.New("the source is older than Kafka 0.11")
		}
		if err := s.Check(*cmp.Or(resp.ClusterID, new(string))); err != nil {
			return nil, err
		}
		for i := range resp.Topics {
			if t := &resp.Topics[i]; t.Topic != nil && !t.IsInternal && t.ErrorCode != kerr.UnknownTopicOrPartition.Code {
				topics = append(topics, topicOf(t))
			}
		}
		slices.SortFunc(topics, func(a, b source.Topic) int { return cmp.Compare(a.Topic, b.Topic) })
		return topics, nil
	})
}

func topicOf(t *kmsg.MetadataResponseTopic) source.Topic {
	out := source.Topic{Name: source.Name{Topic: *t.Topic}, ID: t.TopicID, Err: kerr.ErrorForCode(t.ErrorCode)}
	slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	for i, p := range t.Partitions {
		if int(p.Partition) != i {
			out.Err = fmt.Errorf("the source does not list partition %d", i)
		}
		out.Partitions = append(out.Partitions, source.Partition{
			Name: out.Name, TopicID: out.ID, Number: p.Partition, Leader: max(p.Leader, source.NoLeader), LeaderEpoch: record.Epoch(p.LeaderEpoch),
		})
	}
	if out.Err == nil && len(out.Partitions) == 0 {
		out.Err = errors.New("the source lists no partitions")
	}
	return out
}

// Settings implements source.Source. It includes those that a topic inherits from its broker's
// configuration, such as a longer retention.
func (s *Source) Settings(names []source.Name, done func(map[source.Name][]kafkaconfig.Pair, error)) {
	call(s, "reading the settings of the source's topics", done, func(ctx context.Context) (map[source.Name][]kafkaconfig.Pair, error) {
		settings := map[source.Name][]kafkaconfig.Pair{}
		for some := range slices.Chunk(names, namesPerRequest) {
			req := kmsg.NewPtrDescribeConfigsRequest()
			for _, name := range some {
				req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
					ResourceType: kmsg.ConfigResourceTypeTopic,
					ResourceName: name.Topic,
				})
			}
			resp, err := req.RequestWith(ctx, s.client)
			if err != nil && !s.lacksRequest(ctx, req.Key()) {
				return nil, err
			} else if err != nil {
				for _, name := range some {
					s.setWithheld(name.Topic, true)
				}
				continue
			}
			for _, r := range resp.Resources {
				s.setWithheld(r.ResourceName, slices.Contains(lastingRefusals, r.ErrorCode))
				if r.ErrorCode != 0 {
					continue
				}
				var own []kafkaconfig.Pair
				for _, c := range r.Configs {
					if differs(&c) {
						own = append(own, kafkaconfig.Pair{Name: c.Name, Value: *c.Value})
					}
				}
				settings[source.Name{Topic: r.ResourceName}] = own
			}
		}
		return settings, nil
	})
}

// lastingRefusals are the errors of DescribeConfigs that a retry does not cure.
var lastingRefusals = []int16{
	kerr.TopicAuthorizationFailed.Code,
	kerr.ClusterAuthorizationFailed.Code,
	kerr.UnsupportedVersion.Code,
	kerr.InvalidRequest.Code,
	kerr.PolicyViolation.Code,
}

// lacksRequest reports whether the source says that it has no request with a key.
func (s *Source) lacksRequest(ctx context.Context, key int16) bool {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "polylog-mirror", "1"
	resp, err := req.RequestWith(ctx, s.client)
	return err == nil && resp.ErrorCode == 0 &&
		!slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key })
}

func (s *Source) setWithheld(topic string, withheld bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.withheld, topic)
	if withheld {
		s.withheld[topic] = true
	}
}

// Withholds implements source.Withholder.
func (s *Source) Withholds(name source.Name) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.withheld[name.Topic]
}

// differs reports whether a setting was set, or has another value than its default here. Kafka calls
// retention.ms a default even if it comes from the broker's log.retention.hours.
func differs(c *kmsg.DescribeConfigsResponseResourceConfig) bool {
	def := topic.LookupConfig(c.Name)
	return def != nil && c.Value != nil && (*c.Value != def.Default || !c.IsDefault && c.Source != kmsg.ConfigSourceDefaultConfig)
}

// The arguments of ListOffsets.
const (
	latest, earliest               = -1, -2
	readUncommitted, readCommitted = 0, 1
)

// Ends implements source.Source.
func (s *Source) Ends(partitions []source.Partition, done func([]source.Ends, error)) {
	call(s, "reading the source's end offsets", done, func(ctx context.Context) ([]source.Ends, error) {
		return s.ends(ctx, partitions), nil
	})
}

func (s *Source) ends(ctx context.Context, partitions []source.Partition) []source.Ends {
	if len(partitions) == 0 {
		return nil
	}
	ends := make([]source.Ends, len(partitions))
	s.listOffsets(ctx, partitions, ends, earliest, readUncommitted, func(e *source.Ends) *record.Offset { return &e.Start })
	s.listOffsets(ctx, partitions, ends, latest, readCommitted, func(e *source.Ends) *record.Offset { return &e.Stable })
	s.listOffsets(ctx, partitions, ends, latest, readUncommitted, func(e *source.Ends) *record.Offset { return &e.High })
	return ends
}

// listOffsets sets one field, or else the error, in the ends of each partition.
func (s *Source) listOffsets(ctx context.Context, partitions []source.Partition, ends []source.Ends, timestamp int64, isolation int8,
	field func(*source.Ends) *record.Offset,
) {
	req, unanswered := kmsg.NewPtrListOffsetsRequest(), map[partitionKey]int{}
	req.IsolationLevel = isolation
	topics := map[string]int{}
	for i := range partitions {
		p := &partitions[i]
		if _, ok := topics[p.Topic]; !ok {
			topics[p.Topic], req.Topics = len(req.Topics), append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic})
		}
		t := &req.Topics[topics[p.Topic]]
		// With the epoch, a leader that has been replaced does not answer for its successor.
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{
			Partition:          p.Number,
			CurrentLeaderEpoch: int32(p.LeaderEpoch),
			Timestamp:          timestamp,
		})
		unanswered[keyOf(p)] = i
	}
	failure := errUnanswered
	for _, shard := range s.client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			failure = s.explain(shard.Err)
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				key := partitionKey{t.Topic, p.Partition}
				if i, ok := unanswered[key]; ok && (p.ErrorCode != 0 || p.Offset >= 0) {
					*field(&ends[i]), ends[i].Err = record.Offset(p.Offset), cmp.Or(ends[i].Err, kerr.ErrorForCode(p.ErrorCode))
					delete(unanswered, key)
				}
			}
		}
	}
	for _, i := range unanswered {
		ends[i].Err = failure
	}
}

var errUnanswered = errors.New("the source's response leaves out the partition")
