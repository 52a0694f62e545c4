// Command bench-cluster compares three Polylog nodes with three Apache Kafka brokers, measures the
// cost of losing and adding nodes, and how the load spreads over six and nine nodes.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	hdr "github.com/HdrHistogram/hdrhistogram-go"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	kafka      = "kafka"
	partitions = 6
	// probed is the number of partitions that a probe writes to, enough to cover all of
	// Polylog's shards.
	probed = 16
	about  = "Three nodes each, all on this machine and its one disk, three replicas, acks=all. Polylog syncs on a majority before it " +
		"acknowledges, and encrypts between nodes; kafka has min.insync.replicas=2 and does neither. Processor time and memory are of all " +
		"three nodes. In the lines about pauses, each partition that the node led gives one latency per event: its longest wait for an " +
		"acknowledgement. In the line about growing, latency is the time until any node can be lost."
)

// nodeFlags divide the default cache size of one node among three nodes.
var nodeFlags = []string{"--memory-cache", "15%"}

var (
	batches = load.Produce{Connections: 6, InFlight: 5, Records: 650, Size: 100}
	singles = load.Produce{Connections: 64, InFlight: 1, Records: 1, Size: 100}
)

// loads builds the workloads, each of which is one line of the report.
type loads struct {
	*runner.Options
	events  int
	sustain time.Duration
	topics  int
}

func main() {
	l := &loads{Options: runner.Flags()}
	flag.IntVar(&l.events, "events", 2, "times per round that a node is killed, and that one is stopped")
	flag.DurationVar(&l.sustain, "sustain", 5*time.Second, "measured time of a round at 20 MB/s, in place of -duration")
	group := l.NeutralString("group", "", "run only one group of lines: three or scale; each has its own page")
	l.SetFirstWarmup(2 * time.Minute) // three JVMs that share a few cores compile for minutes
	l.Alias("jvm-warmup", "first-warmup")
	l.Parse()
	switch *group {
	case "":
		l.Main(l.three(), l.scale())
	case "three":
		l.Main(l.three())
	case "scale":
		l.Main(l.scale())
	default:
		runner.ExitOn(fmt.Errorf("-group is %q; write three or scale", *group))
	}
}

// three compares clusters of three nodes.
func (l *loads) three() *runner.Comparison {
	return &runner.Comparison{
		Name: "cluster", Title: "Three nodes of Polylog and of Apache Kafka", About: about,
		Start: func(program, dir string) (*peer.Server, error) { return startThree(program, dir, nodeFlags) },
		Peers: []runner.Peer{{
			Columns: []string{kafka},
			Start:   func(dir string) (*peer.Server, error) { return peer.StartKafkaCluster(l.Cache, dir) },
		}},
		Lines: []runner.Line{
			{Name: "produce, 6 connections, 650 x 100 B, 5 in flight", Load: l.produce(batches)},
			{Name: "produce, 64 connections, one at a time, 100 B", Load: l.produce(singles)},
			{Name: "open loop, end to end, 1k records/s", Load: l.produce(load.Produce{Connections: 16, Records: 1, Size: 100, Rate: 62.5, Stamp: true})},
			{Name: "pause at a planned stop (SIGTERM)", NoWarmup: true, Without: []string{kafka}, Load: l.pause((*peer.Server).Stop)},
			{Name: "one node with 1 GiB becomes three, under load", NoWarmup: true, Without: []string{kafka}, Load: l.grow},
			{Name: "pause after kill -9", NoWarmup: true, Without: []string{kafka}, Load: l.pause((*peer.Server).Kill)},
		},
	}
}

