package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/bench/clouddisk"
	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const syncedKafka = "kafka, synced"

var (
	bulk = load.Produce{Partitions: 6, Connections: 6, InFlight: 5, Records: 870, Size: 1000}
	// The small producer writes to one partition. Its topic has enough to offer a choice of shards.
	small = load.Produce{Partitions: 16, Connections: 1, InFlight: 1, Records: 1, Size: 100}
)

// mix says which producers a line on the modelled disk has.
type mix struct {
	small, bulk bool
	sameShard   bool // the small producer's partition lies in a shard that a bulk producer writes to
}

// disk compares single servers on a modelled cloud disk.
func (l *loads) disk() *runner.Comparison {
	measured, err := l.checkDisk()
	runner.ExitOn(err)
	line := func(name string, m mix, without ...string) runner.Line {
		return runner.Line{
			Name: name, Without: without,
			WarmWith: func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
				return l.produceMix(ctx, t, m, count, end)
			},
			Load: func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
				t.Duration = l.sustain
				return l.produceMix(ctx, t, m, count, end)
			},
		}
	}
	return &runner.Comparison{
		Name: "production-disk", Title: "Small and bulk producers on a cloud disk",
		About: fmt.Sprintf("Each server has a modelled disk of its own, with ext4: %v per request, and %d MB/s for all requests together. %s "+
			"Both servers sync before they acknowledge; Kafka has flush.messages=1. The small producer sends one record of 100 B at a time. "+
			"Six bulk producers each keep five batches of 870 KB in flight, to six partitions of another topic. Where both run, "+
			"latency is the small producer's, and all other figures count both. A round lasts %v.",
			clouddisk.Latency, clouddisk.Bandwidth/1_000_000, measured, l.sustain),
		Start: func(program, dir string) (*peer.Server, error) {
			return onCloudDisk(dir, func() (*peer.Server, error) { return peer.StartPolylog(program, dir) })
		},
		Peers: []runner.Peer{{Columns: []string{syncedKafka}, WarmupFactor: jvmWarmup, Start: func(dir string) (*peer.Server, error) {
			return onCloudDisk(dir, func() (*peer.Server, error) { return peer.StartKafka(l.Cache, dir) })
		}}},
		Lines: []runner.Line{
			line("small producer alone, one at a time", mix{small: true}),
			line("bulk producers alone", mix{bulk: true}),
			line("small beside bulk, one at a time, other shard", mix{small: true, bulk: true}),
			line("small beside bulk, one at a time, same shard", mix{small: true, bulk: true, sameShard: true}, syncedKafka),
		},
	}
}

// checkDisk mounts a modelled disk only to measure it.
func (l *loads) checkDisk() (measured string, err error) {
	dir, err := os.MkdirTemp(l.Scratch, "bench-disk-")
	if err != nil {
		return "", fmt.Errorf("create a mount point: %w", err)
	}
	defer func() { err = errors.Join(err, os.Remove(dir)) }()
	unmount, err := clouddisk.Mount(dir)
	if err != nil {
		return "", err
	}
	measured, err = clouddisk.Check(dir)
	return measured, errors.Join(err, unmount())
}

// onCloudDisk mounts a modelled disk at dir, and starts a server. Stopping the server unmounts the disk.
func onCloudDisk(dir string, start func() (*peer.Server, error)) (*peer.Server, error) {
	unmount, err := clouddisk.Mount(dir)
	if err != nil {
		return nil, err
	}
	s, err := start()
	if err != nil {
		return nil, errors.Join(err, unmount())
	}
	s.AfterStop(unmount)
	return s, nil
}

// produceMix runs the producers of a mix on new topics.
func (l *loads) produceMix(ctx context.Context, t runner.Target, m mix, count, end func()) (r load.Result, err error) {
	var config map[string]string
	if t.Column == syncedKafka {
		config = map[string]string{"flush.messages": "1"}
	}
	s, b := small, bulk
	for _, p := range []*load.Produce{&s, &b} {
		p.Addr, p.Topic, p.Warmup, p.Duration = t.Server.Addr, l.topicName(), t.Warmup, t.Duration
		if err := load.CreateTopic(p.Addr, p.Topic, p.Partitions, config); err != nil {
			return r, err
		}
		defer func() { err = errors.Join(err, load.DeleteTopic(p.Addr, p.Topic)) }()
	}
	if t.Column != syncedKafka {
		if s.FirstPartition, err = choosePartition(t.Server, s.Topic, b.Topic, m.sameShard); err != nil {
			return r, err
		}
	}
	peer.Settle()
	switch {
	case !m.bulk:
		return s.Run(ctx, count, end)
	case !m.small:
		return b.Run(ctx, count, end)
	}
	var background sync.WaitGroup
	var others load.Result
	var errOthers error
	background.Go(func() { others, errOthers = b.Run(ctx, func() {}, func() {}) })
	r, err = s.Run(ctx, count, end)
	background.Wait()
	if err == nil && r.Requests == 0 {
		err = fmt.Errorf("the small producer had no response in %v", t.Duration)
	}
	r.Requests, r.Records, r.Bytes = r.Requests+others.Requests, r.Records+others.Records, r.Bytes+others.Bytes
	return r, errors.Join(err, errOthers)
}

// choosePartition returns a partition of topic that does, or does not, share its shard with the other topic.
func choosePartition(s *peer.Server, topic, other string, shared bool) (int, error) {
	own, errOwn := s.ShardsOf(topic)
	taken, errTaken := s.ShardsOf(other)
	i := slices.IndexFunc(own, func(shard int) bool { return slices.Contains(taken, shard) == shared })
	if err := errors.Join(errOwn, errTaken); err != nil || i >= 0 {
		return i, err
	}
	return 0, fmt.Errorf("no partition suits the line: %s lies in the shards %v, and %s in %v", topic, own, other, taken)
}
