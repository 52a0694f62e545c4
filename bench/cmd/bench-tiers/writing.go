package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	noBucket   = "without a bucket"
	partitions = 6
)

func (l *loads) writing() *runner.Comparison {
	batches := load.Produce{Connections: 6, InFlight: 5, Records: 650, Size: 100}
	singles := load.Produce{Connections: 64, InFlight: 1, Records: 1, Size: 100}
	return &runner.Comparison{
		Name: "tiers-writing", Title: "Object storage: its cost for producers",
		About: aboutBucket + fmt.Sprintf("It keeps only the sizes of objects. A round lasts %v, and uploads may fall behind in that time; "+
			"the page about reading has the speed at which they keep up. CPU time is Polylog's own; the generator's includes the S3 server.", l.sustain),
		Start: l.startDiscarding,
		Peers: []runner.Peer{{
			Columns: []string{noBucket},
			Start:   func(dir string) (*peer.Server, error) { return peer.StartPolylog(l.Program(), dir) },
		}},
		Lines: []runner.Line{
			{Name: "produce, 6 connections, 650 x 100 B, 5 in flight", Load: l.produce(batches, l.sustain), WarmWith: l.produce(batches, 0)},
			{Name: "produce, 64 connections, one at a time, 100 B", Load: l.produce(singles, l.sustain), WarmWith: l.produce(singles, 0)},
		},
	}
}

// startDiscarding starts a server whose bucket keeps only the sizes of objects with records.
func (l *loads) startDiscarding(program, dir string) (*peer.Server, error) {
	return l.startWithBucket(program, dir, []string{tieredKeys, baseKeys, logKeys})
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
