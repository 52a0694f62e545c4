package kafka

import (
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// Kafka stores committed offsets and transactions in internal topics. Polylog keeps them in
// shard state instead (state/group, state/txn), but dashboards, pattern subscribers and
// readiness scripts expect __consumer_offsets to exist. As in Kafka, that topic is created on
// the first FindCoordinator for a group. It has one partition, which is always empty, so tools
// that read it do not fail. Producing to it fails with INVALID_TOPIC_EXCEPTION.
const (
	offsetsTopic     = "__consumer_offsets"
	transactionTopic = "__transaction_state"
)

// isInternal reports whether a topic is reported to clients as internal.
func isInternal(name string) bool { return name == offsetsTopic || name == transactionTopic }

// implicitTopic returns the definition of an auto-created topic.
func implicitTopic(name string) metadata.NewTopic {
	t := metadata.NewTopic{Name: name, Partitions: -1, Replication: -1}
	if isInternal(name) {
		t.Partitions, t.Config = 1, []metadata.Config{{Name: "cleanup.policy", Value: "compact"}}
	}
	return t
}

// makeOffsetsTopic starts creating the topic if needed. Errors are ignored: the next
// FindCoordinator retries.
func (s *Server) makeOffsetsTopic() {
	b := s.opts.Broker
	if b.Metadata.Topic(offsetsTopic) != nil || !s.makingOffsets.CompareAndSwap(false, true) {
		return
	}
	b.Metadata.CreateTopics(shard.NoClient, []metadata.NewTopic{implicitTopic(offsetsTopic)}, false, func([]metadata.TopicResult) {
		s.makingOffsets.Store(false)
	})
}
