package browse

import (
	"context"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/record"
)

// Survey reads the figures of all vhosts, for statistics that are collected in the background. Its node must be
// serving. It is not safe for concurrent use.
type Survey struct {
	node   ops.Node
	routes <-chan struct{} // closed when the result of DeadLetterTargets may be out of date
}

// NewSurvey returns a Survey of a node, which may still be starting.
func NewSurvey(n ops.Node) *Survey { return &Survey{node: n} }

// DeadLetterTargets returns the queues that dead letters go to, each with its sources. If no queue, policy or binding
// has changed since the previous call, it returns only that.
func (s *Survey) DeadLetterTargets(ctx context.Context) (targets map[*Log][]*Log, changed bool) {
	select {
	case <-s.routes:
	default:
		if s.routes != nil {
			return nil, false
		}
	}
	b := s.node.Broker()
	s.routes, targets = b.WatchRoutes(), map[*Log][]*Log{}
	for to, sources := range ops.DeadLetterQueues(ctx, b) {
		targets[(*Log)(to)] = logsOf(sources)
	}
	return targets, true
}

// TopicEnd is the sum of the end offsets of a topic's partitions.
type TopicEnd struct {
	ID  record.TopicID
	End int64
}

// TopicEnds returns the ends of the topics whose partitions are all known. Those in silent shards have not moved.
func (s *Survey) TopicEnds(ctx context.Context, silent ops.Silent) (all []TopicEnd) {
	b := s.node.Broker()
	_ = silent.RenewBounds(ctx, b, broker.PartitionsOf(b.Metadata.Topics()), shard.Recent) // the last known bounds remain
	for t := range b.Metadata.Topics() {
		if t.Definition != nil {
			continue
		}
		if end, known := endOf(t); known {
			all = append(all, TopicEnd{t.ID, end})
		}
	}
	return all
}

func endOf(t *shard.Topic) (end int64, known bool) {
	for _, p := range t.Partitions {
		bounds, known := p.LastBounds()
		if !known {
			return 0, false
		}
		end += int64(bounds.High)
	}
	return end, true
}

// Groups measures all groups, except those in silent shards.
func (s *Survey) Groups(ctx context.Context, silent ops.Silent) ([]ops.Group, error) {
	return s.node.Meter().Groups(ctx, s.node.Broker(), silent)
}
