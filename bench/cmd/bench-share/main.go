// Command bench-share compares share groups on Polylog and on Apache Kafka.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	kafka        = "kafka"
	partitions   = 3
	size         = 100 // bytes of a value
	perBatch     = 100 // records per batch in the backlog
	backlogTopic = "backlog"
)

// loads builds the workloads, each of which is one line of the report.
type loads struct {
	*runner.Options
	backlog int
	filled  map[*peer.Server]bool
}

func main() {
	o := &loads{Options: runner.Flags(), filled: map[*peer.Server]bool{}}
	flag.IntVar(&o.backlog, "backlog", 6_000_000, "records in the topic that groups work through")
	o.SetFirstWarmup(40 * time.Second)
	o.Alias("jvm-warmup", "first-warmup")
	o.Parse()
	o.Main(o.comparison())
}

func (o *loads) comparison() *runner.Comparison {
	return &runner.Comparison{
		Name: "share", Title: "Share groups on Polylog and Apache Kafka, side by side",
		About: "Polylog syncs every record, acquisition and acknowledgement before it answers; Kafka has its defaults and syncs none. " +
			"Topics have 3 partitions, values 100 B, and every record is accepted. Consumers set fetch.max.bytes to 1 MiB, because Kafka is " +
			"slower with the default of 50 MiB. A backlog has batches of 100; a line ends early when it " +
			"has taken half of it, and its latency is that of a fetch. End to end is from the producer's schedule to a consumer.",
		Peers: []runner.Peer{{Columns: []string{kafka}, Start: func(dir string) (*peer.Server, error) { return peer.StartKafka(o.Cache, dir) }}},
		Lines: []runner.Line{
			{Name: "backlog, 500 a fetch, 1 consumer", Load: o.drain(1, 500)},
			{Name: "backlog, 500 a fetch, 10 consumers", Load: o.drain(10, 500)},
			{Name: "backlog, 500 a fetch, 100 consumers", Load: o.drain(100, 500)},
			{Name: "backlog, record limit 10, 100 consumers", Load: o.drain(100, 10)},
			{Name: "end to end, 600 a second, 1 consumer", Load: o.follow(1)},
			{Name: "end to end, 600 a second, 10 consumers", Load: o.follow(10)},
			{Name: "end to end, 600 a second, 100 consumers", Load: o.follow(100)},
		},
	}
}

func uncounted() {}

// drain returns a load in which a new group consumes the backlog. The backlog is written once
// per server.
func (o *loads) drain(consumers, perFetch int) runner.Load {
	return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		if !o.filled[t.Server] {
			if err := o.fill(ctx, t.Server.Addr); err != nil {
				return load.Result{}, err
			}
			o.filled[t.Server] = true
		}
		return load.Share{
			Addr: t.Server.Addr, Topic: backlogTopic, Consumers: consumers, MaxRecords: perFetch, Exact: perFetch < perBatch,
			Size: size, Warmup: t.Warmup, Duration: t.Duration, Backlog: int64(o.backlog),
		}.Run(ctx, count, end)
	}
}

func (o *loads) fill(ctx context.Context, addr string) error {
	if err := load.CreateTopic(addr, backlogTopic, partitions, nil); err != nil {
		return err
	}
	defer peer.Settle()
	_, err := load.Produce{
		Addr: addr, Topic: backlogTopic, Partitions: partitions, Connections: partitions, InFlight: 16,
		Records: perBatch, Size: size, Requests: max(1, o.backlog/perBatch/partitions),
	}.Run(ctx, uncounted, uncounted)
	return err
}

// follow returns a load in which a group consumes single records as they are produced.
func (o *loads) follow(consumers int) runner.Load {
	return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		addr, topic := t.Server.Addr, "live-"+rand.Text()
		if err := load.CreateTopic(addr, topic, partitions, nil); err != nil {
			return load.Result{}, err
		}
		r, err := load.Share{
			Addr: addr, Topic: topic, Consumers: consumers, MaxRecords: 500, Size: size, Warmup: t.Warmup, Duration: t.Duration,
			Feed: &load.Produce{
				Addr: addr, Topic: topic, Partitions: partitions, Connections: partitions, Records: 1, Size: size,
				Rate: 200, Stamp: true, Warmup: t.Warmup, Duration: t.Duration,
			},
		}.Run(ctx, count, end)
		return r, errors.Join(err, load.DeleteTopic(addr, topic))
	}
}
