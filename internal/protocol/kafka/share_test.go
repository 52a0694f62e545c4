package kafka

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// The types of acknowledgements.
const accept, release, reject, renew = 1, 2, 3, 4

// shareRig is a rig with the topic t and the share group g, which begins at the earliest
// offset unless its settings say otherwise.
type shareRig struct {
	*rig
	id [16]byte
}

func newShareRig(t *testing.T, settings ...string) *shareRig {
	t.Parallel()
	r := &shareRig{rig: newRig(t)}
	r.id = r.topic("t", 1)
	r.configure("share.auto.offset.reset=earliest", "share.record.lock.duration.ms=600000", "share.session.timeout.ms=600000")
	r.configure(settings...)
	return r
}

func (r *shareRig) must(do func(done func(error))) {
	r.t.Helper()
	done := make(chan error, 1)
	do(func(err error) { done <- err })
	if err := <-done; err != nil {
		r.t.Fatal(err)
	}
}

func (r *shareRig) configure(settings ...string) {
	cmd := &dynamic.Alter{Resource: dynamic.Resource{Level: dynamic.Group, Name: "g"}}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		cmd.Changes = append(cmd.Changes, kafkaconfig.Change{Name: name, Value: value})
	}
	r.must(func(done func(error)) { r.broker.Metadata.AlterSettings(nil, cmd, false, done) })
}

// batches appends a batch for each word, with a record for each letter.
func (r *shareRig) batches(words ...string) {
	for _, w := range words {
		r.produce(9, "t", r.id, batchOf(r.t, record.Template(record.None), now(), strings.Split(w, "")...))
	}
}

func (r *shareRig) is(got, want any) {
	r.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.t.Fatalf("got %v, want %v", got, want)
	}
}

// progress returns the start offset and the lag.
func (r *shareRig) progress() string {
	p := r.ask(&kmsg.DescribeShareGroupOffsetsRequest{Version: 1, Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: "g", Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}},
	}}}).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics[0].Partitions[0]
	return fmt.Sprint(p.StartOffset, p.Lag)
}

// seek sets the start offset, and returns the error code of the request or else of the partition.
func (r *shareRig) seek(offset int64) int16 {
	resp := r.ask(&kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
	}}}).(*kmsg.AlterShareGroupOffsetsResponse)
	if resp.ErrorCode != errNone {
		return resp.ErrorCode
	}
	return resp.Topics[0].Partitions[0].ErrorCode
}

func (r *shareRig) beat(member string, epoch int32) *kmsg.ShareGroupHeartbeatResponse {
	req := &kmsg.ShareGroupHeartbeatRequest{
		Version:              1,
		GroupID:              "g",
		MemberID:             member,
		MemberEpoch:          epoch,
		SubscribedTopicNames: []string{"t"},
	}
	return r.ask(req).(*kmsg.ShareGroupHeartbeatResponse)
}

// sharer is a member with a connection of its own.
type sharer struct {
	*client
	req kmsg.ShareFetchRequest
}

func (r *shareRig) join(name string) *sharer {
	r.t.Helper()
	r.is(r.beat(name, 0).ErrorCode, errNone)
	return r.connect(name)
}

func (r *shareRig) connect(name string) *sharer {
	return &sharer{dial(r.t, r.address), kmsg.ShareFetchRequest{
		Version: 2, GroupID: new("g"), MemberID: &name, MaxBytes: 1 << 20,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: r.id, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}},
	}}
}

// with makes the next fetch acknowledge records.
func (s *sharer) with(first, last int64, types ...int8) *sharer {
	p := &s.req.Topics[0].Partitions[0]
	p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
		FirstOffset: first, LastOffset: last, AcknowledgeTypes: types,
	})
	return s
}

// patiently makes the next fetch wait.
func (s *sharer) patiently() *sharer {
	s.req.MaxWaitMillis = 600_000
	return s
}

