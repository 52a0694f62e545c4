// Command bench-kafka compares Polylog with Apache Kafka, both with Kafka's defaults and with a
// sync after each append.
package main

import (
	"flag"
	"time"

	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

// options holds the command's flags.
type options struct {
	*runner.Options
	sustained time.Duration
	restartGB float64
}

// Upper bounds for -sustained and -restart-gb in a run with -budget.
const (
	budgetSustained = 5 * time.Second
	budgetRestartGB = 1
)

func main() {
	o := options{Options: runner.Flags()}
	flag.DurationVar(&o.sustained, "sustained", 15*time.Second, "measured time of each round of the sustained load")
	flag.Float64Var(&o.restartGB, "restart-gb", 3, "gigabytes of values that a server holds when it is killed and restarted")
	o.Alias("skip-kafka", "skip-peers")
	o.Parse()
	if o.Budget > 0 {
		o.sustained, o.restartGB = min(o.sustained, budgetSustained), min(o.restartGB, budgetRestartGB)
	}
	o.Main(&runner.Comparison{
		Name: "kafka", Title: "Polylog and Apache Kafka, side by side",
		About: "Polylog syncs everything that it acknowledges; kafka has its defaults and acknowledges before any sync; " +
			"“kafka, synced” has flush.messages=1. In the restart line, latency is the time from the new process to the first acknowledged record.",
		FirstAck: firstAck, Lines: o.lines(),
		Peers: []runner.Peer{{
			Columns: []string{unsynced, synced},
			Start:   func(dir string) (*peer.Server, error) { return peer.StartKafka(o.Cache, dir) },
		}},
	})
}
