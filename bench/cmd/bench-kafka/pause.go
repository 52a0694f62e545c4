package main

import (
	"context"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
)

// Before its pause, a group follows a light load for followTime.
const followTime = 3 * time.Second

var light = load.Produce{Connections: 6, InFlight: 1, Records: 10, Size: 100, Rate: 50}

// pausedWorkload is a workload on a topic whose group has paused at the given offsets.
type pausedWorkload func(ctx context.Context, t topic, offsets []int64, count, end func()) (load.Result, error)

// withPausedGroup runs a workload once a group has consumed the topic for a while and paused.
func withPausedGroup(w pausedWorkload) workload {
	return func(ctx context.Context, t topic, count, end func()) (load.Result, error) {
		p := t.producing(light)
		p.Warmup, p.Duration = 0, followTime
		group, err := load.PauseGroup(ctx, p)
		if err != nil {
			return load.Result{}, err
		}
		defer group.Close()
		return w(ctx, t, group.Offsets, count, end)
	}
}

// writeBacklog measures the producers during the pause.
func writeBacklog(ctx context.Context, t topic, _ []int64, count, end func()) (load.Result, error) {
	p := records100B
	p.Requests = backlogRequests
	return produce(p)(ctx, t, count, end)
}

// resume writes a backlog, and measures reading it from the group's offsets. The load generator
// fetches in the member's place, because decoding would make the client the bottleneck.
func resume(ctx context.Context, t topic, offsets []int64, count, end func()) (load.Result, error) {
	if err := fill(records100B, backlogRequests)(ctx, t); err != nil {
		return load.Result{}, err
	}
	peer.Settle()
	f := onePass
	f.From = offsets
	return fetch(f)(ctx, t, count, end)
}