// take fetches, and returns the acquired values with their delivery counts, and error codes.
func (s *sharer) take(most int32) string {
	s.req.MaxRecords = most
	resp := s.ask(&s.req).(*kmsg.ShareFetchResponse)
	s.req.MaxWaitMillis, s.req.Topics[0].Partitions[0].AcknowledgementBatches = 0, nil
	if resp.ErrorCode != errNone {
		return fmt.Sprint(resp.ErrorCode)
	}
	s.req.ShareSessionEpoch++
	var out []string
	for _, t := range resp.Topics {
		p := t.Partitions[0]
		if p.ErrorCode != errNone || p.AcknowledgeErrorCode != errNone {
			out = append(out, fmt.Sprintf("%d/%d", p.ErrorCode, p.AcknowledgeErrorCode))
		}
		for _, a := range p.AcquiredRecords {
			for o := a.FirstOffset; o <= a.LastOffset; o++ {
				out = append(out, fmt.Sprint(values(s.t, p.Records)[o], a.DeliveryCount))
			}
		}
	}
	return strings.Join(out, " ")
}

// ack sends a ShareAcknowledge and returns its code.
func (s *sharer) ack(first, last int64, types ...int8) int16 {
	resp := s.ask(&kmsg.ShareAcknowledgeRequest{
		Version: 2, GroupID: s.req.GroupID, MemberID: s.req.MemberID, ShareSessionEpoch: s.req.ShareSessionEpoch,
		IsRenewAck: len(types) > 0 && types[0] == renew,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: s.req.Topics[0].TopicID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
			AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{{
				FirstOffset:      first,
				LastOffset:       last,
				AcknowledgeTypes: types,
			}},
		}}}},
	}).(*kmsg.ShareAcknowledgeResponse)
	if resp.ErrorCode != errNone {
		return resp.ErrorCode
	}
	s.req.ShareSessionEpoch++
	return resp.Topics[0].Partitions[0].ErrorCode
}

// awaitRecord returns the record at an offset of a topic once it is there.
func (r *shareRig) awaitRecord(topic string, offset int64) (text string) {
	req := fetchRequest(11, topic, [16]byte{}, offset)
	req.MaxWaitMillis, req.MaxBytes = 600_000, 1
	r.is(record.Records(r.fetch(req).RecordBatches, func(rec record.Record) error {
		text = string(rec.Value)
		for name, value := range rec.Headers.All() {
			text += fmt.Sprintf(" %s=%s", strings.TrimPrefix(string(name), "__dlq.errors."), value)
		}
		return nil
	}), nil)
	return text
}

func TestShareLimits(t *testing.T) {
	r := newShareRig(t, "share.partition.max.record.locks=9")
	r.batches("ab", "cd", "efg", "hij", "k", "l")
	a, b := r.join("a"), r.join("b")
	b.req.ShareAcquireMode = recordLimitMode
	r.is(a.take(3), "a1 b1 c1 d1")
	r.is(b.take(1), "e1")
	a.req.MaxBytes = 1
	r.is(a.take(100), "f1 g1")
	r.is(b.take(100), "h1 i1")
	r.is(b.take(100), "")
	r.is(b.with(0, 1, accept).take(100), "0/121")
	r.is(b.with(7, 8, accept).take(100), "j1 k1")
	r.is(r.progress(), "0 10")
}

func TestShareAcknowledgements(t *testing.T) {
	r := newShareRig(t)
	r.batches("abcd", "e")
	a := r.join("a")
	r.is(a.take(4), "a1 b1 c1 d1")
	r.is(a.ack(0, 4, accept), errInvalidRecordState)
	r.is(a.ack(0, 1<<63-1, accept), errInvalidRecordState)
	for _, types := range [][]int8{{}, {accept, accept, accept}, {5}, {-1}, {accept, renew}} {
		r.is(a.ack(0, 1, types...), errInvalidRequest)
	}
	r.is(a.ack(1, 0, accept), errInvalidRequest)
	r.is(a.with(0, 1, accept).with(1, 2, accept).take(0), "0/42")
	r.is(a.ack(0, 3, renew), errNone)
	r.is(a.with(0, 3, accept, release, reject, release).take(9), "b2 d2 e1")
	r.is(r.progress(), "1 3")
	r.configure("share.renew.acknowledge.enable=false")
	r.is(a.ack(1, 1, renew), errInvalidRecordState)
}

