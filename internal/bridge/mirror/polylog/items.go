package polylog

import (
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker/items"
)

// Mirrors knows the mirrors of the cluster that serves a request.
type Mirrors interface {
	// Following returns the jobs that are copying the items of the cluster with the given id.
	Following(cluster string) []uint64
}

// items returns the items that differ from the sums of a mirror. It leaves out those that this cluster is copying
// from the asking one, so that two mirrors do not revive each other's deletions.
func (s server) items(_ context.Context, asked []itemSums) (list []items.Changes, err error) {
	for _, a := range asked {
		changes, err := s.Items.Changes(a.sums, s.mirrors.Following(a.cluster))
		if err != nil {
			return nil, err
		}
		list = append(list, changes)
	}
	return list, nil
}

// ReadItems implements source.ItemReader.
func (s *Source) ReadItems(job uint64, done func(source.Items, error)) {
	if s.follower == nil {
		s.follower = s.opts.Broker.Items.Follower(job)
	}
	go func() {
		changes, err := s.itemChanges(s.ctx, s.follower)
		if err != nil {
			done(nil, err)
			return
		}
		done(func(done func(source.ItemCounts, error)) { go func() { done(s.applyItems(changes)) }() }, nil)
	}()
}

// itemChanges reads the items that differ from a follower's copies.
func (s *Source) itemChanges(ctx context.Context, f *items.Follower) (*items.Changes, error) {
	var list []items.Changes
	sums, err := f.Sums()
	if err == nil {
		list, err = askEach(ctx, s.client, Items, []itemSums{{ClusterID(s.opts.Broker), sums}}, 1, itemSumsFields, changesFields)
	}
	if err != nil {
		return nil, fmt.Errorf("reading Redis strings and DynamoDB items: %w", err)
	}
	return &list[0], nil
}

func (s *Source) applyItems(c *items.Changes) (source.ItemCounts, error) {
	refused, err := s.follower.Apply(s.ctx, c)
	if err != nil {
		err = fmt.Errorf("copying Redis strings and DynamoDB items: %w", err)
	}
	return source.ItemCounts{Total: c.Total, Refused: refused, More: c.More}, err
}
