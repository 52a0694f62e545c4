package redis

import (
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// A transaction that reads a stream and empties it gets each of a Kafka producer's records once.
func TestDrainingBesideAKafkaProducer(t *testing.T) {
	const records = 300
	s, ctx := harness.Start(t), t.Context()
	c := client(t, s, 3)
	if err := c.XGroupCreateMkStream(ctx, "events", "g", "0").Err(); err != nil {
		t.Fatal(err)
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(s.Address("kafka")), kgo.DefaultProduceTopic("events"), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	produced := make(chan error, 1)
	go func() {
		var err error
		for n := 0; n < records && err == nil; n++ {
			err = producer.ProduceSync(ctx, kgo.StringRecord(strconv.Itoa(n))).FirstErr()
		}
		produced <- err
	}()
	next := 0
	for last := false; !last; {
		last = len(produced) > 0
		p := c.TxPipeline()
		entries, removed := p.XRange(ctx, "events", "-", "+"), p.XTrimMaxLen(ctx, "events", 0)
		if _, err := p.Exec(ctx); err != nil || removed.Val() != int64(len(entries.Val())) {
			t.Fatalf("read %d entries and removed %d: %v", len(entries.Val()), removed.Val(), err)
		}
		for _, entry := range entries.Val() {
			if entry.Values["value"] != strconv.Itoa(next) {
				t.Fatalf("entry %d is %v", next, entry.Values)
			}
			next++
		}
	}
	if err := <-produced; err != nil || next != records {
		t.Errorf("drained %d of %d records: %v", next, records, err)
	}
}
