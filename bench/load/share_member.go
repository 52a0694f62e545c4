package load

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareFetchBytes is fetch.max.bytes. Kafka's cost per fetch grows with this limit, even if it
// returns only a few records, so Java's default of 50 MiB would flatter Polylog.
const shareFetchBytes = 1 << 20

// shareMember is one consumer of a share group. It sends no heartbeats once the group has
// formed, because a load is shorter than the session timeout.
type shareMember struct {
	*conn
	beat kmsg.ShareGroupHeartbeatRequest
	next kmsg.ShareFetchRequest
}

// newID returns a random ID in the format that Kafka requires for member IDs.
func newID() string { return base64.RawURLEncoding.EncodeToString([]byte(rand.Text()[:16])) }

// join forms a new group, and returns its members when all have their partitions. Their
// connections end with ctx.
func (s Share) join(ctx context.Context) (members []*shareMember, err error) {
	group := "share-" + newID()
	for range s.Consumers {
		m := &shareMember{beat: kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: newID(), SubscribedTopicNames: []string{s.Topic}}}
		m.next = kmsg.ShareFetchRequest{
			GroupID: &group, MemberID: &m.beat.MemberID, MaxWaitMillis: 500, MinBytes: 1, MaxBytes: shareFetchBytes,
			MaxRecords: int32(s.MaxRecords), BatchSize: int32(s.MaxRecords),
		}
		if s.Exact {
			m.next.ShareAcquireMode = 1
		}
		if m.conn, err = dial(s.Addr); err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = m.Close() })
		members = append(members, m)
	}
	if err := members[0].configure(); err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		formed := true
		for _, m := range members {
			if err := m.heartbeat(); err != nil && !kerr.IsRetriable(err) {
				return nil, fmt.Errorf("join a share group: %w", err)
			}
			formed = formed && len(m.next.Topics) > 0 && m.beat.MemberEpoch == members[0].beat.MemberEpoch
		}
		if formed {
			return members, nil
		}
	}
	return nil, errors.New("the share group has not formed in a minute")
}

// configure sets the group to start at the earliest offsets, and makes Kafka start its
// coordinator.
func (m *shareMember) configure() error {
	var resp kmsg.IncrementalAlterConfigsResponse
	err := m.ask(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: m.beat.GroupID,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}, 1, &resp)
	if err != nil {
		return err
	}
	return errors.Join(kerr.ErrorForCode(resp.Resources[0].ErrorCode),
		m.ask(&kmsg.FindCoordinatorRequest{CoordinatorKey: m.beat.GroupID}, 3, &kmsg.FindCoordinatorResponse{}))
}

func (m *shareMember) heartbeat() error {
	var resp kmsg.ShareGroupHeartbeatResponse
	if err := m.ask(&m.beat, 1, &resp); err != nil || resp.ErrorCode != 0 {
		return errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
	}
	m.beat.MemberEpoch = resp.MemberEpoch
	if resp.Assignment == nil {
		return nil
	}
	m.next.Topics = nil
	for _, t := range resp.Assignment.TopicPartitions {
		wanted := kmsg.ShareFetchRequestTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			wanted.Partitions = append(wanted.Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
		}
		m.next.Topics = append(m.next.Topics, wanted)
	}
	return nil
}

// fetch accepts the records of the previous call and acquires new ones. It returns the number
// of new records, and their batches by partition. The batches are valid until the next call.
func (m *shareMember) fetch() (records int64, batches [][]byte, err error) {
	var resp kmsg.ShareFetchResponse
	if err := m.ask(&m.next, 2, &resp); err != nil || resp.ErrorCode != 0 {
		return 0, nil, errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
	}
	m.next.ShareSessionEpoch++
	m.next.Topics = nil
	for _, t := range resp.Topics {
		acks := kmsg.ShareFetchRequestTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 || p.AcknowledgeErrorCode != 0 {
				return 0, nil, fmt.Errorf("share fetch: error code %d, acknowledgement error code %d", p.ErrorCode, p.AcknowledgeErrorCode)
			}
			part := kmsg.ShareFetchRequestTopicPartition{Partition: p.Partition}
			for _, a := range p.AcquiredRecords {
				records += a.LastOffset - a.FirstOffset + 1
				part.AcknowledgementBatches = append(part.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
					FirstOffset: a.FirstOffset, LastOffset: a.LastOffset, AcknowledgeTypes: []int8{1},
				})
			}
			if len(p.AcquiredRecords) > 0 {
				acks.Partitions, batches = append(acks.Partitions, part), append(batches, p.Records)
			}
		}
		m.next.Topics = append(m.next.Topics, acks)
	}
	return records, batches, nil
}
