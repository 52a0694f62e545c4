package kafka

import (
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// ShareFetch, key 78, versions 1-2.
//
// Acknowledges records and acquires others for a member of a share group (KIP-932), both in
// one commit. It answers once there is a record, an error, or max_wait has passed. Whole
// batches are acquired, in record-limit mode (KIP-1206) no more than max_records. A request
// that renews locks (KIP-1222) or ends its session acquires nothing.
// Known gaps: min_bytes above 1 and batch_size are not looked at.

// recordLimitMode is the ShareAcquireMode in which max_records is exact.
const recordLimitMode = 1

func shareFetch(c *call, req *kmsg.ShareFetchRequest) {
	s, code := c.beginShare(req.GroupID, req.MemberID, req.ShareSessionEpoch)
	if code == errNone {
		code = s.takeFetch(req)
	}
	if code != errNone {
		c.reply(&kmsg.ShareFetchResponse{ErrorCode: code})
		return
	}
	s.answer = s.answerFetch
	s.run()
}

// takeFetch loads a request into the call and applies it to its share session.
func (s *shareCall) takeFetch(req *kmsg.ShareFetchRequest) (code int16) {
	s.renews = req.IsRenewAck
	var add, forget []topicPartition
	acknowledges := false
	for _, t := range req.Topics {
		for _, rp := range t.Partitions {
			p := sharePart{topicPartition: topicPartition{t.TopicID, rp.Partition}}
			for _, b := range rp.AcknowledgementBatches {
				s.addAcks(&p, b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
			}
			s.named, add, acknowledges = append(s.named, p), append(add, p.topicPartition), acknowledges || p.acknowledges()
		}
	}
	for _, t := range req.ForgottenTopicsData {
		for _, number := range t.Partitions {
			forget = append(forget, topicPartition{t.TopicID, number})
		}
	}
	if s.epoch == initialEpoch {
		if acknowledges {
			return errInvalidRequest
		}
		if code := s.server.shareSessions.open(s.session, s.who); code != errNone {
			return code
		}
	}
	session, code := s.server.shareSessions.advance(s.who, s.epoch, add, forget)
	s.locks = session.locks
	if s.renews || req.MaxRecords <= 0 {
		return code
	}
	s.named = slices.Grow(s.named, len(session.parts))
	for _, p := range session.parts {
		s.named = append(s.named, sharePart{topicPartition: p, fetch: true})
	}
	s.req.MaxRecords, s.req.Exact = int(req.MaxRecords), req.ShareAcquireMode == recordLimitMode
	s.maxBytes = min(max(int(req.MaxBytes), 0), maxFetchBytes)
	s.deadline = s.server.opts.Clock.Mono() + time.Duration(req.MaxWaitMillis)*time.Millisecond
	return code
}

// answerFetch writes the response. Only a session's first response includes partitions with
// nothing to report.
func (s *shareCall) answerFetch(c *call, out *wire.Output) bool {
	_ = s.guard.Check() // the refused partitions are marked; their records return when their locks end
	s.named = slices.DeleteFunc(s.named, func(p sharePart) bool {
		return s.epoch != initialEpoch && !p.acknowledges() && p.refused == errNone && p.part.Err == nil && len(p.part.Acquired) == 0
	})
	topics := 0
	for range s.topics() {
		topics++
	}
	var enc wire.ShareFetchResponse
	var nodes []wire.Endpoint
	m := c.beginResponse(out)
	enc.Begin(out, c.spend(access.FetchRate, float64(s.size())), s.lockMillis(), topics)
	for parts := range s.topics() {
		enc.Topic(out, parts[0].topic, len(parts))
		for i := range parts {
			a := parts[i].fetched()
			if a.Leader.Node >= 0 && nodes == nil {
				nodes = c.endpoints()
			}
			enc.Partition(out, &a)
		}
		enc.EndTopic(out)
	}
	enc.End(out, nodes)
	out.End(m)
	return true
}

// fetched is like sharePart.outcome, but includes the records and counts them as sent.
func (p *sharePart) fetched() wire.SharedPartition {
	a := p.outcome()
	if p.part == nil || len(p.part.Acquired) == 0 || p.refused != errNone { // the locks of a refused part expire
		return a
	}
	a.Records, a.Size = p.part.Records.Buffers, p.part.Records.Size
	p.part.Partition.NoteFetched(p.part.Records, p.part.Acquired[0].First)
	for _, r := range p.part.Acquired {
		a.Acquired = append(a.Acquired, wire.AcquiredRecords{
			First: int64(r.First), Last: int64(r.Last), DeliveryCount: int16(min(r.Delivery, math.MaxInt16)),
		})
	}
	return a
}
