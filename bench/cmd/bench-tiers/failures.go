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
	// cutInterval is the default of backup.interval.
	cutInterval = time.Minute
	// restoreSpeed is 1 GiB a minute, in MB/s.
	restoreSpeed = 17.9
)

func (l *loads) failures() *runner.Comparison {
	o := &outage{loads: l}
	return &runner.Comparison{
		Name: "tiers-failures", Title: "Object storage: an outage and a restore",
		About: aboutBucket + "During the outage requests hang. Its rounds follow each other within one outage, and any error of a " +
			"client fails the line, as do uploads that do not catch up afterwards. For the restore, three nodes are destroyed just before " +
			"a cut, under a load of transactions. Its speed is the downloaded bytes over the time until a new node acknowledges a record, " +
			"and its latency is the lost time. A torn transaction fails the line.",
		Start: l.startDiscarding,
		Lines: []runner.Line{
			{Name: fmt.Sprint("open loop, end to end, 1k records/s, in an outage of ", l.outage), NoWarmup: true, Setup: o.begin, Check: o.catchUp},
			{
				Name: "restore after the loss of all nodes", NoWarmup: true, Load: l.restore,
				Goals: []report.Goal{report.AtLeast(report.Throughput, "", restoreSpeed), report.AtMost(report.P50, "", 90_000)},
			},
		},
	}
}

// outage is one outage of the bucket, during which clients produce and consume.
type outage struct {
	loads  *loads
	addr   string
	topics []string
	end    func()
}

// begin starts the outage. Each round has its own topic, whose uploads are due at once.
func (o *outage) begin(_ context.Context, t runner.Target) (runner.Load, func() error, error) {
	l := o.loads
	o.addr, o.end = t.Server.Addr, l.buckets[t.Server].Fail()
	return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		t.Duration = l.outage / time.Duration(l.Rounds)
		topic := l.newName()
		o.topics = append(o.topics, topic)
		if err := load.CreateTopic(o.addr, topic, partitions, map[string]string{"local.retention.bytes": "0"}); err != nil {
			return load.Result{}, err
		}
		return tailLoad(t, topic).Run(ctx, count, end)
	}, func() error { return nil }, nil
}

// catchUp ends the outage, and waits until all records are tiered.
func (o *outage) catchUp(ctx context.Context, _ []string) (err error) {
	o.end()
	for _, topic := range o.topics {
		err = errors.Join(err, load.AwaitEviction(ctx, o.addr, topic), load.DeleteTopic(o.addr, topic))
	}
	return err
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
	b.AwaitIdle() // so that the next cut begins after the load
	for cuts, began := b.Cuts.Load()+1, time.Now(); b.Cuts.Load() < cuts && loading.Err() == nil; wait(50 * time.Millisecond) {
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