func TestShareSessions(t *testing.T) {
	r := newShareRig(t)
	r.batches("ab")
	r.is(r.connect("stray").take(9), "3/0")
	r.is(r.connect("").take(9), errInvalidRequest)
	a, b, c := r.join("a"), r.join("b"), r.join("c")
	r.is(a.ack(0, 0, accept), errInvalidShareSessionEpoch)
	r.is(a.with(0, 0, accept).take(9), errInvalidRequest)
	r.is(a.take(9), "a1 b1")
	a.req.ShareSessionEpoch = 7
	r.is(a.take(9), errInvalidShareSessionEpoch)
	a.req.ShareSessionEpoch = finalEpoch
	r.is(a.ack(0, 0, accept), errNone)
	a.req.ShareSessionEpoch = 1
	r.is(a.take(9), errShareSessionNotFound)
	b.req.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: r.id, Partitions: []int32{0}}}
	r.is(b.take(9), "")
	b.req.ForgottenTopicsData = nil
	r.is(b.take(9), "b2")
	b.Close()
	r.is(c.patiently().take(9), "b3")
	r.restart()
	d := r.join("d")
	r.is(d.patiently().take(9), "b4")
	r.drop("t")
	r.is(d.take(9), "100/0")
}

// TestShareWaiters: one append reaches as many waiting members as it has records for.
func TestShareWaiters(t *testing.T) {
	r := newShareRig(t)
	const letters = "abcdefgh"
	got := make(chan string)
	for _, name := range letters {
		s := r.join(string(name))
		s.req.ShareAcquireMode = recordLimitMode
		go func() { got <- s.patiently().take(1) }()
	}
	r.batches(letters)
	seen := map[string]bool{}
	for range letters {
		seen[<-got] = true
	}
	for _, name := range letters {
		r.is(seen[string(name)+"1"], true)
	}
}

func TestShareLockExpires(t *testing.T) {
	r := newShareRig(t, "share.record.lock.duration.ms=100")
	r.batches("a")
	a, b := r.join("a"), r.join("b")
	r.is(a.take(1), "a1")
	r.is(b.patiently().take(1), "a2")
	r.is(a.ack(0, 0, accept), errInvalidRecordState)
}

func TestShareDeadLettersAndRedrive(t *testing.T) {
	r := newShareRig(t, "share.delivery.count.limit=3",
		"errors.deadletterqueue.topic.name=closed", "errors.deadletterqueue.copy.record.enable=true")
	r.topic("closed", 1)
	r.topic("dlq.t", 1, metadata.Config{Name: "errors.deadletterqueue.group.enable", Value: "true"})
	r.batches("abc")
	a := r.join("a")
	r.is(a.take(9), "a1 b1 c1")
	r.is(a.with(0, 2, reject, release, release).take(9), "b2 c2")
	r.is(a.with(1, 2, release).take(9), "b3") // a record on its last attempt is delivered alone
	r.is(a.with(1, 1, release).take(9), "c3")
	r.is(r.progress(), "0 3") // dead letters wait for a target topic
	r.configure("errors.deadletterqueue.topic.name=dlq.t")
	r.is(a.ack(2, 2, accept), errNone)
	r.is(r.awaitRecord("dlq.t", 0), "a topic=t partition=0 offset=0 group=g delivery.count=1 message=Offset rejected by client.")
	r.is(r.awaitRecord("dlq.t", 1), "b topic=t partition=0 offset=1 group=g delivery.count=3 message=Offset delivery count exceeded the threshold.")
	r.is(r.broker.Metadata.Topic("closed").Partitions[0].Replica().HighWatermark(), 0)
	for p := ""; p != "3 0"; {
		p = r.progress()
	}
	r.must(func(done func(error)) {
		r.broker.ShareGroups.RedriveShares(nil, "g", func(_ int64, err error) { done(err) })
	})
	r.is(a.take(9), "a1 b1")
}

func TestShareSeekKeepsDeadLetters(t *testing.T) {
	r := newShareRig(t, "errors.deadletterqueue.topic.name=dlq.t")
	r.batches("abc")
	r.is([]any{r.seek(1), r.seek(0)}, []any{errNone, errNone})
	a := r.join("a")
	r.is(a.take(9), "a1 b1 c1")
	r.is(a.ack(0, 0, reject), errNone)
	r.beat("a", -1)
	r.is([]any{r.seek(3), r.progress()}, []any{errPolicyViolation, "0 3"})
	r.topic("dlq.t", 1, metadata.Config{Name: "errors.deadletterqueue.group.enable", Value: "true"})
	for p := ""; p != "1 2"; {
		p = r.progress()
	}
	r.is([]any{r.seek(3), r.progress()}, []any{errNone, "3 0"})
	r.must(func(done func(error)) {
		r.broker.ShareGroups.RedriveShares(nil, "g", func(_ int64, err error) { done(err) })
	})
	r.is(r.join("b").take(9), "a1")
}

