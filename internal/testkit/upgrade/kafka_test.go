package upgrade

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/record"
)

// kafka is a Kafka connection with one request in flight at a time.
type kafka struct {
	t  *testing.T
	nc net.Conn
}

func dial(t *testing.T, address string) *kafka {
	t.Helper()
	nc, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	return &kafka{t, nc}
}

// ask sends a request of a version and returns the answer to it.
func ask[R kmsg.Response](k *kafka, version int16, req kmsg.Request) R {
	k.t.Helper()
	req.SetVersion(version)
	_, err := k.nc.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 0))
	size := make([]byte, 4)
	if err == nil {
		_, err = io.ReadFull(k.nc, size)
	}
	var body []byte
	if err == nil {
		body = make([]byte, binary.BigEndian.Uint32(size))
		_, err = io.ReadFull(k.nc, body)
	}
	resp := req.ResponseKind()
	header := 4
	if resp.IsFlexible() {
		header = 5 // correlation id and empty tagged fields
	}
	if err == nil {
		err = resp.ReadFrom(body[min(header, len(body)):])
	}
	if err != nil {
		k.t.Fatalf("%s: %v", kmsg.NameForKey(req.Key()), err)
	}
	return resp.(R)
}

// topicContents holds a topic's settings and partitions.
type topicContents struct {
	Settings   map[string]string   `json:"settings"`
	Partitions []partitionContents `json:"partitions"`
}

type partitionContents struct {
	Start   int64           `json:"start"`
	End     int64           `json:"end"`
	Stable  int64           `json:"stable"`
	Aborted []aborted       `json:"aborted"`
	Writers []writer        `json:"writers"`
	Records []recordContent `json:"records"`
}

// aborted is an aborted transaction, whose records a read_committed consumer skips.
type aborted struct {
	By    string `json:"by"`
	First int64  `json:"first"`
}

// writer is the broker's state for an idempotent producer.
type writer struct {
	By    string `json:"by,omitempty"` // its transactional id
	Epoch int32  `json:"epoch"`
	Last  int32  `json:"last-sequence"`
	Since int64  `json:"open-since"`
}

type recordContent struct {
	Offset  int64       `json:"offset"`
	Codec   string      `json:"codec"`
	Time    any         `json:"time"`
	Key     *string     `json:"key"`
	Value   *string     `json:"value"`
	Headers [][2]string `json:"headers,omitempty"`
	Marker  bool        `json:"marker,omitempty"`
}

// topics returns the Kafka topics by name. It includes records only for the topics that the
// given predicate selects. The map argument translates producer ids to transactional ids.
func (n *node) topics(of func(name string) bool, by map[int64]string) map[string]topicContents {
	n.t.Helper()
	all := map[string]topicContents{}
	for _, t := range ask[*kmsg.MetadataResponse](n.kafka, 9, kmsg.NewPtrMetadataRequest()).Topics {
		if t.IsInternal || !of(*t.Topic) {
			continue
		}
		c := topicContents{Settings: n.settings(*t.Topic)}
		slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return int(a.Partition - b.Partition) })
		for _, p := range t.Partitions {
			c.Partitions = append(c.Partitions, n.partition(*t.Topic, p.Partition, by))
		}
		all[*t.Topic] = c
	}
	return all
}

// settings returns the settings that were set explicitly for a topic.
func (n *node) settings(topic string) map[string]string {
	n.t.Helper()
	req := kmsg.NewPtrDescribeConfigsRequest()
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, topic
	req.Resources = append(req.Resources, r)
	set := map[string]string{}
	for _, c := range ask[*kmsg.DescribeConfigsResponse](n.kafka, 4, req).Resources[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			set[c.Name] = *c.Value
		}
	}
	return set
}

