package kafkaclient

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// peeked is the result of one small fetch from a partition.
type peeked struct {
	first *kgo.Record // nil if the response held no record
	// next is the offset of the record p.first. If there is no record, it is the offset up to
	// which the partition is known to have none.
	next int64
}

// Timestamps returns, by partition, the timestamp (ms) of the first record at or after an
// offset. A partition is omitted if one fetch finds no record there.
func (c *Client) Timestamps(ctx context.Context, topic Topic, at map[int32]int64) (map[int32]int64, error) {
	found, err := c.peek(ctx, c.seeds, topic, at, 0)
	timestamps, times := map[int32]int64{}, exactTimestamps{client: c, topic: topic}
	for n, p := range found {
		if p.first == nil {
			continue
		}
		ms, err := times.of(ctx, p.first)
		if err != nil {
			return timestamps, err
		}
		timestamps[n] = ms
	}
	return timestamps, err
}

// peek looks for the first record at or after an offset in each partition. It asks server for the
// partitions' leaders.
//
// A server answers without records and without an error while it loads them from its bucket. So
// only a caller that lets the server wait learns reliably that they cannot be read.
func (c *Client) peek(
	ctx context.Context, server kmsg.Requestor, topic Topic, at map[int32]int64, wait time.Duration,
) (map[int32]peeked, error) {
	found, pending := map[int32]peeked{}, maps.Clone(at)
	var unreadable error
	err := c.retry(ctx, retriable, func(ctx context.Context) error {
		current, err := fetchTopics(ctx, server, false, topic.Name)
		for err == nil && len(pending) > 0 {
			err = c.peekOnce(ctx, topic, current[0].Partitions, pending, found, wait)
		}
		switch {
		case wait > 0 && codeOf(err) == StorageError:
			unreadable = err
		case err == nil && unreadable != nil && len(found) == 0: // the server is trying again
			pending = maps.Clone(at)
			return unreadable
		}
		return err
	})
	return found, err
}

// peekOnce sends one fetch to one leader. Unless it fails, it removes at least one partition
// from the map of pending partitions.
func (c *Client) peekOnce(
	ctx context.Context,
	topic Topic,
	partitions []Partition,
	pending map[int32]int64,
	found map[int32]peeked,
	wait time.Duration,
) error {
	partitions = slices.DeleteFunc(slices.Clone(partitions), func(p Partition) bool { _, ok := pending[p.Number]; return !ok })
	if len(partitions) == 0 {
		return UnknownTopic.Err()
	}
	leader := partitions[0].Leader
	if leader < 0 {
		return partitions[0].errLeaderless()
	}
	asked := map[int32]int64{}
	for _, p := range partitions {
		if p.Leader == leader {
			asked[p.Number] = pending[p.Number]
		}
	}
	resp, err := c.fetch(ctx, topic, leader, asked, wait)
	if err != nil {
		return err
	}
	progress, err := c.collectPeeked(resp, pending, found)
	// A server returns at least one whole batch if any partition has one. Other partitions may
	// not have fitted and are fetched again.
	if err == nil && !progress {
		for n := range asked {
			delete(pending, n)
		}
	}
	return err
}

// fetch sends one fetch request to a leader, which waits up to the given time for records.
func (c *Client) fetch(
	ctx context.Context, topic Topic, leader int32, from map[int32]int64, wait time.Duration,
) (*kmsg.FetchResponse, error) {
	t := kmsg.FetchRequestTopic{Topic: topic.Name, TopicID: topic.ID}
	for _, n := range slices.Sorted(maps.Keys(from)) {
		f := kmsg.NewFetchRequestTopicPartition()
		f.Partition, f.FetchOffset, f.PartitionMaxBytes = n, from[n], peekBytes
		t.Partitions = append(t.Partitions, f)
	}
	req := kmsg.NewPtrFetchRequest()
	req.Topics, req.MaxBytes, req.SessionEpoch = []kmsg.FetchRequestTopic{t}, fetchBytes, -1
	if wait > 0 {
		req.MinBytes, req.MaxWaitMillis = 1, int32(wait.Milliseconds())
	}
	if c.opts.ReadCommitted {
		req.IsolationLevel = 1
	}
	resp, err := req.RequestWith(ctx, c.kafka.Broker(int(leader)))
	if err != nil {
		return nil, err
	}
	return resp, codeError(resp.ErrorCode, nil)
}

// collectPeeked records a result for each pending partition for which resp holds a whole batch,
// and removes that partition from the pending map. It reports whether there was such a
// partition.
func (c *Client) collectPeeked(resp *kmsg.FetchResponse, pending map[int32]int64, found map[int32]peeked) (progress bool, err error) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			from, ok := pending[p.Partition]
			opts := kgo.ProcessFetchPartitionOpts{Offset: from, Partition: p.Partition, IsolationLevel: c.opts.isolationLevel()}
			fetched, next := kgo.ProcessFetchPartition(opts, &p, kgo.DefaultDecompressor(), nil)
			if fetched.Err != nil {
				return false, fetchError(&fetched, from)
			}
			if !ok || next <= from {
				continue
			}
			found[p.Partition], progress = peeked{next: next}, true
			if len(fetched.Records) > 0 {
				found[p.Partition] = peeked{fetched.Records[0], fetched.Records[0].Offset}
			}
			delete(pending, p.Partition)
		}
	}
	return progress, nil
}
