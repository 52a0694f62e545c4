package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/report"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	noBucket   = "without a bucket"
	partitions = 6
	// cutInterval is the default of backup.interval.
	cutInterval = time.Minute
	// restoreSpeed is 1 GiB a minute, in MB/s.
	restoreSpeed = 17.9
)

func (l *loads) writing() *runner.Comparison {
	batches := load.Produce{Connections: 6, InFlight: 5, Records: 650, Size: 100}
	singles := load.Produce{Connections: 64, InFlight: 1, Records: 1, Size: 100}
	keepsSpeed := []report.Goal{report.AtLeast(report.Speed, noBucket, 0.8)}
	return &runner.Comparison{
		Name: "tiers-writing", Title: "Object storage: producing, an outage and a restore",
		About: aboutBucket + fmt.Sprintf("Except for the restore, it keeps only the sizes of records. A round of producing lasts %v, and "+
			"uploads may fall behind in that time; the page about reading has the speed at which they keep up. During the outage requests "+
			"hang, and any error of a client fails the line. For the restore, three nodes are destroyed just before a cut, under a load of "+
			"transactions. Its speed is the downloaded bytes over the time until a new node acknowledges a record, and its latency is the "+
			"lost time. A torn transaction fails the line.", l.sustain),
		Start: func(program, dir string) (*peer.Server, error) {
			return l.startWithBucket(program, dir, []string{tieredKeys, baseKeys, logKeys})
		},
		Peers: []runner.Peer{{Columns: []string{noBucket}, Start: func(dir string) (*peer.Server, error) { return peer.StartPolylog(l.Program(), dir) }}},
		Lines: []runner.Line{
			{Name: "produce, 6 connections, 650 x 100 B, 5 in flight", Goals: keepsSpeed, Load: l.produce(batches, l.sustain), WarmWith: l.produce(batches, 0)},
			{Name: "produce, 64 connections, one at a time, 100 B", Goals: keepsSpeed, Load: l.produce(singles, l.sustain), WarmWith: l.produce(singles, 0)},
			{Name: fmt.Sprint("open loop, end to end, 1k records/s, in an outage of ", l.outage), NoWarmup: true, Without: []string{noBucket}, Load: l.duringOutage},
			{
				Name: "restore after the loss of all nodes", NoWarmup: true, Without: []string{noBucket}, Load: l.restore,
				Goals: []report.Goal{report.AtLeast(report.Throughput, "", restoreSpeed), report.AtMost(report.P50, "", 90_000)},
			},
		},
	}
}

// produce returns a load that is measured for at least the given time. It then waits for the
// uploads, which would slow down the other server's round.
func (l *loads) produce(p load.Produce, least time.Duration) runner.Load {
	return func(ctx context.Context, t runner.Target, count, end func()) (r load.Result, err error) {
		p.Addr, p.Topic, p.Partitions, p.Warmup, p.Duration = t.Server.Addr, l.newName(), partitions, t.Warmup, max(t.Duration, least)
		if err := load.CreateTopic(p.Addr, p.Topic, partitions, nil); err != nil {
			return r, err
		}
		r, err = p.Run(ctx, count, end)
		err = errors.Join(err, load.DeleteTopic(p.Addr, p.Topic))
		if b := l.buckets[t.Server]; b != nil {
			b.AwaitIdle()
		}
		return r, err
	}
}

// duringOutage produces and consumes while uploads are due and hang, and then waits until the
// uploads have caught up.
func (l *loads) duringOutage(ctx context.Context, t runner.Target, count, end func()) (r load.Result, err error) {
	t.Duration = l.outage
	addr, topic := t.Server.Addr, l.newName()
	if err := load.CreateTopic(addr, topic, partitions, map[string]string{"local.retention.bytes": "0"}); err != nil {
		return r, err
	}
	endOutage := l.buckets[t.Server].Fail()
	r, err = tailLoad(t, topic).Run(ctx, count, end)
	if endOutage(); err == nil {
		err = load.AwaitEviction(ctx, addr, topic)
	}
	return r, errors.Join(err, load.DeleteTopic(addr, topic))
}

// restore destroys a separate cluster, and restores it to one node.
func (l *loads) restore(ctx context.Context, t runner.Target, _, _ func()) (r load.Result, err error) {
	lostDir, errLost := os.MkdirTemp(t.Server.Dir, "lost-")
	dir, errNew := os.MkdirTemp(t.Server.Dir, "restored-")
	defer func() { err = errors.Join(err, os.RemoveAll(lostDir), os.RemoveAll(dir)) }()
	if err := errors.Join(errLost, errNew); err != nil {
		return r, fmt.Errorf("create a folder: %w", err)
	}
	nodeFlags := []string{"--memory-cache", "15%"}
	lost, err := l.startWithBucket(l.Program(), lostDir, nil, nodeFlags...)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, lost.Stop()) }()
	b := l.buckets[lost]
	if err := l.prepareLoss(ctx, lost, nodeFlags); err != nil {
		return r, err
	}
	acknowledged, err := killBeforeCut(ctx, lost, b)
	if err != nil {
		return r, err
	}

	before := b.Downloaded.Load()
	s, err := peer.StartPolylog(l.Program(), dir, "--restore-from", b.URL, "--restore-mode", "take-over")
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	if err := load.FirstAck(ctx, s.Addr, untiered); err != nil {
		return r, errors.Join(err, s.Exited())
	}
	r = load.Result{Requests: 1, Records: 1, Bytes: b.Downloaded.Load() - before, Seconds: time.Since(s.Began).Seconds()}
	restored, err := ledger.Last(ctx, s.Addr)
	r.Latency = once(acknowledged.Sub(restored))
	return r, err
}

// untiered is the topic that fills the backup of the cluster that is restored.
const untiered = "untiered"

// ledger has a partition in every shard.
var ledger = load.Ledger{Topic: "ledger", Partitions: 16}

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

// killBeforeCut writes the ledger, and kills all nodes just before the next cut is due. It returns
// the time of the last committed transaction.
func killBeforeCut(ctx context.Context, s *peer.Server, b *peer.Bucket) (last time.Time, err error) {
	loading, stop := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		var failed error
		last, failed = ledger.Write(loading, s.Addr)
		stop(failed)
	}()
	wait := func(d time.Duration) {
		select {
		case <-time.After(d):
		case <-loading.Done():
		}
	}
	// The first cut from now on may have begun before the load.
	for cuts, began := b.Cuts.Load()+2, time.Now(); b.Cuts.Load() < cuts && loading.Err() == nil; wait(50 * time.Millisecond) {
		if time.Since(began) > 5*cutInterval {
			stop(errors.New("the cluster makes no cuts"))
		}
	}
	wait(cutInterval - 2*time.Second)
	err = context.Cause(loading)
	for _, n := range s.Nodes() {
		err = errors.Join(err, n.Kill())
	}
	stop(nil)
	<-ended
	return last, err
}
