// Command bench-tiers measures object storage: its cost for producers, an outage, a restore, and
// reading a backlog that is ten times as large as the disk.
package main

import (
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

var aboutBucket = fmt.Sprintf("The bucket is a folder behind a minimal S3 server that adds %v to each request. That server is part of "+
	"the load generator, and shares the processor and the disk with Polylog. ", peer.BucketDelay)

// The parts of the keys of tiered objects, and of the backup's bases and logs.
const (
	tieredKeys = "/data/"
	baseKeys   = "/base/"
	logKeys    = "/log/"
)

// loads builds the workloads, each of which is one line of a report.
type loads struct {
	*runner.Options
	backlogMB, diskMB, restoreMB int64
	sustain, outage, cutInterval time.Duration

	buckets map[*peer.Server]*peer.Bucket
	// streams holds the backlog that has been written to each server so far.
	streams map[*peer.Server][]load.Numbered
	names   int
}

func main() {
	readIfNeighbor()
	l := &loads{Options: runner.Flags(), buckets: map[*peer.Server]*peer.Bucket{}, streams: map[*peer.Server][]load.Numbered{}}
	flag.Int64Var(&l.backlogMB, "backlog-mb", 20_000, "size of the backlog that passes through the small disk")
	flag.Int64Var(&l.diskMB, "disk-mb", 2_000, "size of the small disk, and of the queue that SQS reads from the bucket in each round")
	flag.Int64Var(&l.restoreMB, "restore-mb", 1_000, "size of the untiered records in the cluster that is restored")
	flag.DurationVar(&l.sustain, "sustain", 10*time.Second, "measured time of a round of producing, in place of -duration")
	flag.DurationVar(&l.outage, "outage", 10*time.Minute, "duration of the bucket's outage")
	flag.DurationVar(&l.cutInterval, "cut-interval", time.Minute, "backup.interval of the cluster that is restored")
	group := l.NeutralString("group", "", "run only one group of lines: writing, reading, outage or restore; each has its own page")
	l.SetFirstWarmup(10 * time.Second) // no server is a JVM
	l.Parse()
	switch *group {
	case "":
		l.Main(l.writing(), l.reading(), l.bucketOutage(), l.restore())
	case "writing":
		l.Main(l.writing())
	case "reading":
		l.Main(l.reading())
	case "outage":
		l.Main(l.bucketOutage())
	case "restore":
		l.Main(l.restore())
	default:
		runner.ExitOn(fmt.Errorf("-group is %q; write writing, reading, outage or restore", *group))
	}
}

// startWithBucket starts a server with a new bucket, which is deleted when the server stops. For
// discard, see peer.StartBucket.
func (l *loads) startWithBucket(program, dir string, discard []string, flags ...string) (*peer.Server, error) {
	b, err := peer.StartBucket(filepath.Dir(dir), discard...)
	if err != nil {
		return nil, err
	}
	s, err := peer.StartPolylog(program, dir, append(flags, "--tier-url", b.URL)...)
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	l.buckets[s] = b
	s.AfterStop(b.Close)
	if _, err := s.Await("backup", "now"); err != nil { // it succeeds once the bucket is in use
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

func (l *loads) newName() string {
	l.names++
	return fmt.Sprint("records-", l.names)
}

// tailLoad returns producers of 1,000 records a second in all, and consumers that measure their
// latency.
func tailLoad(t runner.Target, topic string) load.Flow {
	return load.Flow{Groups: 1, MaxBytes: 1 << 20, Produce: load.Produce{
		Addr: t.Server.Addr, Topic: topic, Partitions: partitions, Connections: 16, Records: 1, Size: 1000, Rate: 62.5, Stamp: true,
		Warmup: t.Warmup, Duration: t.Duration,
	}}
}

// once returns the latency of a single event.
func once(d time.Duration) load.Latency {
	us := max(d.Microseconds(), 1)
	return load.Latency{P50: us, P99: us, P999: us, Max: us}
}
