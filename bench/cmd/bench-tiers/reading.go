package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/bench/aws"
	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	valueBytes = 10_000
	quietTail  = "open loop, end to end, 1k records/s"
	// keepNothing makes a node upload and evict all records of a stream or queue.
	keepNothing = "local.retention.bytes=0"
	// readTime bounds the writing or reading of one stream.
	readTime = 20 * time.Minute
)

func (l *loads) reading() *runner.Comparison {
	return &runner.Comparison{
		Name: "tiers-reading", Title: "Object storage: a backlog that is larger than the disk",
		About: aboutBucket + fmt.Sprintf("It keeps only the sizes of the backup's objects. The data folder is on an ext4 file system of %d MB, "+
			"which lies in a file. The backlog of %d MB consists of one stream per round, with one partition and values of %d bytes. "+
			"So the rounds of a line together write or read all of it, with one client. The producer has no rate limit, and a refused batch "+
			"fails its line. Every record is read from the bucket, and a skipped or repeated one fails the line. SQS reads only queues: in "+
			"each round, eight clients receive, count and delete a new queue of %[1]d MB, or an untiered one of a fifth of that. "+
			"Beside the open loop, the Kafka reader has a process of its own, and its speed is that of the downloads. "+
			"In the line about joining, a new node replaces one of three, and latency is the time until any node can be lost.",
			l.diskMB, l.backlogMB, valueBytes),
		Start: l.startOnSmallDisk,
		Lines: []runner.Line{
			{Name: "produce through the small disk", NoWarmup: true, Load: l.addStream},
			{Name: "first record at an offset", NoWarmup: true, Setup: l.eachStream(firstRecords)},
			{Name: "read with Kafka", NoWarmup: true, Setup: l.eachStream(whole(readKafka))},
			{Name: "read with AMQP", NoWarmup: true, Setup: l.eachStream(whole(readAMQP))},
			{Name: "read with Redis", NoWarmup: true, Setup: l.eachStream(whole(readRedis))},
			{Name: "read with Kinesis", NoWarmup: true, Setup: l.eachStream(whole(readKinesis))},
			{Name: "read with SQS", NoWarmup: true, Load: l.readQueue(true)},
			{Name: "read with SQS, from the local disk", NoWarmup: true, Load: l.readQueue(false)},
			{Name: quietTail, Load: l.tail},
			{Name: quietTail + ", while Kafka reads the backlog", Setup: l.eachStream(l.tailWhileReading)},
			{Name: "read with Kafka, beside 1k records/s", NoWarmup: true, Setup: l.eachStream(l.readingBesideTail)},
			{Name: "a node joins", NoWarmup: true, Setup: l.join},
		},
	}
}

func (l *loads) startOnSmallDisk(program, dir string) (*peer.Server, error) {
	disk := filepath.Join(dir, "disk")
	unmount, err := peer.MountDisk(disk, l.diskMB*1e6)
	if err != nil {
		return nil, err
	}
	s, err := l.startWithBucket(program, dir, []string{baseKeys, logKeys}, "--data-dir", filepath.Join(disk, "data"))
	if err != nil {
		return nil, errors.Join(err, unmount())
	}
	s.AfterStop(unmount)
	return s, nil
}

// addStream writes the next stream of the backlog, with the default settings.
func (l *loads) addStream(ctx context.Context, t runner.Target, count, end func()) (r load.Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	stream := load.Numbered{
		Addr:    t.Server.Addr,
		Topic:   l.newName(),
		Records: l.backlogMB * 1e6 / valueBytes / int64(l.Rounds),
		Size:    valueBytes,
	}
	if err := declareStream(t.Server, stream.Topic); err != nil {
		return r, err
	}
	count()
	began := time.Now()
	if err := stream.Write(ctx); err != nil {
		return r, err
	}
	r = stream.Result(began)
	end()
	l.streams[t.Server] = append(l.streams[t.Server], stream)
	if _, err := t.Server.Await("topic", "alter", stream.Topic, "--config", keepNothing); err != nil {
		return r, err
	}
	return r, load.AwaitEviction(ctx, t.Server.Addr, stream.Topic)
}

// completeBacklog writes the streams that are missing because -only has skipped the first line.
func (l *loads) completeBacklog(ctx context.Context, t runner.Target) (err error) {
	for err == nil && len(l.streams[t.Server]) < l.Rounds {
		_, err = l.addStream(ctx, t, func() {}, func() {})
	}
	l.buckets[t.Server].AwaitIdle()
	return err
}

// streamLoad is a runner.Load that reads one stream of the backlog.
type streamLoad func(ctx context.Context, t runner.Target, stream load.Numbered, count, end func()) (load.Result, error)

