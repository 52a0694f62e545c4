package polylog

import (
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// CompareState implements source.Comparer.
func (s *Source) CompareState(ctx context.Context, topics []*shard.Topic) ([]mirrors.StateDifference, error) {
	var parts []*shard.Partition
	for _, t := range topics {
		parts = append(parts, t.Partitions...)
	}
	here, err := broker.AwaitValueContext(ctx, func(done func([][]byte, error)) { s.opts.Broker.Mirrors.States(parts, done) })
	if err != nil {
		return nil, err
	}
	there, err := s.states(ctx, topics)
	if err != nil {
		return nil, err
	}
	all := make([]mirrors.StateDifference, len(topics))
	for i, t := range topics {
		for n := range min(len(t.Partitions), len(there[i].partitions)) {
			d, err := mirrors.CompareStates(here[n], there[i].partitions[n])
			if err != nil {
				return nil, fmt.Errorf("comparing the state of %q: %w", t.Name, err)
			}
			all[i].DeletedHere += d.DeletedHere
			all[i].DeletedThere += d.DeletedThere
			all[i].Consumers = all[i].Consumers || d.Consumers
		}
		here = here[len(t.Partitions):]
	}
	return all, nil
}

// Preview implements source.Comparer.
func (s *Source) Preview(ctx context.Context, job uint64) ([]string, error) {
	definitions, err := s.definitions(ctx)
	if err != nil {
		return nil, err
	}
	lines, err := s.opts.Preview(definitions)
	if err != nil {
		return nil, err
	}
	follower := s.opts.Broker.Items.Follower(job)
	changes, err := s.itemChanges(ctx, follower)
	if err != nil {
		return nil, err
	}
	n, err := follower.Count(changes)
	if changes.More {
		lines = append(lines, fmt.Sprintf("Redis strings and DynamoDB items: replaces or deletes more than %d", n))
	} else if n > 0 {
		lines = append(lines, fmt.Sprintf("Redis strings and DynamoDB items: replaces or deletes %d", n))
	}
	return lines, err
}
