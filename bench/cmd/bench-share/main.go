// Command bench-share gives share groups the same work on Polylog and on Apache Kafka,
// alternating, on one machine in one run, and writes a page of results.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/polylog-mq/polylog/bench/compare"
	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/report"
)

const (
	kafka        = "kafka"
	partitions   = 3
	size         = 100 // bytes of a value
	perBatch     = 100 // records, in the backlog
	backlogTopic = "backlog"
)

// loads makes the lines.
type loads struct {
	*compare.Options
	backlog   int
	jvmWarmup time.Duration
	filled    map[*peer.Server]bool
}

func main() {
	o := &loads{Options: compare.Flags(), filled: map[*peer.Server]bool{}}
	flag.IntVar(&o.backlog, "backlog", 6_000_000, "records in the topic that groups work through")
	flag.DurationVar(&o.jvmWarmup, "jvm-warmup", 40*time.Second, "time that Kafka works before anything is measured")
	flag.Parse()
	if err := o.comparison().Run(o.Options); err != nil {
		fmt.Fprintln(os.Stderr, "bench-share:", err)
		os.Exit(1)
	}
}

func (o *loads) comparison() *compare.Comparison {
	goals := []report.Goal{report.AtLeast(report.Speed, kafka, 2), report.AtMost(report.CPU, kafka, 0.5)}
	return &compare.Comparison{
		Name: "share", Title: "Share groups on Polylog and Apache Kafka, side by side",
		About: "Polylog syncs every record, acquisition and acknowledgement before it answers; Kafka has its defaults and syncs none. " +
			"Topics have 3 partitions, values 100 B, and every record is accepted. A backlog has batches of 100; a line ends early when it " +
			"has taken half of it, and its latency is that of a fetch. End to end is from the producer's schedule to a consumer.",
		Peers: []compare.Peer{{Columns: []string{kafka}, Start: o.startKafka}},
		Lines: []compare.Line{
			{Name: "backlog, 500 a fetch, 1 consumer", Load: o.drain(1, 500), Goals: goals},
			{Name: "backlog, 500 a fetch, 10 consumers", Load: o.drain(10, 500), Goals: goals},
			{Name: "backlog, 500 a fetch, 100 consumers", Load: o.drain(100, 500), Goals: goals},
			{Name: "backlog, record limit 10, 100 consumers", Load: o.drain(100, 10), Goals: goals},
			{Name: "end to end, 600 a second, 1 consumer", Load: o.follow(1)},
			{Name: "end to end, 600 a second, 10 consumers", Load: o.follow(10)},
			{Name: "end to end, 600 a second, 100 consumers", Load: o.follow(100)},
		},
	}
}

func uncounted() {}

// startKafka starts Kafka and lets it work until its code is compiled.
func (o *loads) startKafka(dir string) (*peer.Server, error) {
	lib, err := peer.InstallKafka(o.Cache)
	if err != nil {
		return nil, err
	}
	s, err := peer.StartKafka(lib, dir)
	if err != nil {
		return nil, err
	}
	work := []compare.Load{o.drain(10, 500), o.drain(30, 10), o.follow(10)}
	for i, began := 0, time.Now(); time.Since(began) < o.jvmWarmup; i++ {
		if _, err := work[i%len(work)](context.Background(), compare.Target{Server: s}, uncounted, uncounted); err != nil {
			return nil, errors.Join(err, s.Stop())
		}
	}
	return s, nil
}

// drain has a new group work through the backlog, which is written once for each server.
func (o *loads) drain(consumers, perFetch int) compare.Load {
	return func(ctx context.Context, t compare.Target, count, end func()) (load.Result, error) {
		if !o.filled[t.Server] {
			if err := o.fill(ctx, t.Server.Addr); err != nil {
				return load.Result{}, err
			}
			o.filled[t.Server] = true
		}
		return load.Share{
			Addr: t.Server.Addr, Topic: backlogTopic, Consumers: consumers, MaxRecords: perFetch, Exact: perFetch < perBatch,
			Size: size, Warmup: o.Warmup, Duration: o.Duration, Backlog: int64(o.backlog),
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

// follow has a group take single records as they are produced.
func (o *loads) follow(consumers int) compare.Load {
	return func(ctx context.Context, t compare.Target, count, end func()) (load.Result, error) {
		addr, topic := t.Server.Addr, "live-"+rand.Text()
		if err := load.CreateTopic(addr, topic, partitions, nil); err != nil {
			return load.Result{}, err
		}
		r, err := load.Share{
			Addr: addr, Topic: topic, Consumers: consumers, MaxRecords: 500, Size: size, Warmup: o.Warmup, Duration: o.Duration,
			Feed: &load.Produce{
				Addr: addr, Topic: topic, Partitions: partitions, Connections: partitions, Records: 1, Size: size,
				Rate: 200, Stamp: true, Warmup: o.Warmup, Duration: o.Duration,
			},
		}.Run(ctx, count, end)
		return r, errors.Join(err, load.DeleteTopic(addr, topic))
	}
}
