package polylog

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

type stateSum = [sha256.Size]byte

// ReadState implements source.StateReader.
func (s *Source) ReadState(topics []*shard.Topic, done func(source.State, error)) {
	go func() {
		states, err := s.states(s.ctx, topics)
		done(func(ready func(*shard.Partition) bool, done func(error)) {
			var changes []change
			for i, t := range topics {
				if states[i].declaration != nil && !slices.ContainsFunc(t.Partitions, func(p *shard.Partition) bool { return !ready(p) }) {
					changes = append(changes, change{t.UUID, &states[i]})
				}
			}
			go func() { done(s.apply(changes)) }()
		}, err)
	}()
}

// states reads the source's state for topics of this cluster.
func (s *Source) states(ctx context.Context, topics []*shard.Topic) ([]topicState, error) {
	ids := make([][16]byte, len(topics))
	for i, t := range topics {
		id, _ := hex.DecodeString(t.Mirror.Source) // the source knows no topic with a wrong id
		copy(ids[i][:], id)
	}
	return askEach(ctx, s.client, State, ids, maxListed, idFields, stateFields)
}

// change is the source's state for a topic of this cluster.
type change struct {
	topic [16]byte
	*topicState
}

// apply copies the declarations and the partitions' states that have changed. A failure does not hold up the
// other topics.
func (s *Source) apply(changes []change) (first error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	applied := map[record.PartitionID]stateSum{}
	var pending []func(done func(error))
	for _, c := range changes {
		t, err := s.declare(c)
		first = cmp.Or(first, err)
		if t == nil {
			continue
		}
		for i, p := range t.Partitions[:min(len(t.Partitions), len(c.partitions))] {
			// The lineage counts too, because a partition takes its boundaries only once it has that lineage.
			sum := sha256.Sum256(append((&topic.Declaration{Lineage: t.Resharded}).AppendTo(nil), c.partitions[i]...))
			applied[p.ID()] = sum
			if s.applied[p.ID()] != sum {
				pending = append(pending, func(done func(error)) { s.opts.Broker.Mirrors.CopyState(p, c.partitions[i], done) })
			}
		}
	}
	for part := range slices.Chunk(pending, statesAtOnce) {
		err := broker.AwaitContext(s.ctx, func(done func(error)) {
			ended := shard.Gather(len(part), done)
			for _, start := range part {
				start(ended)
			}
		})
		if err != nil {
			first, applied = cmp.Or(first, err), nil
		}
	}
	s.applied = applied
	return first
}

// declare gives a topic its source's declaration, and returns it. It returns nil if the topic no longer copies.
func (s *Source) declare(c change) (*shard.Topic, error) {
	b := s.opts.Broker
	t := b.Mirrors.Topic(c.topic)
	if t == nil || !t.Mirror.Phase.Copies() {
		return nil, nil
	}
	here, there := *declarationOf(t), *c.declaration
	if t.Definition != nil && len(t.Definition.Settings) > 0 { // the lease settings follow from the attributes and the policies
		here.Lease, there.Lease = nil, nil
	}
	if bytes.Equal(here.AppendTo(nil), there.AppendTo(nil)) {
		return t, nil
	}
	if c.declaration.Lease != nil {
		if _, err := lease.DecodeSettings(c.declaration.Lease); err != nil {
			return t, fmt.Errorf("the settings of %q at the source: %w", t.Name, err)
		}
	}
	changed, err := broker.AwaitValueContext(s.ctx, func(done func(*shard.Topic, error)) {
		b.Metadata.CopyDeclaration(&topic.CopyDeclaration{UUID: t.UUID, Declaration: c.declaration}, done)
	})
	if err != nil && (!errors.Is(err, topic.ErrStale) || len(c.partitions) == len(t.Partitions)) { // else a later round has the partitions
		return t, fmt.Errorf("copying the declaration of %q: %w", t.Name, err)
	}
	return cmp.Or(changed, t), nil
}
