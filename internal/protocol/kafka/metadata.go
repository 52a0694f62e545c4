package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Metadata, key 3, versions 0-13.
//
// Returns the cluster's nodes, and the partitions and leaders of the topics requested by name,
// by id (version 10), or of all. A missing topic is created if the server and the request allow
// it. The response waits until it exists, whereas Kafka answers UNKNOWN_TOPIC_OR_PARTITION and
// the client retries. A topic deleted within the last half second is reported as unknown
// instead, as in Kafka's first response. A node advertises the address that the client
// connected to, unless one is configured.
//
// A node that is down is not listed, like a fenced Kafka broker. Clients rely on that: only
// then does franz-go look for another coordinator of a share or KIP-848 group, and admin
// clients send some requests to every listed broker.
//
// For authorized operations (version 8 and later), see authorizedOperations.

func serveMetadata(c *call, req *kmsg.MetadataRequest) {
	m := &metadataCall{call: c, req: req, resp: kmsg.NewPtrMetadataResponse()}
	c.confirmTopics(req.Topics)
	if wire.WantsKafkaNames(&req.UnknownTags) {
		m.translateNames()
	}
	m.cluster()
	if missing := m.topics(); len(missing) > 0 {
		c.server.opts.Broker.Metadata.CreateTopics(c.session, missing, false, m.created)
		return
	}
	c.reply(m.resp)
}

// metadataCall is one Metadata request while it is answered.
type metadataCall struct {
	*call
	req  *kmsg.MetadataRequest
	resp *kmsg.MetadataResponse
	// creating are the indexes in resp.Topics of the topics being created.
	creating []int
}

// translateNames replaces each requested name that belongs to a stream with the name under
// which Kafka clients see that stream, if the caller may describe the stream.
func (m *metadataCall) translateNames() {
	for i, asked := range m.req.Topics {
		if asked.Topic == nil {
			continue
		}
		t := m.server.opts.Broker.Metadata.TopicOf(metadata.DefaultTenant, *asked.Topic)
		if t != nil && t.Spelled != nil && m.server.opts.Broker.Metadata.Topic(t.Spelled.Name) == t.Spelled &&
			m.may(access.Describe, access.Topic, t.Spelled.Name) {
			m.req.Topics[i].Topic = new(t.Spelled.Name)
		}
	}
}

// cluster fills in the nodes.
func (m *metadataCall) cluster() {
	b := m.server.opts.Broker
	for _, e := range m.endpoints() {
		n := kmsg.NewMetadataResponseBroker()
		n.NodeID, n.Host, n.Port, n.Rack = e.Node, e.Host, e.Port, orNull(e.Rack)
		m.resp.Brokers = append(m.resp.Brokers, n)
	}
	id := clusterID(b.ClusterID())
	m.resp.ClusterID = &id
	m.resp.ControllerID = m.controller()
	if m.req.IncludeClusterAuthorizedOperations {
		m.resp.AuthorizedOperations = m.authorizedOperations(access.Cluster, "")
	}
}

// topics fills in the requested topics and returns those to create.
func (m *metadataCall) topics() (missing []metadata.NewTopic) {
	b := m.server.opts.Broker
	// A null list of topics means all topics. Version 0 has no null, so there an empty list
	// means all topics.
	if m.req.Topics == nil || m.req.Version == 0 && len(m.req.Topics) == 0 {
		for t := range b.Metadata.Topics() {
			if m.may(access.Describe, access.Topic, t.Name) {
				m.add(m.describe(t))
			}
		}
		return nil
	}
	for i := range m.req.Topics {
		asked := &m.req.Topics[i]
		if namedByID(m.req, asked) {
			m.add(m.byID(asked))
			continue
		}
		t, create := m.byName(*asked.Topic)
		if create {
			m.creating = append(m.creating, len(m.resp.Topics))
			missing = append(missing, implicitTopic(*asked.Topic))
		}
		m.add(t)
	}
	return missing
}

// namedByID reports whether a topic is asked for by its id. The Java client sends an empty
// name with it, others a null one. From version 12 on, Kafka prefers the id to any name.
func namedByID(req *kmsg.MetadataRequest, asked *kmsg.MetadataRequestTopic) bool {
	return asked.Topic == nil || asked.TopicID != [16]byte{} && (*asked.Topic == "" || req.Version >= 12)
}

func (m *metadataCall) add(t kmsg.MetadataResponseTopic) {
	m.resp.Topics = append(m.resp.Topics, t)
}

