package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	wideTopic      = "wide"
	widePartitions = 96
	// wideRate is the load on the wide topic, in bytes of values a second.
	wideRate = 20e6
	// repairAfter is cluster.repair-after in the line about a repair.
	repairAfter = 2 * time.Second

	aboutScale = "All nodes run on this machine and its one disk. One topic of 96 partitions is created on three nodes; the same cluster then " +
		"grows to six and nine, and spreads the topic by itself. In the line about moves, each round retires a node, and each partition that " +
		"had a replica there gives one latency: its longest wait for an acknowledgement. In the line about a repair, one of four nodes is killed, " +
		"and latency is the time until all shards have three replicas again, including a cluster.repair-after of 2 s."
)

// scale measures what more nodes change.
func (l *loads) scale() *runner.Comparison {
	other := []string{runner.OtherBuild} // it may not run on more than three nodes
	spread := func(nodes int) runner.Line {
		return runner.Line{Name: spreadLine(nodes), Setup: l.spreadOver(nodes), NoWarmup: true, Without: other}
	}
	return &runner.Comparison{
		Name: "scale", Title: "Three, six and nine nodes", About: aboutScale, Start: startWide,
		Lines: []runner.Line{
			spread(3), spread(6), spread(9),
			{Name: "pause while a shard moves", Load: movePause, NoWarmup: true, Without: other},
			{Name: "repair of a node with 1 GiB", Load: repair, NoWarmup: true, Without: other},
		},
	}
}

func spreadLine(nodes int) string { return fmt.Sprintf("20 MB/s, %d nodes", nodes) }

// scaleFlags divide the default cache size of one node among nine nodes.
var scaleFlags = []string{"--memory-cache", "5%"}

// startWide starts three nodes with the wide topic.
func startWide(program, dir string) (*peer.Server, error) {
	s, err := startThree(program, dir, scaleFlags)
	if err != nil {
		return nil, err
	}
	if _, err = load.CreateReplicated(s.Addr, wideTopic, widePartitions); err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

// spreadOver returns the setup of a line that writes at a fixed rate, and measures each node.
func (l *loads) spreadOver(nodes int) func(context.Context, runner.Target) (runner.Load, func() error, error) {
	work := func(ctx context.Context, t runner.Target, count, end func()) (r load.Result, err error) {
		p := load.Produce{
			Topic:       wideTopic,
			Partitions:  widePartitions,
			Connections: widePartitions,
			Records:     64,
			Size:        1000,
			Warmup:      t.Warmup,
			Duration:    l.sustain,
		}
		p.Rate = wideRate / float64(p.Connections*p.Records*p.Size)
		if p.Leaders, err = load.Leaders(t.Server.Addr, wideTopic, widePartitions); err != nil {
			return r, err
		}
		var before, after []peer.Usage
		var errBefore, errAfter error
		r, err = p.Run(ctx, func() { count(); before, errBefore = t.Server.UsageByNode() }, func() {
			after, errAfter = t.Server.UsageByNode()
			end()
		})
		if err != nil || errBefore != nil || errAfter != nil {
			return r, errors.Join(err, errBefore, errAfter)
		}
		for i := range after {
			r.Nodes = append(r.Nodes, load.NodeCost{
				CPUSeconds:   (after[i].CPU - before[i].CPU).Seconds(),
				BytesWritten: after[i].Written - before[i].Written,
			})
		}
		return r, nil
	}
	return func(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
		err := t.Server.GrowTo(nodes, scaleFlags...)
		if err == nil { // the warm-up: one round opens the connections and the first files
			_, err = work(ctx, t, func() {}, func() {})
		}
		return work, func() error { return nil }, err
	}
}

// movePause retires the newest node, and measures the write pause of each partition that it held.
func movePause(ctx context.Context, t runner.Target, _, _ func()) (r load.Result, err error) {
	s := t.Server
	if err := s.GrowTo(max(len(s.Nodes()), 4), scaleFlags...); err != nil {
		return r, err
	}
	moved, err := s.PartitionsOnNewest(wideTopic)
	if err != nil {
		return r, err
	}
	pauses, began := load.NewHistogram(), time.Now()
	// A topic's first partitions lie in different shards, and probing all would overload the machine.
	waits, err := load.Probe{Addr: s.Addr, Topic: wideTopic, Partitions: probed}.During(ctx, s.RetireNewest)
	for p, wait := range waits {
		if moved[p] {
			load.Record(pauses, wait)
		}
	}
	return pauseResult(pauses, began), err
}

// repair fills a separate cluster of four nodes, kills one, and measures how long the others take
// to replace its replicas.
func repair(ctx context.Context, t runner.Target, _, _ func()) (r load.Result, err error) {
	dir, err := os.MkdirTemp(t.Server.Dir, "repair-")
	if err != nil {
		return r, fmt.Errorf("create a folder: %w", err)
	}
	flags := append([]string{"--cluster-repair-after", repairAfter.String()}, scaleFlags...)
	s, err := startThree(t.Server.Program(), dir, flags)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, s.Stop(), os.RemoveAll(dir)) }()
	if err := s.GrowTo(4, flags...); err != nil {
		return r, err
	}
	// Each of four nodes holds three quarters of the topic.
	fill := load.Produce{Topic: "full", Partitions: probed, Connections: probed, InFlight: 5, Records: 64, Size: 1024, Requests: 1024 * 4 / 3}
	if fill.Leaders, err = load.CreateReplicated(s.Addr, fill.Topic, probed); err != nil {
		return r, err
	}
	if r, err = fill.Run(ctx, func() {}, func() {}); err != nil {
		return r, err
	}
	began := time.Now()
	err = s.LoseNewest()
	r.Requests, r.Records, r.Bytes = r.Requests*3/4, r.Records*3/4, r.Bytes*3/4
	return timedOnce(r, time.Since(began)), err
}
