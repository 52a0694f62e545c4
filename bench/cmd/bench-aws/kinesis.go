package main

import (
	"context"
	"errors"

	"github.com/polylog-mq/polylog/bench/aws"
	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

// The report's column names for the servers that Polylog is compared with.
const (
	kinesisMock = "kinesis-mock"
	kinesalite  = "kinesalite"
)

const kinesisShards = 4

// kinesisWork returns the step that a worker repeats on a stream.
type kinesisWork func(s *aws.Stream, worker int) (step func() (load.Step, error), err error)

func kinesisComparison(o *runner.Options) *runner.Comparison {
	return &runner.Comparison{
		Name: "kinesis", Title: "Polylog, kinesis-mock and kinesalite, side by side",
		About: "Polylog syncs each put; the others keep records in memory only. Records have 200 B and travel as JSON over HTTP/1.1, " +
			"in a new stream of 4 shards (one for the subscription, which kinesalite does not have). GetRecords reads 10,000 recent records again and again.",
		Peers: []runner.Peer{
			{Columns: []string{kinesisMock}, Start: func(dir string) (*peer.Server, error) { return peer.StartKinesisMock(o.Cache, dir) }},
			{Columns: []string{kinesalite}, Start: func(dir string) (*peer.Server, error) { return peer.StartKinesalite(o.Cache, dir) }},
		},
		Lines: []runner.Line{
			{Name: "PutRecord, 32 connections", Load: kinesisLoad(kinesisShards, 32, putRecords(1))},
			{Name: "PutRecords of 500, 4 connections", Load: kinesisLoad(kinesisShards, 4, putRecords(500))},
			{Name: "GetRecords of 1,000, a reader per shard", Load: kinesisLoad(kinesisShards, kinesisShards, getRecords)},
			{Name: "put to SubscribeToShard, one at a time", Load: kinesisLoad(1, 1, pushRecord), Without: []string{kinesalite}},
		},
	}
}

func kinesisLoad(shards, workers int, work kinesisWork) runner.Load {
	return func(ctx context.Context, t runner.Target, count, end func()) (_ load.Result, err error) {
		s, err := aws.CreateStream(t.Server.AWS, shards, workers+1) // one extra connection for a subscription
		if err != nil {
			return load.Result{}, err
		}
		defer func() { err = errors.Join(err, s.Delete()) }()
		steps := make([]func() (load.Step, error), workers)
		for worker := range steps {
			if steps[worker], err = work(s, worker); err != nil {
				return load.Result{}, err
			}
		}
		step := func(worker int) (load.Step, error) { return steps[worker]() }
		return load.Loop{Workers: workers, Warmup: t.Warmup, Duration: t.Duration, Step: step}.Run(ctx, count, end)
	}
}

func putRecords(n int) kinesisWork {
	return func(s *aws.Stream, worker int) (func() (load.Step, error), error) {
		put := s.Putter(worker, n)
		return func() (load.Step, error) { return aws.Messages(1, n), put() }, nil
	}
}

func getRecords(s *aws.Stream, worker int) (func() (load.Step, error), error) {
	put := s.Putter(worker, 500)
	for range 5 {
		if err := put(); err != nil {
			return nil, err
		}
	}
	get, err := s.Getter(worker, 1000)
	return func() (load.Step, error) {
		n, err := get()
		return aws.Messages(1, n), err
	}, err
}

// pushRecord measures from the start of a put until a subscriber has the record.
func pushRecord(s *aws.Stream, worker int) (func() (load.Step, error), error) {
	put := s.Putter(worker, 1)
	receive, err := s.Subscribe(worker + 1)
	return func() (load.Step, error) {
		if err := put(); err != nil {
			return load.Step{}, err
		}
		return aws.Messages(1, 1), receive()
	}, err
}
