package cluster

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// BenchmarkScrubCost compares a producer's throughput with the scrubber off, and with the
// scrubber at its default rate and never pausing between passes. It needs a quiet machine.
//
// Within seconds, a machine's speed drifts by more than the scrubber costs. So two servers take
// turns in short rounds, and the idle server is frozen. Two processes also differ by chance, so
// each pair of servers gives one sample, and the result is judged by the samples' confidence
// interval. The scrubber's pause keeps elapsing while its server is frozen, so the measured
// cost errs on the high side.
//
// A pair writes 3.3 GB, which are deleted before the next pair starts. No pair starts after
// four and a half minutes, so a slow disk gives fewer samples and a wider interval.
func BenchmarkScrubCost(b *testing.B) {
	const (
		lastStart = 270 * time.Second
		allowed   = 3.0
	)
	var costs []float64
	for i, began := 0, time.Now(); i <= len(studentT) && time.Since(began) < lastStart; i++ {
		if !b.Run("pair", func(b *testing.B) { costs = append(costs, scrubCost(b, i%2)) }) {
			return
		}
	}
	if len(costs) < 2 {
		b.Fatal("no verdict: this machine is too slow for two pairs of servers")
	}
	var mean, squares float64
	n := float64(len(costs))
	for _, c := range costs {
		mean += c / n
	}
	for _, c := range costs {
		squares += (c - mean) * (c - mean)
	}
	margin := studentT[len(costs)-2] * math.Sqrt(squares/(n-1)/n)
	b.Logf("the scrubber costs %.1f %% ± %.1f (95 %% confidence, %d pairs of servers)", mean, margin, len(costs))
	switch {
	case mean-margin >= allowed:
		b.Errorf("the scrubber must cost less than %.0f %%", allowed)
	case mean+margin >= allowed:
		b.Errorf("no verdict: the interval includes %.0f %%; repeat on a quieter machine", allowed)
	}
}

// studentT holds the factors of a 95 % confidence interval, for 2 to 20 samples.
var studentT = [...]float64{
	12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.160, 2.145, 2.131, 2.120, 2.110, 2.101, 2.093,
}

// scrubCost returns the throughput, in per cent, that one pair of servers loses to the scrubber.
// first is 1 if the scrubbing server is to go first.
func scrubCost(b *testing.B, first int) float64 {
	const rounds = 12 // for each server
	flags := [2][]string{{"--disk-scrub-rate", "0"}, {"--disk-scrub-interval", "1ms"}}
	var producers [2]*flatOut
	for i := range producers {
		producers[i^first] = startFlatOut(b, flags[i^first])
	}
	var took [2]time.Duration
	before := producers[1].scrubbed(b)
	for i := range 2 * rounds {
		k := (i+i/2)%2 ^ first // off, on, on, off: a drift affects both alike
		took[k] += producers[k].round(b)
	}
	const defaultRate = 8 << 20 // disk.scrub-rate, in bytes per second
	rate := (producers[1].scrubbed(b) - before) / took[1].Seconds()
	if rate < defaultRate/2 {
		b.Errorf("the scrubber has read only %.1f MB/s beside the producer", rate/1e6)
	}
	b.ReportMetric(rate/1e6, "scrubbed-MB/s")
	cost := 100 * (1 - took[0].Seconds()/took[1].Seconds())
	b.ReportMetric(cost, "%cost")
	b.ReportMetric(rounds*roundRecords*roundRecordSize/1e6/took[0].Seconds(), "MB/s")
	return cost
}

const roundRecords, roundRecordSize = 128_000, 1000

// flatOut is a producer with a server of its own, which runs only during a round.
type flatOut struct {
	server *harness.Server
	client *kgo.Client
}

func startFlatOut(b *testing.B, flags []string) *flatOut {
	s := harness.Start(b, flags...)
	c, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()), kgo.DefaultProduceTopic("load"),
		kgo.AllowAutoTopicCreation(), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(50_000))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(c.Close)
	p := &flatOut{s, c}
	p.round(b) // creates the topic, and data to scrub
	return p
}

// scrubbed returns the bytes that the server's scrubber has read.
func (p *flatOut) scrubbed(b *testing.B) float64 {
	p.server.Thaw()
	defer p.server.Freeze()
	return storeMetric(b, p.server, "polylog_scrubbed_bytes_total")
}

// round writes roundRecords records, and returns how long that took.
func (p *flatOut) round(b *testing.B) time.Duration {
	value := make([]byte, roundRecordSize)
	done := func(_ *kgo.Record, err error) {
		if err != nil {
			b.Error(err)
		}
	}
	p.server.Thaw()
	defer p.server.Freeze()
	began := time.Now()
	for range roundRecords {
		p.client.Produce(context.Background(), &kgo.Record{Value: value}, done)
	}
	if err := p.client.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	return time.Since(began)
}
