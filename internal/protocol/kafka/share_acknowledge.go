package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
)

// ShareAcknowledge, key 79, versions 1-2.
//
// Accepts, releases or rejects records that a share group member has acquired, or from version
// 2 renews their locks, and responds once that is committed. If the member does not hold the
// lock of one record, the whole partition fails with INVALID_RECORD_STATE. The final epoch ends
// the session and releases the remaining records.

func shareAcknowledge(c *call, req *kmsg.ShareAcknowledgeRequest) {
	s, code := c.beginShare(req.GroupID, req.MemberID, req.ShareSessionEpoch)
	if code == errNone {
		code = s.takeAcknowledge(req)
	}
	if code != errNone {
		c.reply(&kmsg.ShareAcknowledgeResponse{ErrorCode: code})
		return
	}
	s.answer = s.answerAcknowledge
	s.run()
}

// takeAcknowledge loads a request into the call and applies it to its share session.
func (s *shareCall) takeAcknowledge(req *kmsg.ShareAcknowledgeRequest) (code int16) {
	if s.epoch == initialEpoch { // only ShareFetch opens a session
		return errInvalidShareSessionEpoch
	}
	s.renews = req.IsRenewAck
	for _, t := range req.Topics {
		for _, rp := range t.Partitions {
			p := sharePart{topicPartition: topicPartition{t.TopicID, rp.Partition}}
			for _, b := range rp.AcknowledgementBatches {
				s.addAcks(&p, b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
			}
			s.named = append(s.named, p)
		}
	}
	session, code := s.server.shareSessions.advance(s.who, s.epoch, nil, nil)
	s.locks = session.locks
	return code
}

func (s *shareCall) answerAcknowledge(c *call, _ *wire.Output) bool {
	resp := &kmsg.ShareAcknowledgeResponse{AcquisitionLockTimeoutMillis: s.lockMillis()}
	astray := false
	for parts := range s.topics() {
		t := kmsg.ShareAcknowledgeResponseTopic{TopicID: parts[0].topic}
		for i := range parts {
			a := parts[i].outcome()
			p := kmsg.ShareAcknowledgeResponseTopicPartition{Partition: a.Partition, ErrorCode: a.AckCode, ErrorMessage: orNull(a.AckMessage)}
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = a.Leader.Node, a.Leader.Epoch
			t.Partitions, astray = append(t.Partitions, p), astray || a.Leader.Node >= 0
		}
		resp.Topics = append(resp.Topics, t)
	}
	if astray {
		for _, n := range c.endpoints() {
			resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint{
				NodeID: n.Node, Host: n.Host, Port: n.Port, Rack: orNull(n.Rack),
			})
		}
	}
	c.write = nil
	c.reply(resp)
	return false
}
