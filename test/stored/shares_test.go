package stored

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareGroup makes a share group accept one record, reject one and release one, and then accept
// a record after the released one.
func (w *world) shareGroup(era string) {
	w.t.Helper()
	name := era + ".shared"
	w.createTopic(name, 1)
	outcomes := []kgo.AckStatus{kgo.AckAccept, kgo.AckReject, kgo.AckRelease, kgo.AckAccept}
	var records []*kgo.Record
	for _, value := range []string{"accepted", "rejected", "released", "accepted later"} {
		records = append(records, &kgo.Record{Topic: name, Value: []byte(value), Timestamp: then})
	}
	w.must(w.kafka.ProduceSync(w.ctx, records...).FirstErr())
	w.cli("group", "alter", name, "-c", "share.auto.offset.reset=earliest", "-c", "share.delivery.count.limit=9")
	c := w.client(kgo.ShareGroup(name), kgo.ConsumeTopics(name))
	defer c.Close()
	for seen := map[int64]bool{}; len(seen) < len(outcomes); {
		fetches := c.PollFetches(w.ctx)
		w.must(fetches.Err())
		for _, r := range fetches.Records() {
			r.Ack(outcomes[r.Offset])
			seen[r.Offset] = true
		}
	}
	w.must(c.FlushAcks(w.ctx))
}

// seekShareGroup creates a share group with the name of a topic, and sets its start offset in partition 0.
func (w *world) seekShareGroup(name string, offset int64) {
	w.t.Helper()
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = name
	req.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: name, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
	}}
	resp, err := req.RequestWith(w.ctx, w.kafka)
	w.must(err)
	w.must(kerr.ErrorForCode(resp.ErrorCode))
	w.must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}
