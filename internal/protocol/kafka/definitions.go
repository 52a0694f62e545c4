package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file keeps a cluster node from answering with stale definitions, and from executing
// requests that clients abandoned while the node was frozen or partitioned.

// begin handles a call whose turn has come. It may wait for the metadata barrier, so it runs
// on the connection's own writer.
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
	// While there is no leader the handler still runs: changes fail at once with their own
	// codes, and clients need the addresses of the other nodes. With a leader, a change that
	// has waited too long would succeed. Closing the connection makes a client that still
	// waits ask again.
	if errors.Is(err, broker.ErrAbandoned) || errors.Is(err, broker.ErrUnavailable) && (b.Metadata.Controller() != 0 || c.hungUp()) {
		c.fail(err)
		return
	}
	c.unconfirmed = err != nil
	c.api.handle(c)
}

// answeredLocally reports whether a request never waits for definitions: only a leader
// accepts it, or it helps the client to find one.
func answeredLocally(key kmsg.Key) bool {
	switch key {
	case kmsg.Produce, kmsg.Fetch, kmsg.ShareFetch, kmsg.ShareAcknowledge, kmsg.ApiVersions, kmsg.FindCoordinator,
		kmsg.Heartbeat, kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.DescribeQuorum:
		return true
	default:
		return false
	}
}

// looksUpDefinitions reports whether a request always passes the metadata barrier first. These
// are rare requests that change definitions, or whose clients take "unknown topic" or "unknown
// user" as final. Producers and consumers instead refresh Metadata after such an error.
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

// confirmTopics passes the metadata barrier if a Metadata request names a topic that this
// node does not have.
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

// notFound returns the code for a topic that this node does not have: the given one, or a
// retriable one if the node cannot confirm that.
func (c *call) notFound(code int16) int16 {
	if c.unconfirmed {
		return errLeaderNotAvailable
	}
	return code
}
