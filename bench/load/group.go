package load

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// PausedGroup is a consumer group whose only member, a franz-go client, has stopped polling. The
// member stays in the group and sends heartbeats.
type PausedGroup struct {
	// Offsets are the committed offsets, by partition.
	Offsets []int64
	client  *kgo.Client
}

// PauseGroup starts a group that consumes while p runs, then commits and pauses. The caller must
// close the group.
func PauseGroup(ctx context.Context, p Produce) (*PausedGroup, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(p.Addr), kgo.ConsumerGroup(p.Topic), kgo.ConsumeTopics(p.Topic))
	if err != nil {
		return nil, fmt.Errorf("create a client: %w", err)
	}
	g := &PausedGroup{Offsets: make([]int64, p.Partitions), client: client}
	if err := g.follow(ctx, p); err != nil {
		g.Close()
		return nil, fmt.Errorf("consume in a group: %w", err)
	}
	return g, nil
}

func (g *PausedGroup) follow(ctx context.Context, p Produce) error {
	ctx, cancel := context.WithTimeout(ctx, onceLimit)
	defer cancel()
	// A server may take seconds to form its first group, so p starts only once the member reads.
	first := p
	first.Rate, first.Requests = 0, 1
	if _, err := first.Run(ctx, func() {}, func() {}); err != nil {
		return err
	}
	if err := g.poll(ctx); err != nil {
		return err
	}
	producing, stop := context.WithCancel(ctx)
	produced := make(chan error, 1)
	go func() {
		defer stop()
		_, err := p.Run(ctx, func() {}, func() {})
		produced <- err
	}()
	var err error
	for err == nil {
		err = g.poll(producing)
	}
	if errors.Is(err, context.Canceled) {
		err = g.client.CommitUncommittedOffsets(ctx)
	}
	return errors.Join(err, <-produced)
}

// poll takes the next records, and advances g.Offsets.
func (g *PausedGroup) poll(ctx context.Context) error {
	fetches := g.client.PollFetches(ctx)
	fetches.EachRecord(func(r *kgo.Record) { g.Offsets[r.Partition] = r.Offset + 1 })
	return fetches.Err()
}

// Close leaves the group.
func (g *PausedGroup) Close() { g.client.Close() }
