// Command bench-sql compares Polylog's streaming SQL with Kafka Streams and Flink SQL on the Nexmark queries.
package main

import (
	"context"
	"flag"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/nexmark"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/report"
	"github.com/polylog-mq/polylog/bench/runner"
)

// The report's column names for the peers.
const (
	streams = nexmark.KafkaStreams
	flink   = nexmark.Flink
)

func main() {
	o := &loads{Options: runner.Flags()}
	flag.IntVar(&o.events, "events", 100_000, "events in each round of a query, and in each step of its warm-up")
	group := o.NeutralString("group", "", "run only the queries that are stateless, or only those that are stateful; each group has its own page")
	o.SetFirstWarmup(20 * time.Second)
	o.Parse()
	switch *group {
	case "":
		o.Main(o.stateless(), o.stateful())
	case "stateless":
		o.Main(o.stateless())
	case "stateful":
		o.Main(o.stateful())
	default:
		runner.ExitOn(fmt.Errorf("-group is %q; write stateless or stateful", *group))
	}
}

// comparison returns a comparison with a line for each query.
func (o *loads) comparison(name, title string, queries []nexmark.Query) *runner.Comparison {
	c := &runner.Comparison{
		Name: name, Title: title + " on Polylog, Kafka Streams and Flink SQL", Mean: &report.Mean{},
		About: fmt.Sprintf("All three process exactly once, and each peer has a Polylog server of its own as its broker. "+
			"CPU time and memory are those of engine and broker together. A round of a query is not timed: it is a backlog of %d JSON events "+
			"in 4 partitions, from the moment at which a running job can see them until it has committed their results. "+
			"Only the events that the query reads are written and counted. A query has figures only if the outputs of its rounds are equal on all servers that ran it. "+
			"Kafka Streams commits every 100 ms, so its records per second include a wait of up to that time per commit on the way; "+
			"Flink takes one checkpoint, at the end of the round. [The README](../README.md#streaming-sql) has the peers' settings.", o.events),
		Peers: []runner.Peer{
			{Columns: []string{streams}, Start: func(dir string) (*peer.Server, error) { return nexmark.StartKafkaStreams(o.Cache, o.Program(), dir) }},
			{Columns: []string{flink}, Start: func(dir string) (*peer.Server, error) { return nexmark.StartFlink(o.Cache, o.Program(), dir) }},
		},
	}
	for _, q := range queries {
		line := o.query(q)
		c.Lines, c.Mean.Lines = append(c.Lines, line), append(c.Mean.Lines, line.Name)
	}
	return c
}

func (o *loads) stateless() *runner.Comparison {
	c := o.comparison("sql-stateless", "Nexmark without state", nexmark.Stateless)
	c.About += " The delay from input to output ends at a read_committed consumer; for that line, Flink takes a checkpoint every 100 ms. " +
		"Idle figures are taken before the first query."
	c.FirstAck = func(ctx context.Context, s *peer.Server) error {
		if err := load.CreateTopic(nexmark.Broker(s), "first", 1, nil); err != nil {
			return err
		}
		return load.FirstAck(ctx, nexmark.Broker(s), "first")
	}
	peers := []string{streams, flink}
	c.Lines = append(c.Lines,
		runner.Line{Name: fmt.Sprintf("open loop, input to output of q0, %d a second", steadyRate), Setup: delay},
		runner.Line{Name: "open loop, producers alone", Load: produce, Without: peers},
		runner.Line{Name: "open loop, producers during a backfill", Setup: o.backfill, NoWarmup: true, Without: peers})
	return c
}

func (o *loads) stateful() *runner.Comparison {
	c := o.comparison("sql-stateful", "Nexmark with state", nexmark.Stateful)
	c.Lines = append(c.Lines, runner.Line{Name: "pull query by key, one at a time", Setup: o.pull, Without: []string{streams, flink}})
	return c
}
