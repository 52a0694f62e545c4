package main

import (
	"fmt"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/report"
	"github.com/polylog-mq/polylog/bench/runner"
)

// partitions is the default number of partitions of a line's topic.
const partitions = 6

// line is one row of the comparison: a workload on a new topic.
type line struct {
	name       string
	limit      report.Limit
	partitions int
	config     map[string]string // topic configuration
	alsoSynced bool              // the line also runs on "kafka, synced"
	keepTopic  bool              // the warm-up and all rounds share one topic
	noWarmup   bool              // see runner.Line.NoWarmup
	newCode    bool              // see runner.Line.NewCode
	prepare    []preparation
	load       workload
}

const mib = 1 << 20

// Batches of about 64 KB, which is typical for clients.
var (
	records100B = load.Produce{Connections: 6, InFlight: 5, Records: 650, Size: 100}
	records1KB  = load.Produce{Connections: 6, InFlight: 5, Records: 64, Size: 1000}
)

// backlogRequests is how many requests of records100B per connection make a backlog of about 1 GB.
const backlogRequests = 2500

// onePass reads each partition to its end.
var onePass = load.Fetch{Connections: 6, MaxBytes: mib, Size: 100, Once: true}

// The report's column names for Apache Kafka.
const (
	unsynced = "kafka"
	synced   = "kafka, synced"
)

