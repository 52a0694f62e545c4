// Command bench-redis compares Polylog's streams with Redis at three durability settings.
package main

import (
	"flag"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

// The report's column names for Redis, one per durability setting.
const (
	always   = "redis always"
	everysec = "redis everysec"
	volatile = "redis no AOF"
)

func main() {
	o := loads{Options: runner.Flags()}
	flag.IntVar(&o.millions, "millions", 5, "entries of the large stream, in millions")
	o.server = o.NeutralString("redis-server", "redis-server", "path of redis-server, or its name on PATH; redis-benchmark must be in the same folder or on PATH")
	o.SetFirstWarmup(5 * time.Second) // neither server compiles code while it runs
	o.Parse()
	var err error
	o.benchmarkTool, err = peer.FindRedisBenchmark(*o.server)
	runner.ExitOn(err)
	o.Main(o.comparison())
}

func (o loads) comparison() *runner.Comparison {
	redis := func(column, fsync string) runner.Peer {
		return runner.Peer{
			Columns: []string{column},
			Start:   func(dir string) (*peer.Server, error) { return peer.StartRedis(*o.server, dir, fsync) },
		}
	}
	line := func(name string, w work) runner.Line {
		return runner.Line{Name: name, Load: w.load}
	}
	large := line(fmt.Sprintf("XRANGE of 100, anywhere in %d million", o.millions), nil)
	large.Load, large.Setup = nil, o.largeStream
	return &runner.Comparison{
		Name: "redis", Title: "Polylog and Redis, side by side",
		About: "Polylog and Redis with appendfsync always sync before they answer; with everysec a crash loses about a second, " +
			"without AOF everything. Redis never rewrites its file here. Entries have one field of 100 B, and 50 clients work on one stream: " +
			"those of redis-benchmark where the line says so, else of go-redis. In the lines with MULTI, each client has keys of its own. " +
			"Memory is compared while the large stream is there.",
		Peers: []runner.Peer{redis(always, "always"), redis(everysec, "everysec"), redis(volatile, "")},
		Lines: []runner.Line{
			line("XADD, redis-benchmark, pipeline 1", o.tool(1, 80_000)),
			line("XADD, redis-benchmark, pipeline 16", o.tool(16, 500_000)),
			line("XADD, redis-benchmark, pipeline 64", o.tool(64, 800_000)),
			line("XADD, pipeline 1", o.adds(1, 0)),
			line("XADD, pipeline 16", o.adds(16, 0)),
			line("XADD MAXLEN ~, pipeline 64", o.adds(64, 100_000)),
			line("MULTI, XADD to three streams, 1 client", o.transactions(1, threeStreams)),
			line("MULTI, XADD to three streams, 50 clients", o.transactions(clients, threeStreams)),
			line("MULTI, XADD and INCR, 1 client", o.transactions(1, streamAndCounter)),
			line("MULTI, XADD and INCR, 50 clients", o.transactions(clients, streamAndCounter)),
			line("XREADGROUP and XACK, 1 at a time", o.group(1, 40_000)),
			line("XREADGROUP and XACK, 100 at a time", o.group(100, 500_000)),
			line("XREAD, 100 blocked readers", o.fanOut),
			large,
		},
	}
}
