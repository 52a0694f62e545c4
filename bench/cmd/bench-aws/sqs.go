package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/bench/aws"
	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

// elasticMQ is the report's column name for the server that Polylog is compared with.
const elasticMQ = "elasticmq"

const (
	sqsClients = 32
	// pollHeadStart is the time that a long poll gets to reach the server before the
	// message that wakes it is sent.
	pollHeadStart = 3 * time.Millisecond
)

// sqsLoads builds the SQS workloads, each of which is one line of the report.
type sqsLoads struct {
	*runner.Options
	filling time.Duration
}

// sqsWork describes a line's queue, and the step that its clients repeat.
type sqsWork struct {
	workers, groups, backlog int
	step                     aws.Step
}

func (o sqsLoads) comparison() *runner.Comparison {
	line := func(name string, w sqsWork) runner.Line {
		if w.backlog > 0 {
			return runner.Line{Name: name, Setup: o.setup(w)}
		}
		return runner.Line{Name: name, Load: o.load(w)}
	}
	first := func(l runner.Line) runner.Line {
		l.NewCode = true
		return l
	}
	return &runner.Comparison{
		Name: "sqs", Title: "Polylog and ElasticMQ, side by side",
		About: "Polylog syncs each send, receive and delete; ElasticMQ keeps messages in memory only. Bodies have 200 B, " +
			"and 32 connections work at once (one for a single FIFO group). A cycle sends, receives and deletes, so a backlog keeps its size.",
		Peers: []runner.Peer{
			{Columns: []string{elasticMQ}, Start: func(dir string) (*peer.Server, error) { return peer.StartElasticMQ(o.Cache, dir) }},
		},
		Lines: []runner.Line{
			line("send", sqsWork{workers: sqsClients, step: aws.Send(1)}),
			line("send in tens", sqsWork{workers: sqsClients, step: aws.Send(10)}),
			first(line("cycle", sqsWork{workers: sqsClients, step: aws.Cycle(1)})),
			line("cycle in tens", sqsWork{workers: sqsClients, step: aws.Cycle(10)}),
			{Name: "long-poll wake, one at a time", Load: o.load(sqsWork{workers: 1, step: wake})},
			first(line("FIFO cycle in tens, 1 group", sqsWork{workers: 1, groups: 1, step: aws.Cycle(10)})),
			line("FIFO cycle in tens, 100 groups", sqsWork{workers: sqsClients, groups: 100, step: aws.Cycle(10)}),
			line("FIFO cycle in tens, 10,000 groups", sqsWork{workers: sqsClients, groups: 10_000, step: aws.Cycle(10)}),
			line("cycle in tens, 1 million behind", sqsWork{workers: sqsClients, backlog: 1_000_000, step: aws.Cycle(10)}),
		},
	}
}

// load runs w on a new queue each time.
func (o sqsLoads) load(w sqsWork) runner.Load {
	return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		work, cleanup, err := o.setup(w)(ctx, t)
		if err != nil {
			return load.Result{}, err
		}
		r, err := work(ctx, t, count, end)
		return r, errors.Join(err, cleanup())
	}
}

// setup creates a queue with w's backlog; see runner.Line.Setup.
func (o sqsLoads) setup(w sqsWork) func(context.Context, runner.Target) (runner.Load, func() error, error) {
	return func(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
		q, err := aws.CreateQueue(t.Server.AWS, aws.Key{}, sqsClients, w.groups)
		if err != nil {
			return nil, nil, err
		}
		if err := o.fill(ctx, q, w.backlog); err != nil {
			return nil, nil, errors.Join(err, q.Delete())
		}
		return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
			q.Disconnect() // the server may have closed connections that were idle since the last load
			step := func(worker int) (load.Step, error) { return w.step(q, worker) }
			return load.Loop{Workers: w.workers, Warmup: t.Warmup, Duration: t.Duration, Step: step}.Run(ctx, count, end)
		}, q.Delete, nil
	}
}

// fill sends messages until the queue holds n.
func (o sqsLoads) fill(ctx context.Context, q *aws.Queue, n int) error {
	until, failed := time.Now().Add(o.filling), make(chan error)
	for _, c := range q.Clients {
		go func() {
			var err error
			for err == nil && q.Sent() < n && time.Now().Before(until) {
				err = errors.Join(c.Send(10), ctx.Err())
			}
			failed <- err
		}()
	}
	var err error
	for range q.Clients {
		if e := <-failed; e != nil {
			err = e
		}
	}
	if err == nil && q.Sent() < n {
		return fmt.Errorf("the server accepted only %d messages in %v", q.Sent(), o.filling)
	}
	return err
}

// wake measures from the start of a send until a waiting receiver has the message.
func wake(q *aws.Queue, _ int) (load.Step, error) {
	receiver, sender := q.Clients[0], q.Clients[1]
	if err := receiver.Poll(1); err != nil {
		return load.Step{}, err
	}
	<-time.After(pollHeadStart)
	began := time.Now()
	if err := sender.Send(1); err != nil {
		return load.Step{}, err
	}
	handles, err := receiver.Received()
	s := aws.Messages(3, len(handles))
	s.Latency = time.Since(began)
	return s, errors.Join(err, receiver.Delete(handles))
}
