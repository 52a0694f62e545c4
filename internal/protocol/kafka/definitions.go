package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file keeps a cluster node from answering with stale definitions, and from executing
// requests that clients abandoned while the node was frozen or partitioned.

// begin runs the handler of a call once all earlier calls are answered. It may block while the
// node catches up with the cluster's metadata, so it runs on the connection's own writer.
func (c *call) begin() {
	b, key := c.server.opts.Broker, kmsg.Key(c.api.key)
	if b == nil || answeredLocally(key) {
		c.api.handle(c)
		return
	}
	err := b.AdmitRequest(c.hungUp)
	if err == nil && looksUpDefinitions(key) {
		err = b.AdmitChange(record.MetadataShard, c.hungUp)
	}
	// If the metadata group has no leader, the handler still runs: changes then fail
	// immediately with their own error codes, and clients need Metadata to find the other
	// nodes. If there is a leader, a change that has waited too long would succeed although its
	// client may have given up. The connection is closed instead, which makes a client that is
	// still waiting retry.
	if errors.Is(err, broker.ErrAbandoned) || errors.Is(err, broker.ErrUnavailable) && (b.Metadata.Controller() != 0 || c.hungUp()) {
		c.fail(err)
		return
	}
	c.unconfirmed = err != nil
	c.api.handle(c)
}

// answeredLocally reports whether a request is handled without waiting for up-to-date metadata.
// That holds for requests that only a leader accepts anyway, and for requests that help the
// client to find a leader.
func answeredLocally(key kmsg.Key) bool {
	switch key {
	case kmsg.Produce, kmsg.Fetch, kmsg.ShareFetch, kmsg.ShareAcknowledge, kmsg.ApiVersions, kmsg.FindCoordinator,
		kmsg.Heartbeat, kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.DescribeQuorum:
		return true
	default:
		return false
	}
}

// looksUpDefinitions reports whether the node always catches up with the cluster's metadata
// before it handles a request. This applies to infrequent requests that change definitions, or
// whose clients treat "unknown topic" or "unknown user" as final. Producers and consumers do
// not need it: they refresh Metadata after such an error.
func looksUpDefinitions(key kmsg.Key) bool {
	switch key {
	case kmsg.SASLAuthenticate, kmsg.DescribeUserSCRAMCredentials, kmsg.DescribeACLs, kmsg.DescribeConfigs,
		kmsg.DescribeTopicPartitions, kmsg.DeleteTopics, kmsg.DeleteRecords, kmsg.CreatePartitions,
		kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.CreateTopics, kmsg.CreateACLs, kmsg.DeleteACLs,
		kmsg.AlterUserSCRAMCredentials:
		return true
	default:
		return false
	}
}

// confirmTopics makes the node catch up with the cluster's metadata if a Metadata request names
// a topic that the node does not know.
func (c *call) confirmTopics(asked []kmsg.MetadataRequestTopic) {
	b := c.server.opts.Broker
	_, err := b.Lookup(func() bool {
		for i := range asked {
			t := &asked[i]
			if t.Topic != nil && b.Metadata.Topic(*t.Topic) == nil || t.Topic == nil && b.Metadata.TopicByID(t.TopicID) == nil {
				return false
			}
		}
		return true
	})
	c.unconfirmed = err != nil
}

// notFound returns the error code for a topic that this node does not know. That is the given
// code, or a retriable code if the node's metadata may be stale.
func (c *call) notFound(code int16) int16 {
	if c.unconfirmed {
		return errLeaderNotAvailable
	}
	return code
}

// Gone implements shard.Client.
func (s *session) Gone() bool { return s.gone != nil && s.gone() }
