package stored

import (
	"github.com/twmb/franz-go/pkg/kgo"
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