// byName returns the response for a topic name. The second result is true if the topic is
// missing and must be created.
func (m *metadataCall) byName(name string) (answer kmsg.MetadataResponseTopic, create bool) {
	answer = kmsg.NewMetadataResponseTopic()
	answer.Topic = &name
	if !m.allows(access.Describe, access.Topic, name) {
		answer.ErrorCode = errTopicAuthorizationFailed
		return answer, false
	}
	if t := m.server.opts.Broker.Metadata.Topic(name); t != nil {
		return m.describe(t), false
	}
	answer.ErrorCode = m.notFound(errUnknownTopicOrPartition)
	// Before version 4 a request cannot opt out of auto-creation.
	wanted := m.req.Version < 4 || m.req.AllowAutoTopicCreation
	b := m.server.opts.Broker
	if !wanted || !b.AutoCreateTopics() || b.Metadata.JustDeleted(name) {
		return answer, false
	}
	if !m.mayCreate(name) {
		answer.ErrorCode = errTopicAuthorizationFailed
		return answer, false
	}
	return answer, true
}

// byID returns the response for a topic id. An unknown id and the id of a topic that the caller
// may not describe get the same error.
//
// Kafka returns a null topic name with that error. The Java consumer 4.1 then throws in its
// network thread and never refreshes its metadata again. So if the client sent an empty name,
// as the Java client does, the response has an empty name too.
func (m *metadataCall) byID(asked *kmsg.MetadataRequestTopic) kmsg.MetadataResponseTopic {
	id := asked.TopicID
	t := m.server.opts.Broker.Metadata.TopicByID(id)
	if t == nil || !m.allows(access.Describe, access.Topic, t.Name) {
		answer := kmsg.NewMetadataResponseTopic()
		answer.TopicID, answer.ErrorCode = id, m.notFound(errUnknownTopicID)
		if asked.Topic != nil && *asked.Topic == "" {
			answer.Topic = asked.Topic
		}
		return answer
	}
	return m.describe(t)
}

// created completes the response with the results of creating the missing topics.
func (m *metadataCall) created(results []metadata.TopicResult) {
	for i := range results {
		at := &m.resp.Topics[m.creating[i]]
		switch err := results[i].Err; {
		case err == nil && results[i].Topic != nil:
			*at = m.describe(results[i].Topic)
		case errors.Is(err, broker.ErrTopicExists): // created concurrently
			if t := m.server.opts.Broker.Metadata.Topic(*at.Topic); t != nil {
				*at = m.describe(t)
			} else {
				at.ErrorCode = errLeaderNotAvailable
			}
		case errors.Is(err, broker.ErrBusy), errors.Is(err, broker.ErrNotLeader), errors.Is(err, broker.ErrUnknownFate):
			at.ErrorCode = errLeaderNotAvailable
		default:
			at.ErrorCode = codeOf(err)
		}
	}
	m.reply(m.resp)
}

// describe answers for a topic that exists.
func (m *metadataCall) describe(t *shard.Topic) kmsg.MetadataResponseTopic {
	answer := kmsg.NewMetadataResponseTopic()
	answer.Topic, answer.TopicID, answer.IsInternal = &t.Name, t.UUID, isInternal(t.Name)
	answer.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, len(t.Partitions))
	for _, p := range t.Partitions {
		answer.Partitions = append(answer.Partitions, m.describePartition(p))
	}
	if t.Mirror.Phase.Closed() && wire.HasMirrorMark(&m.req.UnknownTags) {
		wire.MarkMirror(&answer.UnknownTags)
	}
	if m.req.IncludeTopicAuthorizedOperations {
		answer.AuthorizedOperations = m.authorizedOperations(access.Topic, t.Name)
	}
	return answer
}

func (m *metadataCall) describePartition(p *shard.Partition) kmsg.MetadataResponseTopicPartition {
	answer := kmsg.NewMetadataResponseTopicPartition()
	answer.Partition = p.Number()
	at := m.reachablePlacement(p)
	answer.Leader, answer.LeaderEpoch = at.leader, at.epoch
	answer.Replicas, answer.ISR, answer.OfflineReplicas = at.replicas, at.inSync, at.offline
	if at.leader < 0 {
		answer.ErrorCode = errLeaderNotAvailable
	}
	return answer
}

// nodeID returns a node's id as clients see it, -1 for none.
func nodeID(n record.NodeID) int32 {
	if n == 0 {
		return -1
	}
	return int32(n)
}
