// Command bench-groups lets members join a large consumer group (KIP-848) on Polylog and
// on Apache Kafka, on one machine in one run, and writes a page of results.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/polylog-mq/polylog/bench/compare"
	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
)

const about = "The group has one member per partition once the last %d have joined, one at a time; that takes as long as it takes, " +
	"whatever duration is named above. Both servers have their defaults: a heartbeat every 5 s, and only Polylog syncs. " +
	"The first line is the time from a new member's first request to its partition; its requests are all heartbeats and fetches. " +
	"The second is the time from sending to reading of the records meanwhile, one a second in each partition. " +
	"A run fails if a join takes a partition from more than one member."

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "bench-groups:", err)
		os.Exit(1)
	}
}

func run() error {
	o := compare.Flags()
	members := flag.Int("members", 1000, "members of the group in the end, and partitions of its topic")
	joins := flag.Int("joins", 7, "how many of them join one at a time and are measured")
	flag.Parse()
	if *joins < 1 || *joins >= *members {
		return errors.New("-joins must be at least 1 and less than -members")
	}
	c := compare.Comparison{
		Name: "groups", Title: "A member joins a large consumer group", About: fmt.Sprintf(about, *joins),
		Lines: lines(*members, *joins),
		Peers: []compare.Peer{{Columns: []string{"kafka"}, Start: func(dir string) (*peer.Server, error) {
			lib, err := peer.InstallKafka(o.Cache)
			if err != nil {
				return nil, err
			}
			return peer.StartKafka(lib, dir)
		}}},
	}
	return c.Run(o)
}

// lines returns the two lines that one load gives.
func lines(members, joins int) []compare.Line {
	runs, meanwhile := 0, map[string]load.Result{}
	join := func(ctx context.Context, t compare.Target, count, end func()) (load.Result, error) {
		runs++
		delete(meanwhile, t.Column)
		r := load.Rebalance{Addr: t.Server.Addr, Topic: fmt.Sprint("rebalance-", runs), Partitions: members, Joins: joins}
		if err := load.CreateTopic(r.Addr, r.Topic, members, nil); err != nil {
			return load.Result{}, err
		}
		joined, records, err := r.Run(ctx, count, end)
		if err == nil {
			meanwhile[t.Column] = records
		}
		return joined, errors.Join(err, load.DeleteTopic(r.Addr, r.Topic))
	}
	read := func(_ context.Context, t compare.Target, _, _ func()) (load.Result, error) {
		records, ok := meanwhile[t.Column]
		if !ok {
			return records, errors.New("the joins were not measured")
		}
		return records, nil
	}
	return []compare.Line{
		{Name: fmt.Sprintf("joins to %d members, one at a time", members), Load: join},
		{Name: "records read during the joins", Load: read},
	}
}
