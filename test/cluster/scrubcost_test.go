package cluster

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// BenchmarkScrubCost compares a producer's throughput with the scrubber off, and with the
// scrubber at its default rate and never pausing between passes. It needs a quiet machine.
func BenchmarkScrubCost(b *testing.B) {
	const rounds, allowed = 9, 3.0
	kinds := []struct {
		name  string
		flags []string
		rates []float64
	}{
		{name: "off", flags: []string{"--disk-scrub-rate", "0"}},
		{name: "on", flags: []string{"--disk-scrub-interval", "1ms"}},
	}
	for i := range 2 * rounds {
		k := &kinds[(i+i/2)%2] // off, on, on, off: a drift affects both alike
		b.Run(k.name, func(b *testing.B) { k.rates = append(k.rates, produceFlatOut(b, k.flags)) })
	}
	slices.Sort(kinds[0].rates)
	slices.Sort(kinds[1].rates)
	off, on := kinds[0].rates[rounds/2], kinds[1].rates[rounds/2]
	cost := 100 * (1 - on/off)
	b.Logf("medians: %.0f MB/s without the scrubber, %.0f MB/s with it: it costs %.1f %%", off, on, cost)
	if cost >= allowed {
		b.Errorf("the scrubber may cost less than %.0f %%", allowed)
	}
}

// produceFlatOut writes 2 GB to a new server, and returns the rate in MB/s.
func produceFlatOut(b *testing.B, flags []string) float64 {
	const size, count = 1000, 2_000_000
	c, err := kgo.NewClient(kgo.SeedBrokers(harness.Start(b, flags...).Kafka()), kgo.DefaultProduceTopic("load"),
		kgo.AllowAutoTopicCreation(), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(50_000))
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	value := make([]byte, size)
	if err := c.ProduceSync(b.Context(), &kgo.Record{Value: value}).FirstErr(); err != nil {
		b.Fatal(err)
	}
	done := func(_ *kgo.Record, err error) {
		if err != nil {
			b.Error(err)
		}
	}
	began := time.Now()
	for range count {
		c.Produce(context.Background(), &kgo.Record{Value: value}, done)
	}
	if err := c.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	rate := size * count / 1e6 / time.Since(began).Seconds()
	b.ReportMetric(rate, "MB/s")
	return rate
}