// partition reads a partition's whole contents.
func (n *node) partition(topic string, partition int32, by map[int64]string) partitionContents {
	n.t.Helper()
	c := partitionContents{Aborted: []aborted{}, Writers: []writer{}, Records: []recordContent{}}
	c.Start = n.offset(topic, partition, -2)
	for next := c.Start; next == c.Start || next < c.End; {
		req := kmsg.NewPtrFetchRequest()
		req.MaxBytes, req.IsolationLevel, req.SessionEpoch = 64<<20, 1, -1
		if next < c.Stable { // tiered records must be loaded first
			req.MinBytes, req.MaxWaitMillis = 1, 30_000
		}
		t, p := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, next, 64<<20
		t.Topic, t.Partitions = topic, append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
		got := ask[*kmsg.FetchResponse](n.kafka, 12, req).Topics[0].Partitions[0]
		if got.ErrorCode != 0 {
			n.t.Fatalf("reading %s/%d at %d: error %d", topic, partition, next, got.ErrorCode)
		}
		c.End, c.Stable = got.HighWatermark, got.LastStableOffset
		for _, a := range got.AbortedTransactions {
			c.Aborted = append(c.Aborted, aborted{by[a.ProducerID], a.FirstOffset})
		}
		if len(got.RecordBatches) > 0 {
			next = n.records(&c, next, got.RecordBatches)
		} else if next >= c.Stable || req.MinBytes > 0 {
			break
		}
	}
	req := kmsg.NewPtrDescribeProducersRequest()
	t := kmsg.NewDescribeProducersRequestTopic()
	t.Topic, t.Partitions = topic, []int32{partition}
	req.Topics = append(req.Topics, t)
	for _, p := range ask[*kmsg.DescribeProducersResponse](n.kafka, 0, req).Topics[0].Partitions[0].ActiveProducers {
		c.Writers = append(c.Writers, writer{by[p.ProducerID], p.ProducerEpoch, p.LastSequence, p.CurrentTxnStartOffset})
	}
	slices.SortFunc(c.Writers, func(a, b writer) int { return strings.Compare(a.By, b.By) })
	return c
}

// offset returns the offset for a timestamp; -2 asks for the earliest offset.
func (n *node) offset(topic string, partition int32, at int64) int64 {
	n.t.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	t, p := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = partition, at
	t.Topic, t.Partitions = topic, append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return ask[*kmsg.ListOffsetsResponse](n.kafka, 7, req).Topics[0].Partitions[0].Offset
}

// records adds the batches' records from an offset on, and returns the next offset.
func (n *node) records(c *partitionContents, from int64, batches []byte) (next int64) {
	n.t.Helper()
	err := record.Walk(batches, func(batch []byte, h record.Header) error {
		next = int64(h.BaseOffset) + int64(h.LastOffsetDelta) + 1
		return record.Records(batch, func(r record.Record) error {
			if int64(r.Offset) < from {
				return nil
			}
			x := recordContent{
				Offset: int64(r.Offset),
				Codec:  h.Codec().String(),
				Time:   n.moment(time.UnixMilli(r.Timestamp)),
				Key:    brief(r.Key),
				Value:  brief(r.Value),
			}
			if h.Control() {
				x.Marker, x.Time = true, nil
			}
			for name, value := range r.Headers.All() {
				x.Headers = append(x.Headers, [2]string{string(name), string(value)})
			}
			c.Records = append(c.Records, x)
			return nil
		})
	})
	if err != nil && !errors.Is(err, record.ErrTruncated) {
		n.t.Fatal(err)
	}
	return next
}

// brief returns bytes as text, truncated if they are long.
func brief(b []byte) *string {
	if b == nil {
		return nil
	}
	s := strings.ToValidUTF8(string(b[:min(len(b), 60)]), "\\?")
	return &s
}

// groupContents describes a consumer group.
type groupContents struct {
	State   string                `json:"state"`
	Kind    string                `json:"protocol-type"`
	Members []memberContents      `json:"members"`
	Offsets map[string][]position `json:"offsets"`
}

type memberContents struct {
	Instance string             `json:"instance"`
	Client   string             `json:"client"`
	Assigned map[string][]int32 `json:"assigned"`
}

