// Command bench-redis does the same work on streams against Polylog and against Redis with
// three kinds of durability, alternating, on one machine in one run, and writes a page of
// results.
package main

import (
	"flag"
	"fmt"
	"os"

	"github.com/polylog-mq/polylog/bench/compare"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/report"
)

// The columns of Redis.
const (
	always   = "redis always"
	everysec = "redis everysec"
	volatile = "redis no AOF"
)

func main() {
	o := loads{Options: compare.Flags()}
	flag.IntVar(&o.millions, "millions", 10, "entries of the large stream, in millions")
	flag.Parse()
	if err := o.comparison().Run(o.Options); err != nil {
		fmt.Fprintln(os.Stderr, "bench-redis:", err)
		os.Exit(1)
	}
}

func (o loads) comparison() *compare.Comparison {
	redis := func(column, fsync string) compare.Peer {
		return compare.Peer{Columns: []string{column}, Start: func(dir string) (*peer.Server, error) { return peer.StartRedis(dir, fsync) }}
	}
	line := func(name string, w work) compare.Line {
		goals := []report.Goal{report.AtLeast(report.Speed, always, 1.5), report.AtLeast(report.Speed, everysec, 1)}
		return compare.Line{Name: name, Load: w.load, Goals: goals}
	}
	large := line(fmt.Sprintf("XRANGE of 100, anywhere in %d million", o.millions), o.pages)
	large.Once, large.Goals = true, append(large.Goals, report.AtMost(report.Memory, always, 0.1))
	return &compare.Comparison{
		Name: "redis", Title: "Polylog and Redis, side by side",
		About: "Polylog and Redis with appendfsync always sync before they answer; with everysec a crash loses about a second, " +
			"without AOF everything. Redis never rewrites its file here. Entries have one field of 100 B, and 50 clients work on one stream: " +
			"those of redis-benchmark where the line says so, else of go-redis. Memory is compared while the large stream is there.",
		Peers: []compare.Peer{redis(always, "always"), redis(everysec, "everysec"), redis(volatile, "")},
		Lines: []compare.Line{
			line("XADD, redis-benchmark, pipeline 1", o.tool(1, 80_000)),
			line("XADD, redis-benchmark, pipeline 16", o.tool(16, 500_000)),
			line("XADD, redis-benchmark, pipeline 64", o.tool(64, 800_000)),
			line("XADD, pipeline 1", o.adds(1, 0)),
			line("XADD, pipeline 16", o.adds(16, 0)),
			line("XADD MAXLEN ~, pipeline 64", o.adds(64, 100_000)),
			line("XREADGROUP and XACK, 1 at a time", o.group(1, 40_000)),
			line("XREADGROUP and XACK, 100 at a time", o.group(100, 500_000)),
			line("XREAD, 100 blocked readers", o.fanOut),
			large,
		},
	}
}