func (o options) lines() (rows []runner.Line) {
	// The first line of each kind has many requests a second, so that the JVM compiles its code.
	backlog, slowBacklog, catchUp := fill(records100B, backlogRequests), fillAtHalfSpeed(records100B, backlogRequests), fetch(onePass)
	for _, l := range []line{
		{name: "produce, 64 connections, one at a time, 100 B", alsoSynced: true, load: produce(load.Produce{Connections: 64, InFlight: 1, Records: 1, Size: 100})},
		{name: "produce, 1 connection, one at a time, 100 B", alsoSynced: true, limit: report.SyncLatency, load: produce(load.Produce{Connections: 1, InFlight: 1, Records: 1, Size: 100})},
		{name: "produce, 1000 connections, one at a time, 100 B", load: produce(load.Produce{Connections: 1000, InFlight: 1, Records: 1, Size: 100})},
		{name: "produce, 6 connections, 650 x 100 B, 5 in flight", alsoSynced: true, limit: report.DiskWrite, load: produce(records100B)},
		{name: "produce, 6 connections, 64 x 1 KB, 5 in flight", alsoSynced: true, limit: report.DiskWrite, load: produce(records1KB)},
		{name: "produce, 6 connections, 1 x 100 KB, 5 in flight", limit: report.DiskWrite, load: produce(load.Produce{Connections: 6, InFlight: 5, Records: 1, Size: 100_000})},
		{name: "produce, 6 connections, 650 x 100 B, lz4", limit: report.DiskWrite, load: produce(compressed(load.LZ4))},
		{name: "produce, 6 connections, 650 x 100 B, zstd", limit: report.DiskWrite, load: produce(compressed(load.Zstd))},
		{name: "produce, 16 connections, 16 x 100 B, 1 partitions", partitions: 1, load: produce(spread)},
		{name: "produce, 16 connections, 16 x 100 B, 16 partitions", partitions: 16, load: produce(spread)},
		{name: "produce, 16 connections, 16 x 100 B, 256 partitions", partitions: 256, load: produce(spread)},
		{name: "open loop, 16 connections x 100/s, 100 B", alsoSynced: true, load: produce(load.Produce{Connections: 16, Records: 1, Size: 100, Rate: 100})},
		{name: "fan-out to 10 groups, 64 x 1 KB", newCode: true, limit: report.Loopback, load: flow(load.Produce{Connections: 2, InFlight: 2, Records: 64, Size: 1000}, 10)},
		{name: "open loop, end to end, 1k records/s", load: endToEnd(1, 62.5)},
		{name: "open loop, end to end, 10k records/s", alsoSynced: true, load: endToEnd(1, 625)},
		{name: "open loop, end to end, 50k records/s", load: endToEnd(10, 312.5)},
		{name: "fetch the tail, 6 connections, 1 MiB", limit: report.Loopback, prepare: []preparation{fill(records100B, 75)}, load: fetch(load.Fetch{Connections: 6, MaxBytes: mib, Size: 100})},
		{name: "fetch, 6 connections, 1 MiB", limit: report.Loopback, prepare: []preparation{fill(records100B, 2000)}, load: fetch(load.Fetch{Connections: 6, MaxBytes: mib, Size: 100})},
		// Polylog's cache grows for consumers that it knows, so one that it has never seen has its own line.
		{name: "catch up from level 0, first lagging consumer", limit: report.Loopback, noWarmup: true, prepare: []preparation{resetCache, backlog}, load: catchUp},
		{name: "catch up from level 0, first consumer, written at half speed", limit: report.Loopback, noWarmup: true, prepare: []preparation{resetCache, slowBacklog}, load: catchUp},
		{name: "catch up from level 0, later lagging consumers", limit: report.Loopback, prepare: []preparation{backlog}, load: catchUp},
		{name: "catch up after a group's first pause", limit: report.Loopback, noWarmup: true, prepare: []preparation{resetCache}, load: withPausedGroup(resume)},
		{name: "produce during a group's first pause, 650 x 100 B", limit: report.DiskWrite, noWarmup: true, prepare: []preparation{resetCache}, load: withPausedGroup(writeBacklog)},
		{name: "second pass over 1.5 GB", limit: report.Loopback, noWarmup: true, prepare: []preparation{resetCache, fill(records100B, 3850), unmeasured(catchUp)}, load: catchUp},
		{name: "catch up from level 1, 32 partitions of 5 KB batches", limit: report.Loopback, partitions: 32, prepare: []preparation{fill(small, 2500), awaitRewrite}, load: fetch(load.Fetch{Connections: 32, MaxBytes: mib, Size: 1000, Once: true})},
		{name: "produce and consume at once, 650 x 100 B", limit: report.DiskWrite, load: flow(records100B, 1)},
		{name: "transactions of 1000 x 100 B, 4 clients (franz-go)", newCode: true, alsoSynced: true, load: transactions(load.Transactions{Clients: 4, Records: 1000, Size: 100})},
		{name: "franz-go produce, 100 B", limit: report.DiskWrite, load: client(load.Client{Size: 100})},
		{name: "franz-go consume, 100 B", limit: report.Loopback, load: client(load.Client{Size: 100, Consume: true})},
		{name: "ProducerPerformance, 100 B", limit: report.DiskWrite, noWarmup: true, load: o.java(load.Java{Size: 100, Rate: 400_000})},
		{name: "sustained, retention deletes, 64 x 1 KB", limit: report.DiskWrite, noWarmup: true, config: retention, load: sustained(records1KB, o.sustained)},
		{name: "catch up from level 0, cold", limit: report.Loopback, noWarmup: true, prepare: []preparation{backlog, resetCache, dropPageCache}, load: catchUp},
		// Kafka takes minutes to create and delete this many partitions.
		{name: "produce, 16 connections, 16 x 100 B, 10000 partitions", partitions: 10_000, keepTopic: true, load: produce(spread)},
	} {
		rows = append(rows, l.row())
	}
	return append(rows, runner.Line{
		Name:     fmt.Sprintf("restart after kill -9 with %g GB", o.restartGB),
		Load:     o.restart,
		NoWarmup: true,
		Without:  []string{synced},
	})
}

// spread is a load whose cost should not grow with the number of partitions.
var spread = load.Produce{Connections: 16, InFlight: 2, Records: 16, Size: 100, Spread: true}

// small is a load that writes a few records to each partition at a time. Polylog later rewrites
// these small batches into segments.
var small = load.Produce{Connections: 64, InFlight: 2, Records: 5, Size: 1000, Spread: true}

// retention keeps 64 MiB of each partition.
var retention = map[string]string{"retention.bytes": "67108864", "segment.bytes": "16777216"}

func compressed(c load.Codec) load.Produce {
	p := records100B
	p.Codec = c
	return p
}
