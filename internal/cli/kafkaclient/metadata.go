package kafkaclient

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
)

// Topic is a topic with its partitions, sorted by number.
type Topic struct {
	Name       string
	ID         [16]byte
	Internal   bool
	Mirrored   bool // a read-only mirror of another cluster
	Partitions []Partition
	// partial is set if Only has left out some partitions.
	partial bool
}

// Only returns the topic with only the given partitions, or with all if none is given. It fails if one does not exist.
func (t Topic) Only(numbers []int32) (Topic, error) {
	for _, n := range numbers {
		if n < 0 || int(n) >= len(t.Partitions) {
			return t, fmt.Errorf("there is no partition %d: the topic has %d", n, len(t.Partitions))
		}
	}
	t.partial = len(numbers) > 0
	if t.partial {
		t.Partitions = slices.DeleteFunc(slices.Clone(t.Partitions), func(p Partition) bool { return !slices.Contains(numbers, p.Number) })
	}
	return t, nil
}

// Partition lists the servers that hold a partition.
type Partition struct {
	Number   int32
	Leader   int32
	Epoch    int32
	Replicas []int32
	InSync   []int32
}

// Leaderless reports whether the partition has no leader.
func (p Partition) Leaderless() bool { return p.Leader < 0 }

func (p Partition) errLeaderless() error {
	return &Error{LeaderNotAvailable, fmt.Sprintf("partition %d currently has no leader", p.Number)}
}

// Topics returns the named topics, or all topics if none is named, sorted by name. A named
// topic that does not exist is an error.
func (c *Client) Topics(ctx context.Context, names ...string) ([]Topic, error) {
	return fetchTopics(ctx, c.seeds, false, names...)
}

// fetchTopics is like Client.Topics, but asks the given server. If create is true, the server
// may auto-create missing topics.
func fetchTopics(ctx context.Context, server kmsg.Requestor, create bool, names ...string) ([]Topic, error) {
	req := &kmsg.MetadataRequest{AllowAutoTopicCreation: create}
	wire.MarkMirror(&req.UnknownTags)
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, server)
	if err != nil {
		return nil, translate(err)
	}
	var topics []Topic
	for _, t := range resp.Topics {
		if err := codeError(t.ErrorCode, nil); err != nil {
			return nil, err
		}
		topic := Topic{ID: t.TopicID, Internal: t.IsInternal, Mirrored: wire.HasMirrorMark(&t.UnknownTags)}
		if t.Topic != nil {
			topic.Name = *t.Topic
		}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, Partition{p.Partition, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR})
		}
		slices.SortFunc(topic.Partitions, func(a, b Partition) int { return cmp.Compare(a.Number, b.Number) })
		topics = append(topics, topic)
	}
	if len(topics) < len(names) {
		return nil, UnknownTopic.Err()
	}
	slices.SortFunc(topics, func(a, b Topic) int { return cmp.Compare(a.Name, b.Name) })
	return topics, nil
}

// Topic returns one topic, waiting while it is being created or a partition has no leader: one of
// needed, or any if none is given. If create is true, the server may auto-create the topic. With
// LeaderNotAvailable the topic may be returned too.
func (c *Client) Topic(ctx context.Context, name string, create bool, needed ...int32) (found Topic, err error) {
	again := retriableIfExists
	if create {
		again = retriable
	}
	err = c.retry(ctx, again, func(ctx context.Context) error {
		topics, err := fetchTopics(ctx, c.seeds, create, name)
		if err != nil {
			return err
		}
		found = topics[0]
		for _, p := range found.Partitions {
			if p.Leaderless() && (len(needed) == 0 || slices.Contains(needed, p.Number)) {
				return p.errLeaderless()
			}
		}
		return nil
	})
	return found, err
}