func startThree(program, dir string, flags []string) (*peer.Server, error) {
	s, err := peer.StartPolylog(program, dir, flags...)
	if err != nil {
		return nil, err
	}
	if err := s.Grow(flags...); err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

// newTopic waits until leadership is balanced, creates a topic, and returns its name and its
// leaders' addresses.
func (l *loads) newTopic(t runner.Target, partitions int) (name string, leaders []string, err error) {
	if t.Column != kafka {
		if err := t.Server.AwaitSpread(); err != nil {
			return "", nil, err
		}
	}
	l.topics++
	name = fmt.Sprint("topic-", l.topics)
	leaders, err = load.CreateReplicated(t.Server.Addr, name, partitions)
	return name, leaders, err
}

// produce returns a load of producers. If p.Stamp is set, the load also has consumers, which
// measure end-to-end latency.
func (l *loads) produce(p load.Produce) runner.Load {
	return func(ctx context.Context, t runner.Target, count, end func()) (r load.Result, err error) {
		p.Partitions, p.Warmup, p.Duration = partitions, t.Warmup, t.Duration
		if p.Topic, p.Leaders, err = l.newTopic(t, partitions); err != nil {
			return r, err
		}
		if p.Stamp {
			r, err = load.Flow{Produce: p, Groups: 1, MaxBytes: 1 << 20}.Run(ctx, count, end)
		} else {
			r, err = p.Run(ctx, count, end)
		}
		return r, errors.Join(err, load.DeleteTopic(t.Server.Addr, p.Topic))
	}
}

// pause returns a load that repeatedly stops or kills a node, and measures the write pause of
// each partition that the node led.
func (l *loads) pause(endNode func(*peer.Server) error) runner.Load {
	return func(ctx context.Context, t runner.Target, _, _ func()) (r load.Result, err error) {
		pauses, began := load.NewHistogram(), time.Now()
		for i := range l.events {
			topic, leaders, err := l.newTopic(t, probed)
			if err != nil {
				return r, err
			}
			node := t.Server.Others[i%2]
			waits, err := load.Probe{Addr: t.Server.Addr, Topic: topic, Partitions: probed}.During(ctx, func() error { return endNode(node) })
			if err := errors.Join(err, node.Restart(), load.DeleteTopic(t.Server.Addr, topic)); err != nil {
				return r, err
			}
			for p, wait := range waits {
				if leaders[p] == node.Addr {
					load.Record(pauses, wait)
				}
			}
		}
		return pauseResult(pauses, began), nil
	}
}

func pauseResult(pauses *hdr.Histogram, began time.Time) load.Result {
	return load.Result{
		Requests: pauses.TotalCount(),
		Records:  pauses.TotalCount(),
		Seconds:  time.Since(began).Seconds(),
		Latency:  load.Summarize(pauses),
	}
}

// timedOnce returns a result whose time and latency are those of a single event.
func timedOnce(r load.Result, took time.Duration) load.Result {
	us := took.Microseconds()
	r.Seconds, r.Latency = took.Seconds(), load.Latency{P50: us, P99: us, P999: us, Max: us}
	return r
}

// grow fills a separate single node, and measures growing it to three nodes while a probe
// writes.
func (l *loads) grow(ctx context.Context, t runner.Target, _, _ func()) (r load.Result, err error) {
	dir, err := os.MkdirTemp(t.Server.Dir, "growing-")
	if err != nil {
		return r, fmt.Errorf("create a folder: %w", err)
	}
	s, err := peer.StartPolylog(t.Server.Program(), dir, nodeFlags...)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, s.Stop(), os.RemoveAll(dir)) }()
	fill := load.Produce{
		Addr:        s.Addr,
		Topic:       "full",
		Partitions:  probed,
		Connections: probed,
		InFlight:    5,
		Records:     64,
		Size:        1024,
		Requests:    1024,
	}
	if err := load.CreateTopic(s.Addr, fill.Topic, probed, nil); err != nil {
		return r, err
	}
	if r, err = fill.Run(ctx, func() {}, func() {}); err != nil {
		return r, err
	}
	began := time.Now()
	_, err = load.Probe{Addr: s.Addr, Topic: fill.Topic, Partitions: probed}.During(ctx, func() error { return s.Grow(nodeFlags...) })
	return timedOnce(r, time.Since(began)), err
}
