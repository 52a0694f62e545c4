package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

// untiered is the topic that fills the backup of the cluster that is restored.
const untiered = "untiered"

// ledger has a partition in every shard.
var ledger = load.Ledger{Topic: "ledger", Partitions: 16}

func (l *loads) restore() *runner.Comparison {
	return &runner.Comparison{
		Name: "tiers-restore", Title: "Object storage: a restore",
		About: aboutBucket + fmt.Sprintf("Three nodes with %d MB of untiered records are destroyed once, just before a cut, under a load of "+
			"transactions. Each round restores a copy of them to one new node. Its speed is the downloaded bytes over the time until that "+
			"node acknowledges a record, and its latency is the lost time. A torn transaction fails the line.", l.restoreMB),
		Lines: []runner.Line{{Name: "restore after the loss of all nodes", NoWarmup: true, Setup: l.loseCluster}},
	}
}

// lostCluster is what remains of a destroyed cluster.
type lostCluster struct {
	program, timeline string
	bucket            *peer.Bucket
	// acknowledged is the time of the last committed transaction.
	acknowledged time.Time
}

// loseCluster starts and destroys a separate cluster, and returns the load that restores it.
func (l *loads) loseCluster(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
	dir, err := os.MkdirTemp(t.Server.Dir, "lost-")
	if err != nil {
		return nil, nil, fmt.Errorf("create a folder: %w", err)
	}
	nodeFlags := []string{"--memory-cache", "15%", "--backup-interval", l.cutInterval.String()}
	s, err := l.startWithBucket(l.Program(), dir, nil, nodeFlags...)
	if err != nil {
		return nil, nil, err
	}
	lost := &lostCluster{program: l.Program(), bucket: l.buckets[s]}
	lost.timeline, err = timelineOf(s)
	if err == nil {
		err = l.prepareLoss(ctx, s, nodeFlags)
	}
	if err == nil {
		lost.acknowledged, err = l.killBeforeCut(ctx, s)
	}
	if err != nil {
		return nil, nil, errors.Join(err, s.Stop())
	}
	return lost.restore, s.Stop, nil
}

func timelineOf(s *peer.Server) (string, error) {
	var status struct{ Timeline string }
	out, err := s.Await("backup", "status", "--format", "json")
	if err == nil {
		err = json.Unmarshal(out, &status)
	}
	return status.Timeline, err
}

// restore restores the cluster to one node. A copy leaves the backup unchanged for the next round.
func (c *lostCluster) restore(ctx context.Context, t runner.Target, _, _ func()) (r load.Result, err error) {
	dir, err := os.MkdirTemp(t.Server.Dir, "restored-")
	if err != nil {
		return r, fmt.Errorf("create a folder: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	before := c.bucket.Downloaded.Load()
	s, err := peer.StartPolylog(c.program, dir, "--restore-from", c.bucket.URL, "--restore-mode", "copy", "--restore-timeline", c.timeline)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	if err := load.FirstAck(ctx, s.Addr, untiered); err != nil {
		return r, errors.Join(err, s.Exited())
	}
	r = load.Result{Requests: 1, Records: 1, Bytes: c.bucket.Downloaded.Load() - before, Seconds: time.Since(s.Began).Seconds()}
	restored, err := ledger.Last(ctx, s.Addr)
	r.Latency = once(c.acknowledged.Sub(restored))
	return r, err
}

// prepareLoss grows a node to three, and creates the topics.
func (l *loads) prepareLoss(ctx context.Context, s *peer.Server, nodeFlags []string) error {
	err := errors.Join(
		load.CreateTopic(s.Addr, ledger.Topic, int(ledger.Partitions), nil),
		load.CreateTopic(s.Addr, untiered, 1, map[string]string{"remote.storage.enable": "false"}),
	)
	if err == nil {
		err = load.Numbered{Addr: s.Addr, Topic: untiered, Records: l.restoreMB * 1e6 / valueBytes, Size: valueBytes}.Write(ctx)
	}
	if err == nil {
		err = s.Grow(nodeFlags...)
	}
	if err == nil {
		err = s.AwaitSpread()
	}
	return err
}

// killBeforeCut writes the ledger, and kills all nodes just before a cut is due. It returns the time
// of the last committed transaction.
func (l *loads) killBeforeCut(ctx context.Context, s *peer.Server) (last time.Time, err error) {
	loading, stop := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		var failed error
		last, failed = ledger.Write(loading, s.Addr)
		stop(failed)
	}()
	// A requested cut restarts the interval. The first one lets the uploads catch up, and gives the
	// ledger time to begin.
	for _, wait := range []time.Duration{2 * time.Second, l.cutInterval - time.Second} {
		due := time.After(wait)
		if _, err := s.Await("backup", "now"); err != nil {
			stop(err)
		}
		select {
		case <-due:
		case <-loading.Done():
		}
	}
	err = context.Cause(loading)
	for _, n := range s.Nodes() {
		err = errors.Join(err, n.Kill())
	}
	stop(nil)
	<-ended
	return last, err
}
