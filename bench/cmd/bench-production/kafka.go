package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	kafka = "kafka"
	// threeJVMsWarmup is the runner.Peer.WarmupFactor of three JVMs, which compile for minutes on a few cores.
	threeJVMsWarmup = 24

	singlesLine = "produce, 64 connections, one at a time, 100 B"
	batchesLine = "produce, 6 connections, 650 x 100 B, 5 in flight"
)

var (
	singles = load.Produce{Partitions: 6, Connections: 64, InFlight: 1, Records: 1, Size: 100}
	batches = load.Produce{Partitions: 6, Connections: 6, InFlight: 5, Records: 650, Size: 100}
)

// kafkaCluster compares three nodes with TLS and logins.
func (l *loads) kafkaCluster() *runner.Comparison {
	login := load.Security{TLS: l.tls.Client, SASL: scram.Auth{User: peer.User, Pass: peer.User}.AsSha256Mechanism()}
	return &runner.Comparison{
		Name: "production-kafka", Title: "Kafka clients on three nodes, with TLS and logins", CountAllocations: true,
		About: "Three nodes each, all on this machine and its one disk, three replicas, acks=all. Clients log in with SCRAM-SHA-256 and are " +
			"checked against a prefixed ACL. Clients and nodes use TLS 1.3 with AES-128-GCM, and nodes present certificates to each other. " +
			"Polylog syncs on a majority before it acknowledges; kafka has min.insync.replicas=2 and does not sync. CPU time and memory are of all three nodes.",
		Start: func(program, dir string) (*peer.Server, error) { return l.startSecuredThree(program, dir, "kafka") },
		Peers: []runner.Peer{{Columns: []string{kafka}, WarmupFactor: threeJVMsWarmup, Start: func(dir string) (*peer.Server, error) {
			s, err := peer.StartSecuredKafkaCluster(l.Cache, dir, l.tls)
			return prepared(s, err, func() error { return load.AllowTopics(s.Addr, peer.User, peer.User) })
		}}},
		Lines: []runner.Line{
			{Name: singlesLine, Load: l.produce(singles, login), WarmWith: inLongSteps(l.produce(singles, login))},
			{Name: batchesLine, Load: l.produce(batches, login), WarmWith: inLongSteps(l.produce(batches, login))},
		},
	}
}

// inLongSteps lengthens the steps of a warm-up. Each has a new topic and new logins, which take three
// JVMs seconds, so in short steps they would mostly compile that code instead of the load's.
func inLongSteps(work runner.Load) runner.Load {
	return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		t.Duration = 10 * time.Second
		return work(ctx, t, count, end)
	}
}

// tlsCost compares single records with and without TLS, on one node.
func (l *loads) tlsCost() *runner.Comparison {
	return &runner.Comparison{
		Name: "production-tls", Title: "What TLS costs single Kafka records", CountAllocations: true,
		About: "One node each, without logins. Records have 100 B. Both use TLS 1.3 with AES-128-GCM. " +
			"Polylog syncs all that it acknowledges; kafka acknowledges before any sync.",
		Start: func(program, dir string) (*peer.Server, error) { return peer.StartPolylogTLS(program, dir, l.tls) },
		Peers: []runner.Peer{{Columns: []string{kafka}, WarmupFactor: jvmWarmup, Start: func(dir string) (*peer.Server, error) {
			return peer.StartKafkaTLS(l.Cache, dir, l.tls)
		}}},
		Lines: []runner.Line{ // TLS comes first, because its long warm-up also covers the code for plaintext
			{Name: "TLS, 64 connections, one at a time", Load: l.produce(singles, load.Security{TLS: l.tls.Client})},
			{Name: "plaintext, 64 connections, one at a time", Load: l.produce(singles, load.Security{})},
		},
	}
}

// produce returns a load of producers on a new topic, which has a replica on each of the server's nodes.
func (l *loads) produce(p load.Produce, security load.Security) runner.Load {
	return func(ctx context.Context, t runner.Target, count, end func()) (r load.Result, err error) {
		s, nodes := t.Server, t.Server.Nodes()
		p.Topic, p.Security, p.Warmup, p.Duration = l.topicName(), security, t.Warmup, t.Duration
		if len(nodes) == 1 {
			p.Leaders, err = slices.Repeat([]string{s.Addr}, p.Partitions), load.CreateTopic(s.Addr, p.Topic, p.Partitions, nil)
		} else {
			p.Leaders, err = load.CreateReplicated(s.Addr, p.Topic, p.Partitions)
		}
		if err != nil {
			return r, err
		}
		for _, n := range nodes {
			for i, leader := range p.Leaders {
				if security.TLS != nil && leader == n.Addr {
					p.Leaders[i] = n.KafkaTLS
				}
			}
		}
		r, err = p.Run(ctx, count, end)
		return r, errors.Join(err, load.DeleteTopic(s.Addr, p.Topic))
	}
}
