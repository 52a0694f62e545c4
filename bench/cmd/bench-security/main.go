// Command bench-security measures the cost of authentication, ACLs and TLS for Kafka clients.
// It compares Polylog with and without SCRAM, and Polylog with Apache Kafka over TLS.
package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

const (
	anonymous = "polylog, no login"
	kafka     = "kafka"

	user       = peer.User
	partitions = 6
)

func main() {
	b := &bench{options: runner.Flags()}
	b.options.Parse()
	var err error
	b.tls, err = peer.NewTLS()
	runner.ExitOn(err)
	b.options.Main(&runner.Comparison{
		Name: "kafka-security", Title: "What SCRAM and TLS cost Kafka clients",
		About: "Clients of “polylog” log in with SCRAM-SHA-256 and are checked against a prefixed ACL; kafka has TLS, but no login and no authorizer. " +
			"Both use TLS 1.3 with AES-128-GCM. Polylog syncs all that it acknowledges; kafka acknowledges before any sync.",
		Start: b.startPolylog, Lines: b.lines(),
		Peers: []runner.Peer{
			{Columns: []string{anonymous}, Start: func(dir string) (*peer.Server, error) { return peer.StartPolylog(b.options.Program(), dir) }},
			{Columns: []string{kafka}, Start: b.startKafka},
		},
	})
}

type bench struct {
	options *runner.Options
	tls     *peer.TLS
	topics  int // number created so far
}

func (b *bench) startPolylog(program, dir string) (*peer.Server, error) {
	s, err := peer.StartPolylogTLS(program, dir, b.tls)
	if err != nil {
		return nil, err
	}
	if err := s.AddUser(); err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

func (b *bench) startKafka(dir string) (*peer.Server, error) {
	return peer.StartKafkaTLS(b.options.Cache, dir, b.tls)
}

// workload is one of bench-kafka's loads. If fetch is set, produce only fills the topic.
type workload struct {
	name    string
	produce load.Produce
	fetch   bool
}

var workloads = []workload{
	{"produce, 64 connections, one at a time, 100 B", load.Produce{Connections: 64, InFlight: 1, Records: 1, Size: 100}, false},
	{"produce, 6 connections, 650 x 100 B, 5 in flight", load.Produce{Connections: 6, InFlight: 5, Records: 650, Size: 100}, false},
	{"fetch the tail, 6 connections, 1 MiB", load.Produce{Connections: 6, InFlight: 5, Records: 650, Size: 100, Requests: 75}, true},
}

func (b *bench) lines() (lines []runner.Line) {
	for _, w := range workloads {
		lines = append(lines,
			runner.Line{Name: "SCRAM: " + w.name, Load: b.load(w, false), Without: []string{kafka}},
			runner.Line{Name: "TLS: " + w.name, Load: b.load(w, true), Without: []string{anonymous}})
	}
	return lines
}

func (b *bench) load(w workload, encrypted bool) runner.Load {
	return func(ctx context.Context, t runner.Target, count, end func()) (_ load.Result, err error) {
		b.topics++
		p := w.produce
		p.Addr, p.Topic, p.Partitions = t.Server.Addr, fmt.Sprint(user, b.topics), partitions
		if encrypted {
			p.Addr, p.Security.TLS = t.Server.KafkaTLS, b.tls.Client
		}
		if t.Column != anonymous && t.Column != kafka {
			p.Security.SASL = scram.Auth{User: user, Pass: user}.AsSha256Mechanism()
		}
		if err := load.CreateTopic(t.Server.Addr, p.Topic, partitions, nil); err != nil {
			return load.Result{}, err
		}
		defer func() { err = errors.Join(err, load.DeleteTopic(t.Server.Addr, p.Topic)) }()
		if !w.fetch {
			p.Warmup, p.Duration = t.Warmup, t.Duration
			return p.Run(ctx, count, end)
		}
		if _, err := p.Run(ctx, func() {}, func() {}); err != nil {
			return load.Result{}, err
		}
		return load.Fetch{
			Addr: p.Addr, Security: p.Security, Topic: p.Topic, Partitions: partitions, Connections: partitions, MaxBytes: 1 << 20, Size: p.Size,
			Warmup: t.Warmup, Duration: t.Duration,
		}.Run(ctx, count, end)
	}
}
