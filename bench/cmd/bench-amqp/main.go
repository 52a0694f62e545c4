// Command bench-amqp does the same AMQP work against Polylog and against
// RabbitMQ's classic and quorum queues, alternating, on one machine in one run,
// and writes what each did and what it cost.
package main

import (
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/polylog-mq/polylog/bench/amqp"
	"github.com/polylog-mq/polylog/bench/compare"
	"github.com/polylog-mq/polylog/bench/peer"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "bench-amqp:", err)
		os.Exit(1)
	}
}

// options are the command's flags.
type options struct {
	*compare.Options
	queuing                time.Duration
	queued, idle, declared int
	skipRabbit             bool
	bare                   string
}

// Under a budget a load lasts no longer than these, and a server has no more than
// one part in queuingShare of it to take the messages that are to be queued.
// lastSteps is kept for connections and declarations.
const (
	shortDuration = 2 * time.Second
	shortWarmup   = 700 * time.Millisecond
	queuingShare  = 5
	lastSteps     = 90 * time.Second
)

// The columns of RabbitMQ, by kinds of queues, and that of amqp.Bare.
const (
	classic = "rabbitmq, classic"
	quorum  = "rabbitmq, quorum"
	bare    = "bare server"
)

func run() error {
	o := options{Options: compare.Flags()}
	flag.IntVar(&o.queued, "queued", 10_000_000, "messages of the line about queued ones")
	flag.DurationVar(&o.queuing, "queuing", time.Hour, "time that a server has to take those; what it took by then is what is measured")
	flag.IntVar(&o.idle, "idle", 10_000, "connections of the line about idle ones; the limit of open files must be above that")
	flag.IntVar(&o.declared, "declared", 10_000, "queues of the line about declaring them")
	flag.DurationVar(&o.Budget, "budget", 0, "time for the whole run: loads are shortened, and rounds left out, to keep it; 0: as long as it takes")
	flag.BoolVar(&o.skipRabbit, "skip-rabbitmq", false, "leave RabbitMQ out")
	flag.StringVar(&o.bare, "bare", "", "measure nothing, but serve at this address as the bare server that a run starts, with files in -scratch")
	flag.Parse()
	if o.bare != "" {
		return amqp.Bare(o.bare, o.Scratch)
	}
	if o.Budget > 0 {
		o.Duration, o.Warmup = min(o.Duration, shortDuration), min(o.Warmup, shortWarmup)
		o.queuing = min(o.queuing, o.Budget/queuingShare)
		o.Deadline = time.Now().Add(o.Budget - 2*o.queuing - lastSteps)
	}
	c := compare.Comparison{
		Name: "amqp", Title: "Polylog and RabbitMQ, side by side", About: "Messages are persistent and confirmed.",
		Peers: []compare.Peer{{Columns: []string{bare}, Start: peer.StartBare}}, Bare: bare,
	}
	if !o.skipRabbit {
		c.Peers = append(c.Peers, compare.Peer{Columns: []string{classic, quorum}, Start: peer.StartRabbitMQ})
	}
	for _, l := range lines(o) {
		c.Lines = append(c.Lines, l.compared())
	}
	return c.Run(o.Options)
}
