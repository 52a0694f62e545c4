// Command bench-amqp compares Polylog with RabbitMQ's classic and quorum queues.
package main

import (
	"flag"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/bench/amqp"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

// options are the command's flags.
type options struct {
	*runner.Options
	queuing                time.Duration
	queued, idle, declared int
}

// queuingShare limits -queuing to this fraction (1/n) of -budget.
const queuingShare = 10

// The columns: one for each RabbitMQ queue type, and one for amqp.Bare.
const (
	classic = "rabbitmq, classic"
	quorum  = "rabbitmq, quorum"
	bare    = "bare server"
)

func main() {
	o := options{Options: runner.Flags()}
	flag.IntVar(&o.queued, "queued", 500_000, "messages in the line about queued messages")
	flag.DurationVar(&o.queuing, "queuing", 5*time.Minute, "time limit for publishing -queued messages; a slower server is measured with fewer")
	flag.IntVar(&o.idle, "idle", 10_000, "connections in the line about idle connections; the limit on open files must be higher")
	flag.IntVar(&o.declared, "declared", 2000, "queues in the line about declaring queues")
	skipRabbit := flag.Bool("skip-rabbitmq", false, "leave RabbitMQ out")
	bareAddr := flag.String("bare", "", "internal: run as the bare server on this address, with files in -scratch")
	rabbit := o.NeutralString("rabbitmq-server", "rabbitmq-server", "path of rabbitmq-server, or its name on PATH")
	protocol := o.NeutralString("protocol", "0-9-1", "version of AMQP: 0-9-1, or 1.0, which has its own report and needs RabbitMQ 4")
	o.SetFirstWarmup(10 * time.Second) // Erlang compiles its code when it loads it
	o.Parse()
	if *bareAddr != "" {
		runner.ExitOn(amqp.Bare(*bareAddr, o.Scratch))
		return
	}
	if o.Budget > 0 {
		o.queuing = min(o.queuing, o.Budget/queuingShare)
	}
	c := &runner.Comparison{
		Name: "amqp", Title: "Polylog and RabbitMQ, side by side", About: "Messages are persistent and confirmed.",
		Peers: []runner.Peer{{Columns: []string{bare}, Start: peer.StartBare}}, Bare: bare,
	}
	all, columns := lines(o), []string{classic, quorum}
	switch *protocol {
	case "0-9-1":
	case "1.0":
		c = &runner.Comparison{
			Name:  "amqp10",
			Title: "Polylog and RabbitMQ over AMQP 1.0",
			About: "Messages are durable and unsettled, and consumers accept each one.",
		}
		all, columns = lines10(), []string{quorum}
	default:
		runner.ExitOn(fmt.Errorf("unknown -protocol %q; use 0-9-1 or 1.0", *protocol))
	}
	if !*skipRabbit {
		c.Peers = append(c.Peers, runner.Peer{
			Columns: columns,
			Start:   func(dir string) (*peer.Server, error) { return peer.StartRabbitMQ(*rabbit, dir) },
		})
	}
	for _, l := range all {
		c.Lines = append(c.Lines, l.row())
	}
	o.Main(c)
}