// eachStream returns the setup of a line whose rounds take the streams in turn. A round fails if it
// has read nothing from the bucket.
func (l *loads) eachStream(work streamLoad) func(context.Context, runner.Target) (runner.Load, func() error, error) {
	return func(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
		round := 0
		return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
			streams, b := l.streams[t.Server], l.buckets[t.Server]
			round++
			before := b.Downloaded.Load()
			r, err := work(ctx, t, streams[(round-1)%len(streams)], count, end)
			if err == nil && b.Downloaded.Load()-before < valueBytes {
				err = errors.New("no record was read from the bucket")
			}
			return r, err
		}, func() error { return nil }, l.completeBacklog(ctx, t)
	}
}

// whole returns a load that reads a stream once.
func whole(read reader) streamLoad {
	return func(ctx context.Context, t runner.Target, stream load.Numbered, count, end func()) (load.Result, error) {
		ctx, cancel := context.WithTimeout(ctx, readTime)
		defer cancel()
		count()
		defer end()
		began := time.Now()
		err := read(ctx, t.Server, stream.Topic, stream.Checker())
		return stream.Result(began), err
	}
}

// firstRecords starts consumers at offsets that are far apart, one after the other.
func firstRecords(_ context.Context, _ runner.Target, stream load.Numbered, _, _ func()) (load.Result, error) {
	const starts = 50
	latency, began := load.NewHistogram(), time.Now()
	for i := range int64(starts) {
		wait, err := stream.FirstRecord(stream.Records * i / starts)
		if err != nil {
			return load.Result{}, err
		}
		load.Record(latency, wait)
	}
	return load.Result{Requests: starts, Records: starts, Seconds: time.Since(began).Seconds(), Latency: load.Summarize(latency)}, nil
}

// readQueue returns a load that fills a queue, and then drains it from the bucket or the local disk.
func (l *loads) readQueue(tiered bool) runner.Load {
	return func(ctx context.Context, t runner.Target, count, end func()) (r load.Result, err error) {
		ctx, cancel := context.WithTimeout(ctx, readTime)
		defer cancel()
		q, err := aws.CreateQueue(t.Server.AWS, aws.Key{}, 8, 0)
		if err != nil {
			return r, err
		}
		defer func() { err = errors.Join(err, q.Delete()) }()
		q.Disconnect() // the server may close an idle connection
		backlog := load.Numbered{Addr: t.Server.Addr, Topic: q.Name(), Records: l.diskMB * 1e6 / valueBytes, Size: valueBytes}
		setting := keepNothing
		if !tiered {
			setting, backlog.Records = "remote.storage.enable=false", backlog.Records/5
		}
		_, err = t.Server.Await("topic", "alter", q.Name(), "--config", setting)
		if err == nil {
			err = backlog.Write(ctx)
		}
		if err == nil && tiered {
			err = load.AwaitEviction(ctx, t.Server.Addr, q.Name())
		}
		if err != nil {
			return r, err
		}
		l.buckets[t.Server].AwaitIdle()
		count()
		defer end()
		began := time.Now()
		last, err := drain(ctx, q, backlog.Records)
		r = backlog.Result(began)
		r.Seconds = last.Sub(began).Seconds()
		return r, err
	}
}

func (l *loads) tail(ctx context.Context, t runner.Target, count, end func()) (r load.Result, err error) {
	topic := l.newName()
	if err := load.CreateTopic(t.Server.Addr, topic, partitions, nil); err != nil {
		return r, err
	}
	r, err = tailLoad(t, topic).Run(ctx, count, end)
	return r, errors.Join(err, load.DeleteTopic(t.Server.Addr, topic))
}

func (l *loads) tailWhileReading(ctx context.Context, t runner.Target, stream load.Numbered, count, end func()) (load.Result, error) {
	stop, err := startNeighbor(stream)
	if err != nil {
		return load.Result{}, err
	}
	r, err := l.tail(ctx, t, count, end)
	return r, errors.Join(err, stop())
}

// readingBesideTail has the load of tailWhileReading, and returns the speed of the downloads.
func (l *loads) readingBesideTail(ctx context.Context, t runner.Target, stream load.Numbered, count, end func()) (load.Result, error) {
	downloaded := &l.buckets[t.Server].Downloaded
	var bytes atomic.Int64
	r, err := l.tailWhileReading(ctx, t, stream, func() { count(); bytes.Add(-downloaded.Load()) }, func() {
		bytes.Add(downloaded.Load())
		end()
	})
	return load.Result{Records: bytes.Load() / valueBytes, Bytes: bytes.Load(), Seconds: r.Seconds}, err
}

// join grows the server to three nodes, and so must be the last line. Each round replaces the third.
func (l *loads) join(ctx context.Context, t runner.Target) (runner.Load, func() error, error) {
	nodeFlags := []string{"--memory-cache", "15%"}
	err := l.completeBacklog(ctx, t)
	if err == nil {
		err = t.Server.Grow(nodeFlags...)
	}
	id := 2
	return func(context.Context, runner.Target, func(), func()) (load.Result, error) {
		id++
		took, err := t.Server.ReplaceLast(id, nodeFlags...)
		return load.Result{Requests: 1, Records: 1, Seconds: took.Seconds(), Latency: once(took)}, err
	}, func() error { return nil }, err
}
