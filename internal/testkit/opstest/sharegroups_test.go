package opstest

import (
	"encoding/binary"
	"io"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// dial opens a connection that lasts until the end of the test.
func (n *node) dial(address string) net.Conn {
	n.t.Helper()
	c, err := new(net.Dialer).DialContext(n.t.Context(), "tcp", address)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { c.Close() })
	return c
}

// askKafka sends a request in a flexible version, and returns the response.
func askKafka[R kmsg.Response](n *node, c net.Conn, version int16, req kmsg.Request) R {
	n.t.Helper()
	req.SetVersion(version)
	var size int32
	_, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	if err == nil {
		err = binary.Read(c, binary.BigEndian, &size)
	}
	frame, resp := make([]byte, size), req.ResponseKind()
	if err == nil {
		_, err = io.ReadFull(c, frame)
	}
	if err == nil {
		err = resp.ReadFrom(frame[5:]) // after the correlation id and the empty tagged fields
	}
	if err != nil {
		n.t.Fatal(err)
	}
	return resp.(R)
}

// rejectFirstRecord creates a share group without members that has rejected offset 0 of a topic.
func (n *node) rejectFirstRecord(group, topic string) {
	n.t.Helper()
	const member, reject = "AAAAAAAAAAAAAAAAAAAAAQ", 3
	cluster := askKafka[*kmsg.MetadataResponse](n, n.dial(n.Address("kafka", false)), 12, &kmsg.MetadataRequest{
		Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}},
	})
	var leader net.Conn
	var all []net.Conn
	for _, b := range cluster.Brokers { // all but the coordinator refuse the heartbeats
		c := n.dial(net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
		askKafka[kmsg.Response](n, c, 1, &kmsg.ShareGroupHeartbeatRequest{
			GroupID:              group,
			MemberID:             member,
			SubscribedTopicNames: []string{topic},
		})
		all = append(all, c)
		if b.NodeID == cluster.Topics[0].Partitions[0].Leader {
			leader = c
		}
	}
	id := cluster.Topics[0].TopicID
	fetch := &kmsg.ShareFetchRequest{
		GroupID: &group, MemberID: new(member), MaxWaitMillis: 100, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 1, BatchSize: 1,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: id, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
	}
	n.eventually("the record is acquired", func() bool {
		got := askKafka[*kmsg.ShareFetchResponse](n, leader, 1, fetch)
		fetch.ShareSessionEpoch++
		if got.ErrorCode != 0 {
			n.t.Fatalf("fetching the record: %+v", got)
		}
		return len(got.Topics) > 0 && len(got.Topics[0].Partitions) > 0 && len(got.Topics[0].Partitions[0].AcquiredRecords) > 0
	})
	batches := []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{AcknowledgeTypes: []int8{reject}}}
	acked := askKafka[*kmsg.ShareAcknowledgeResponse](n, leader, 1, &kmsg.ShareAcknowledgeRequest{
		GroupID: &group, MemberID: new(member), ShareSessionEpoch: -1,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{
			TopicID:    id,
			Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: batches}},
		}},
	})
	for _, c := range all {
		askKafka[kmsg.Response](n, c, 1, &kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: member, MemberEpoch: -1})
	}
	if acked.ErrorCode != 0 || acked.Topics[0].Partitions[0].ErrorCode != 0 {
		n.t.Fatalf("rejecting the record: %+v", acked)
	}
}
