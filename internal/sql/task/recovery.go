package task

import (
	"encoding/json"
	"iter"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// A recovered shard goes back in time alone (ADR 56). Its tasks send again what other shards already have, and
// tasks elsewhere do not send again what it has lost. Nothing records which results those are, so a query can
// only report the recovery. Every task is in the shard of a source's or the sink's partition, or in that of its feed.

// topics yields the query's topics that still exist.
func (s *Spec) topics(b *broker.Broker) iter.Seq[*shard.Topic] {
	return func(yield func(*shard.Topic) bool) {
		for _, id := range append([]record.TopicID{s.Sink, s.DeadLetters}, s.Sources...) {
			if t := b.Jobs.Topic(id); id != 0 && t != nil && !yield(t) {
				return
			}
		}
	}
}

// recoveries returns the present value for Spec.Recoveries, given the query's topics.
func (s *Spec) recoveries(b *broker.Broker, topics iter.Seq[*shard.Topic]) map[record.ShardID]uint32 {
	counts := countRecoveries(topics)
	if s.Feed != nil {
		if n := b.Metadata.Members().Recovery(s.Feed.Home).Count; n > 0 {
			counts[s.Feed.Home] = n
		}
	}
	return counts
}

// countRecoveries returns the number of recoveries of the topics' shards that have had any.
func countRecoveries(topics iter.Seq[*shard.Topic]) map[record.ShardID]uint32 {
	counts := map[record.ShardID]uint32{}
	for t := range topics {
		for _, p := range t.Partitions {
			if n := p.Recoveries(); n > 0 {
				counts[p.Shard()] = n
			}
		}
	}
	return counts
}

// Uses reports whether the query has a source, a sink, an exchange or state in a shard.
func (s *Spec) Uses(b *broker.Broker, id record.ShardID) bool {
	for t := range s.topics(b) {
		if slices.ContainsFunc(t.Partitions, func(p *shard.Partition) bool { return p.Shard() == id }) {
			return true
		}
	}
	return s.Feed != nil && s.Feed.Home == id
}

// RecoveredShards returns, in order, the shards that the query uses and that were recovered after
// Spec.Recoveries was set. If there are any, its results may have gaps and repeats.
func (s *Spec) RecoveredShards(b *broker.Broker) (ids []record.ShardID) {
	for id, count := range s.recoveries(b, s.topics(b)) {
		if count > s.Recoveries[id] {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// AcceptResults returns the command after which RecoveredShards is empty, and Accepted is losses.
// s is the spec of j, which is running.
func (s *Spec) AcceptResults(b *broker.Broker, j *job.Job, losses Losses) (*jobstate.Update, error) {
	next := *s
	next.Recoveries, next.Accepted = s.recoveries(b, s.topics(b)), losses
	spec, err := json.Marshal(&next)
	return &jobstate.Update{ID: j.ID, Revision: j.Revision, Spec: spec, Owner: j.Owner}, err
}
