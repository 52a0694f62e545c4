// Command bench-production measures the conditions in which servers usually run: a cloud disk, three
// nodes, TLS, logins and signatures. Each group of lines has its own page.
package main

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/bench/clouddisk"
	"github.com/polylog-mq/polylog/bench/peer"
	"github.com/polylog-mq/polylog/bench/runner"
)

// jvmWarmup is the runner.Peer.WarmupFactor of one JVM.
const jvmWarmup = 6

// loads builds the workloads, each of which is one line of a report.
type loads struct {
	*runner.Options
	sustain  time.Duration
	rabbitMQ *string // -rabbitmq-server
	tls      *peer.TLS
	topics   int // number created so far
}

func main() {
	clouddisk.ServeIfChild()
	l := &loads{Options: runner.Flags()}
	groups := []string{"disk", "kafka", "amqp", "sqs", "tls", "replication"}
	builders := []func() *runner.Comparison{l.disk, l.kafkaCluster, l.amqpCluster, l.signedSQS, l.tlsCost, l.replicationCost}
	flag.DurationVar(&l.sustain, "sustain", 3*time.Second, "measured time of a round on the modelled disk, in place of -duration")
	l.rabbitMQ = l.NeutralString("rabbitmq-server", "rabbitmq-server", "path of rabbitmq-server, or its name on PATH")
	chosen := l.NeutralString("group", strings.Join(groups, ","), "comma-separated groups of lines to run; each has its own page")
	l.SetFirstWarmup(5 * time.Second) // peers that compile code while they run get a multiple
	l.Parse()
	var err error
	l.tls, err = peer.NewTLS()
	runner.ExitOn(err)
	var all []*runner.Comparison
	for name := range strings.SplitSeq(*chosen, ",") {
		i := slices.Index(groups, name)
		if i < 0 {
			runner.ExitOn(fmt.Errorf("-group has %q; choose from %s", name, strings.Join(groups, ", ")))
		}
		all = append(all, builders[i]())
	}
	l.Main(all...)
}

// topicName returns an unused name, which peer.User may use.
func (l *loads) topicName() string {
	l.topics++
	return fmt.Sprint(peer.User, "-", l.topics)
}
