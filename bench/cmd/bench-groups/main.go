// Command bench-groups compares joining a large consumer group (KIP-848) on Polylog and on
// Apache Kafka.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const about = "The group has one member per partition once the last %d have joined, one at a time; a round lasts until they have, " +
	"regardless of the duration above. Both servers have their defaults: a heartbeat every 5 s, and only Polylog syncs. " +
	"The first line is the time from a new member's first request to its partition; its requests are all heartbeats and fetches. " +
	"The second is the time from sending to reading of the records meanwhile, one a second in each partition. " +
	"A run fails if a join takes a partition from more than one member."

func main() {
	o := runner.Flags()
	members := flag.Int("members", 1000, "final number of members, and of partitions")
	joins := flag.Int("joins", 3, "number of members that join one at a time and are measured")
	o.Parse()
	if *joins < 1 || *joins >= *members {
		runner.ExitOn(errors.New("-joins must be at least 1 and less than -members"))
	}
	o.Main(&runner.Comparison{
		Name: "groups", Title: "A member joins a large consumer group", About: fmt.Sprintf(about, *joins),
		Lines: lines(*members, *joins),
		Peers: []runner.Peer{{
			Columns: []string{"kafka"},
			Start:   func(dir string) (*peer.Server, error) { return peer.StartKafka(o.Cache, dir) },
		}},
	})
}

// lines returns two lines that come from one load. The second line reports the samples that the
// rounds of the first line have saved.
func lines(members, joins int) []runner.Line {
	topics, saved := 0, map[string][]load.Result{}
	rebalance := func(ctx context.Context, t runner.Target, joins int, count, end func()) (joined, records load.Result, err error) {
		topics++
		r := load.Rebalance{Addr: t.Server.Addr, Topic: fmt.Sprint("rebalance-", topics), Partitions: members, Joins: joins}
		if err := load.CreateTopic(r.Addr, r.Topic, members, nil); err != nil {
			return joined, records, err
		}
		joined, records, err = r.Run(ctx, count, end)
		return joined, records, errors.Join(err, load.DeleteTopic(r.Addr, r.Topic))
	}
	// The time of a join depends mostly on the heartbeat interval, so the warm-up uses the
	// records' results to decide when the server has stopped getting faster.
	warm := func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		_, records, err := rebalance(ctx, t, 1, count, end)
		return records, err
	}
	join := func(ctx context.Context, t runner.Target, count, end func()) (load.Result, error) {
		joined, records, err := rebalance(ctx, t, joins, count, end)
		if err == nil {
			saved[t.Column] = append(saved[t.Column], records)
		}
		return joined, err
	}
	read := func(_ context.Context, t runner.Target, _, _ func()) (load.Result, error) {
		rounds := saved[t.Column]
		if len(rounds) == 0 {
			return load.Result{}, errors.New("the joins were not measured")
		}
		saved[t.Column] = rounds[1:]
		return rounds[0], nil
	}
	return []runner.Line{
		{Name: fmt.Sprintf("joins to %d members, one at a time", members), Load: join, WarmWith: warm},
		{Name: "records read during the joins", Load: read, NoWarmup: true},
	}
}
