package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/bench/aws"
	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const sqsClients = 32

var accessKey = aws.Key{ID: "AKIABENCH", Secret: peer.User}

// signedSQS measures what it costs to verify signatures.
func (l *loads) signedSQS() *runner.Comparison {
	return &runner.Comparison{
		Name: "production-sqs", Title: "SQS with verified signatures", CountAllocations: true,
		About: "All requests are signed with Signature Version 4. “polylog” has an access key, so it verifies each signature and checks the user's " +
			"permissions; “no access key” is the same binary without one. Polylog syncs each send, receive and delete. ElasticMQ verifies nothing, " +
			"and keeps messages in memory only. Bodies have 200 B, and 32 connections work at once. A cycle sends, receives and deletes.",
		Start: func(program, dir string) (*peer.Server, error) {
			s, err := peer.StartPolylog(program, dir)
			return prepared(s, err, s.AddUser, func() error { return s.AddAccessKey(accessKey.ID) }, func() error { return verifies(s) })
		},
		Peers: []runner.Peer{
			{Columns: []string{"no access key"}, Start: func(dir string) (*peer.Server, error) { return peer.StartPolylog(l.Program(), dir) }},
			{Columns: []string{"elasticmq"}, WarmupFactor: jvmWarmup, Start: func(dir string) (*peer.Server, error) { return peer.StartElasticMQ(l.Cache, dir) }},
		},
		Lines: []runner.Line{ // the cycle comes first, because its long warm-up also covers the code for sending
			{Name: "signed cycle", Load: signed(aws.Cycle(1))},
			{Name: "signed send", Load: signed(aws.Send(1))},
		},
	}
}

// verifies returns an error unless the server refuses a wrong signature.
func verifies(s *peer.Server) error {
	_, err := aws.CreateQueue(s.AWS, aws.Key{ID: accessKey.ID, Secret: "wrong"}, 1, 0)
	if err == nil || !strings.Contains(err.Error(), "InvalidSignatureException") {
		return errors.Join(fmt.Errorf("%s has not refused a wrong signature", s.Version), err)
	}
	return nil
}

// signed returns a load that repeats a step on a new queue.
func signed(step aws.Step) runner.Load {
	return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		q, err := aws.CreateQueue(t.Server.AWS, accessKey, sqsClients, 0)
		if err != nil {
			return load.Result{}, err
		}
		r, err := load.Loop{
			Workers: sqsClients, Warmup: t.Warmup, Duration: t.Duration, Step: func(worker int) (load.Step, error) { return step(q, worker) },
		}.Run(ctx, count, end)
		return r, errors.Join(err, q.Delete())
	}
}