// A queue policy applies to a running share group.
func TestSharePolicies(t *testing.T) {
	r := newShareRig(t)
	r.topic("failed", 1)
	r.batches("ab")
	a := r.join("a")
	r.is(a.take(9), "a1 b1")
	policy := func(delay int64) {
		d := route.AppendText(route.AppendText(nil, "dead-letter-exchange", ""), "dead-letter-routing-key", "failed")
		d = route.AppendInteger(route.AppendInteger(d, "retry-attempts", 2), "retry-first-ms", delay)
		r.must(func(done func(error)) {
			r.broker.Metadata.PutPolicy(nil, &metadata.Policy{Name: "p", Pattern: "^t$", ApplyTo: "queues", Definition: d},
				func(_ bool, err error) { done(err) })
		})
	}
	policy(3_600_000)
	r.is(a.with(0, 0, release).take(9), "")
	policy(20)
	r.is(a.with(1, 1, release).patiently().take(9), "b2")
	r.is(a.ack(1, 1, release), errNone)
	if letter := r.awaitRecord("failed", 0); !strings.HasPrefix(letter, `b polylog.deaths=[{"queue":"t","reason":"delivery_limit"`) {
		t.Error(letter)
	}
}

func TestShareOffsets(t *testing.T) {
	r := newShareRig(t, "share.auto.offset.reset=latest")
	forget := func() int16 {
		req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}}
		return r.ask(req).(*kmsg.DeleteShareGroupOffsetsResponse).ErrorCode
	}
	drop := func() int16 {
		return r.ask(&kmsg.DeleteGroupsRequest{Groups: []string{"g"}}).(*kmsg.DeleteGroupsResponse).Groups[0].ErrorCode
	}
	r.produce(9, "t", r.id, batchOf(t, record.Template(record.None), now()-7_200_000, "old"))
	r.batches("a", "b", "c")
	r.is(forget(), errGroupIDNotFound)
	r.is(r.join("a").take(9), "")
	r.is([]any{r.seek(0), forget(), drop(), r.progress()}, []any{errNonEmptyGroup, errNonEmptyGroup, errNonEmptyGroup, "4 0"})
	r.beat("a", -1)
	r.is([]any{r.seek(2), r.progress(), forget(), r.progress()}, []any{errNone, "2 2", errNone, "-1 -1"})
	r.configure("share.auto.offset.reset=by_duration:PT1H")
	b := r.join("b")
	r.is(b.take(1), "a1")
	r.must(func(done func(error)) {
		r.broker.Metadata.Topic("t").Partitions[0].DeleteRecords(nil, 3, func(_ record.Offset, err error) { done(err) })
	})
	r.is([]any{r.progress(), b.with(1, 1, release).take(9)}, []any{"3 1", "c1"})
	r.beat("b", -1)
	r.is([]any{drop(), r.progress()}, []any{errNone, "-1 -1"})
}

func TestShareReadCommitted(t *testing.T) {
	r := newShareRig(t, "share.isolation.level=read_committed")
	a := r.join("a")
	for _, commit := range []bool{false, true} {
		id := fmt.Sprint(commit)
		p := r.ask(&kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 600_000}).(*kmsg.InitProducerIDResponse)
		h := record.Template(record.None)
		h.Attributes |= 1 << 4 // transactional
		h.ProducerID, h.ProducerEpoch, h.BaseSequence = p.ProducerID, p.ProducerEpoch, 0
		req := produceRequest(12, "t", r.id, batchOf(t, h, now(), id))
		req.TransactionID = &id
		r.is(r.ask(req).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode, errNone)
		r.is(a.take(9), "")
		r.ask(&kmsg.EndTxnRequest{Version: 5, TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Commit: commit})
	}
	r.is(a.patiently().take(9), "true1")
	r.batches("z")
	r.is(a.patiently().take(9), "z1")
}
