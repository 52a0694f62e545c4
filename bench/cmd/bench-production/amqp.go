package main

import (
	"context"

	"github.com/polylog-mq/polylog/bench/amqp"
	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const quorum = "rabbitmq, quorum"

// amqpCluster compares three nodes with TLS and logins.
func (l *loads) amqpCluster() *runner.Comparison {
	return &runner.Comparison{
		Name: "production-amqp", Title: "AMQP clients on three nodes, with TLS and logins", CountAllocations: true,
		About: "Three nodes each, all on this machine and its one disk, and three quorum queues. Each node has a publisher, which writes to " +
			"all queues with 1,000 unconfirmed messages, and a consumer of one queue, which acknowledges each message. Clients log in with a " +
			"password. Clients and nodes use TLS 1.3 with AES-128-GCM. Both servers sync on a majority before they confirm. " +
			"Speed counts consumed messages, and latency ends with the confirm. CPU time and memory are of all three nodes.",
		Start: func(program, dir string) (*peer.Server, error) { return l.startSecuredThree(program, dir, "amqp") },
		Peers: []runner.Peer{{Columns: []string{quorum}, WarmupFactor: 2, Start: func(dir string) (*peer.Server, error) {
			return peer.StartRabbitMQCluster(*l.rabbitMQ, dir, l.tls)
		}}},
		Lines: []runner.Line{{Name: "publish and consume, 3 and 3, 1000 B", Load: l.flow}},
	}
}

func (l *loads) flow(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
	f := amqp.Flow{
		TLS:      l.tls.Client,
		User:     peer.User,
		Kind:     "quorum",
		Size:     1000,
		InFlight: 1000,
		Prefetch: 1000,
		Warmup:   t.Warmup,
		Duration: t.Duration,
	}
	for _, n := range t.Server.Nodes() {
		f.Nodes = append(f.Nodes, n.AMQPTLS)
	}
	return f.Run(ctx, count, end)
}
