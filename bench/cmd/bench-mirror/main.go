// Command bench-mirror compares Polylog's mirror with MirrorMaker 2, both copying from Apache Kafka.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	mirrorMaker = "mirrormaker 2"
	partitions  = 8
	size        = 1000 // bytes of a value
	steadyRate  = 10_000
	delay       = 50 * time.Millisecond
)

// loads builds the workloads, each of which is one line of the report.
type loads struct {
	*runner.Options
	backlog int // in MB
	// All servers copy from one source through one link, each a topic of its own.
	source *peer.Server
	link   *peer.Link
	copies map[*peer.Server]load.Copy
}

func main() {
	o := &loads{Options: runner.Flags(), copies: map[*peer.Server]load.Copy{}}
	flag.IntVar(&o.backlog, "backlog", 256, "MB that a round copies")
	o.Parse()
	o.Main(o.comparison())
}

func (o *loads) comparison() *runner.Comparison {
	return &runner.Comparison{
		Name: "mirror", Title: "Polylog's mirror and MirrorMaker 2, side by side",
		About: "Both copy a topic of 8 partitions from one Apache Kafka, through a proxy that adds the delay to each round trip. Values have 1,000 B. " +
			"Polylog pulls, and syncs what it has copied. MirrorMaker writes to a second Kafka, which does not sync; its column counts both processes. " +
			"It has two tasks, fetches of 8 MiB a partition and batches of 512 KiB. The source is in neither column. A backlog has batches of 16 KiB, " +
			"and is written while the proxy holds all traffic. The lag is from a producer's schedule at the source to a consumer of the copy.",
		Start: o.startPolylog,
		Peers: []runner.Peer{{Columns: []string{mirrorMaker}, Start: func(dir string) (*peer.Server, error) {
			return o.startCopy(func(topic string) (*peer.Server, error) {
				return peer.StartMirrorMaker(o.Cache, dir, o.link.Addr, topic)
			})
		}}},
		Lines: []runner.Line{
			{Name: "backlog", Load: o.catchUp(0)},
			{Name: "backlog, 50 ms of delay", Load: o.catchUp(delay)},
			{Name: "lag at 10 MB/s", Load: o.follow(0)},
			{Name: "lag at 10 MB/s, 50 ms of delay", Load: o.follow(delay)},
		},
	}
}

// startPolylog starts a server with a mirror. The first one also starts the source, and stops it.
func (o *loads) startPolylog(program, dir string) (*peer.Server, error) {
	stopSource := func() error { return nil }
	if o.source == nil {
		folder := dir + "-source"
		err := os.Mkdir(folder, 0o755)
		if err == nil {
			o.source, o.link, err = peer.StartLinkedKafka(o.Cache, folder)
		}
		if err != nil {
			return nil, err
		}
		stopSource = o.source.Stop
	}
	s, err := o.startCopy(func(topic string) (*peer.Server, error) {
		s, err := peer.StartPolylog(program, dir)
		if err != nil {
			return nil, err
		}
		if out, err := exec.Command(program, "mirror", "create", "bench", "--http", s.HTTP,
			"--from", o.link.Addr, "--topics", topic).CombinedOutput(); err != nil {
			return nil, errors.Join(fmt.Errorf("create the mirror: %w\n%s", err, out), s.Stop())
		}
		return s, nil
	})
	if err != nil {
		return nil, errors.Join(err, stopSource())
	}
	s.AfterStop(stopSource)
	return s, nil
}

// startCopy creates a topic at the source, starts a server that copies it, and waits for the first records.
func (o *loads) startCopy(start func(topic string) (*peer.Server, error)) (*peer.Server, error) {
	c := load.Copy{Source: o.source.Addr, Topic: "copied-" + rand.Text(), Partitions: partitions, Size: size}
	// Retention bounds the disk space, and keeps more than one round.
	err := load.CreateTopic(c.Source, c.Topic, partitions, map[string]string{
		"retention.bytes": fmt.Sprint(2 * o.backlog * 1e6 / partitions), "segment.bytes": fmt.Sprint(64 << 20),
	})
	if err == nil {
		_, err = c.Fill(context.Background(), 1)
	}
	if err != nil {
		return nil, err
	}
	s, err := start(c.Topic)
	if err != nil {
		return nil, err
	}
	c.Target = s.Addr
	if err := c.Await(context.Background()); err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	o.copies[s] = c
	return s, nil
}

// catchUp returns a load in which the copy works through a backlog.
func (o *loads) catchUp(roundTrip time.Duration) runner.Load {
	return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		c, release := o.copies[t.Server], o.link.Hold()
		o.link.SetRoundTrip(roundTrip)
		filled, err := c.Fill(ctx, o.backlog*1e6)
		peer.Settle()
		count()
		began := time.Now()
		release()
		if err == nil {
			err = c.Await(ctx)
		}
		seconds := time.Since(began).Seconds()
		end()
		return load.Result{Records: filled.Records, Bytes: filled.Bytes, Seconds: seconds}, err
	}
}

// follow returns a load in which the copy follows a producer.
func (o *loads) follow(roundTrip time.Duration) runner.Load {
	return func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		o.link.SetRoundTrip(roundTrip)
		return o.copies[t.Server].Follow(ctx, steadyRate, t.Warmup, t.Duration, count, end)
	}
}
