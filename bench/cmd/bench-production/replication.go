package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const oneNode = "one node"

// replicationCost compares three Polylog nodes with one.
func (l *loads) replicationCost() *runner.Comparison {
	single := func(column string, program func() string) runner.Peer {
		return runner.Peer{Columns: []string{column}, Start: func(dir string) (*peer.Server, error) { return peer.StartPolylog(program(), dir) }}
	}
	peers := []runner.Peer{single(oneNode, l.Program)}
	if l.Against() != "" {
		peers = append(peers, single(oneNode+", other build", l.Against))
	}
	return &runner.Comparison{
		Name: "production-replication", Title: "What three nodes cost, compared with one", CountAllocations: true,
		About: "“polylog” has three nodes, all on this machine and its one disk; CPU time and memory are of all three. Clients use no TLS; " +
			"nodes always do. Kafka producers connect to their partition's leader. The 48 Redis clients add entries of 100 B to one stream, " +
			"and are spread evenly over the nodes, so two thirds of their requests are forwarded.",
		Start: func(program, dir string) (*peer.Server, error) { return startThree(program, dir) },
		Peers: peers,
		Lines: []runner.Line{
			{Name: batchesLine, Load: l.produce(batches, load.Security{})},
			{Name: "XADD, 48 connections, one at a time", Load: l.xadd},
		},
	}
}

// xadd adds entries to a new stream.
func (l *loads) xadd(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
	const workers, size = 48, 100
	var clients []*redis.Client
	for _, n := range t.Server.Nodes() {
		c := redis.NewClient(&redis.Options{Addr: n.Redis, PoolSize: workers, ReadTimeout: time.Minute, MaxRetries: -1})
		defer func() { _ = c.Close() }()
		clients = append(clients, c)
	}
	entry := &redis.XAddArgs{Stream: l.topicName(), Values: []any{"data", strings.Repeat("x", size)}}
	if err := clients[0].XAdd(ctx, entry).Err(); err != nil { // creates the stream
		return load.Result{}, err
	}
	r, err := load.Loop{Workers: workers, Warmup: t.Warmup, Duration: t.Duration, Step: func(worker int) (load.Step, error) {
		return load.Step{Requests: 1, Records: 1, Bytes: size}, clients[worker%len(clients)].XAdd(ctx, entry).Err()
	}}.Run(ctx, count, end)
	return r, errors.Join(err, clients[0].Del(ctx, entry.Stream).Err())
}