type position struct {
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Epoch     int32  `json:"epoch"`
	Note      string `json:"note"`
	// Open is set if an open transaction may still change the offset.
	Open bool `json:"open"`
}

func (n *node) groups() map[string]groupContents {
	n.t.Helper()
	all := map[string]groupContents{}
	for _, g := range ask[*kmsg.ListGroupsResponse](n.kafka, 4, kmsg.NewPtrListGroupsRequest()).Groups {
		if g.ProtocolType == "share" || readElsewhere(g.Group) {
			continue
		}
		req := kmsg.NewPtrDescribeGroupsRequest()
		req.Groups = []string{g.Group}
		d := ask[*kmsg.DescribeGroupsResponse](n.kafka, 5, req).Groups[0]
		c := groupContents{State: d.State, Kind: d.ProtocolType, Members: []memberContents{}, Offsets: n.committed(g.Group)}
		for _, m := range d.Members {
			var a kmsg.ConsumerMemberAssignment
			if err := a.ReadFrom(m.MemberAssignment); err != nil {
				n.t.Fatal(err)
			}
			is := memberContents{Client: m.ClientID, Assigned: map[string][]int32{}}
			if m.InstanceID != nil {
				is.Instance = *m.InstanceID
			}
			for _, t := range a.Topics {
				is.Assigned[t.Topic] = t.Partitions
			}
			c.Members = append(c.Members, is)
		}
		all[g.Group] = c
	}
	return all
}

// committed returns the offsets that a group has committed, by topic.
func (n *node) committed(group string) map[string][]position {
	n.t.Helper()
	offsets := map[string][]position{}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.Topics = group, nil
	for _, t := range ask[*kmsg.OffsetFetchResponse](n.kafka, 7, req).Topics {
		for _, p := range t.Partitions {
			x := position{Partition: p.Partition, Offset: p.Offset, Epoch: p.LeaderEpoch, Open: n.unstable(group, t.Topic, p.Partition)}
			if p.Metadata != nil {
				x.Note = *p.Metadata
			}
			offsets[t.Topic] = append(offsets[t.Topic], x)
		}
		slices.SortFunc(offsets[t.Topic], func(a, b position) int { return int(a.Partition - b.Partition) })
	}
	return offsets
}

func (n *node) unstable(group, topic string, partition int32) bool {
	n.t.Helper()
	req := kmsg.NewPtrOffsetFetchRequest()
	t := kmsg.NewOffsetFetchRequestTopic()
	t.Topic, t.Partitions = topic, []int32{partition}
	req.Group, req.Topics, req.RequireStable = group, append(req.Topics, t), true
	return ask[*kmsg.OffsetFetchResponse](n.kafka, 7, req).Topics[0].Partitions[0].ErrorCode != 0
}

type txnContents struct {
	State   string   `json:"state"`
	Epoch   int16    `json:"epoch"`
	Timeout int32    `json:"timeout-ms"`
	Topics  []string `json:"topics"`
}

// transactions returns the state of each transactional id, and a map from producer id to
// transactional id.
func (n *node) transactions() (all map[string]txnContents, by map[int64]string) {
	n.t.Helper()
	all, by = map[string]txnContents{}, map[int64]string{}
	for _, x := range ask[*kmsg.ListTransactionsResponse](n.kafka, 0, kmsg.NewPtrListTransactionsRequest()).TransactionStates {
		req := kmsg.NewPtrDescribeTransactionsRequest()
		req.TransactionalIDs = []string{x.TransactionalID}
		d := ask[*kmsg.DescribeTransactionsResponse](n.kafka, 0, req).TransactionStates[0]
		c := txnContents{State: d.State, Epoch: d.ProducerEpoch, Timeout: d.TimeoutMillis, Topics: []string{}}
		for _, t := range d.Topics {
			c.Topics = append(c.Topics, t.Topic)
		}
		all[x.TransactionalID], by[d.ProducerID] = c, x.TransactionalID
	}
	return all, by
}
