package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/runner"
)

func (l *loads) bucketOutage() *runner.Comparison {
	o := &outage{loads: l}
	return &runner.Comparison{
		Name: "tiers-outage", Title: "Object storage: an outage",
		About: aboutBucket + "During the outage requests hang. The rounds follow each other within one outage. Any error of a client fails " +
			"the line, as do uploads that do not catch up afterwards. Only errors are counted, so the machine may have had other work, " +
			"which raises the latencies.",
		Start: l.startDiscarding,
		Lines: []runner.Line{
			{Name: fmt.Sprint(quietTail, ", in an outage of ", l.outage), NoWarmup: true, Setup: o.begin, Check: o.catchUp},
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
