// Command demo starts a server in a temporary folder, and runs a small shop on it, so that the
// console has something to show. Ctrl-C stops both and removes the folder.
//
//	make demo                # on the default ports
//	make demo PORTS=20000    # on 20000 to 20007
//
// Each protocol's clients are in a file of their own. definitions.json has their topics, queues
// and streams, and shop.sql the queries.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// restartPause is the time between a service's failure and its next start.
const restartPause = 5 * time.Second

// services are the shop's clients by name. Each runs until it fails or its context ends.
var services = map[string]func(context.Context, *server) error{
	"checkout":    checkout,
	"warehouse":   warehouse,
	"analytics":   analytics,
	"web-till":    till("/", storeWeb),
	"outlet-till": till("outlet", storeOutlet),
	"cashier":     cashier,
	"bookkeeper":  bookkeeper,
	"notifier":    notifier,
	"mailer":      mailer,
	"website":     website,
	"dispatcher":  dispatcher,
	"packer":      packer,
	"carrier":     carrier,
	"roaster":     roaster,
}

const welcome = `
The shop is open. Look around in the console:

  http://%[1]s

The group analytics falls behind within a minute, and a few payments and emails fail on purpose.
After an hour, the traffic slows to a tenth. Try, in another terminal:

  export POLYLOG_HTTP=http://%[1]s POLYLOG_BROKERS=%[2]s
  %[3]s consume orders --num 3
  %[3]s consume shipments --num 3   # a Redis stream, read by a Kafka client
  %[3]s consume stock --num 3 --decode   # Avro
  %[3]s group describe analytics
  %[3]s sql -e 'SELECT * FROM page_views;'   # counted from a Kinesis stream
  %[3]s queue redrive payments.failed --to payments --edit 'currency="EUR"'

Ctrl-C stops the server and removes %[4]s.
`

func main() {
	binary := flag.String("polylog", "bin/polylog", "the server's binary")
	listeners := defaultListeners()
	flag.Func("ports", "the first of eight ports to use instead of the default ones; 0 takes free ones", listeners.moveTo)
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, *binary, listeners, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

// run serves the shop until ctx ends or the server exits.
func run(ctx context.Context, binary string, listeners addresses, out io.Writer) error {
	dir, err := os.MkdirTemp("", "polylog-demo-")
	if err != nil {
		return fmt.Errorf("create the data folder: %w", err)
	}
	err = withServer(ctx, binary, dir, listeners, func(ctx context.Context, s *server) error {
		if err := setUp(ctx, s); err != nil {
			return fmt.Errorf("set up the shop: %w", err)
		}
		var all sync.WaitGroup
		for name, service := range services {
			all.Go(func() { keepRunning(ctx, s, name, service) })
		}
		fmt.Fprintf(out, welcome, s.at["http"], s.at["kafka"], binary, dir)
		all.Wait()
		return nil
	})
	if ctx.Err() != nil {
		err = nil // Ctrl-C has interrupted the start
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// keepRunning restarts a service after each failure, because a visitor may close its connection
// in the console.
func keepRunning(ctx context.Context, s *server, name string, service func(context.Context, *server) error) {
	for {
		attempt, cancel := context.WithCancel(ctx)
		err := service(attempt, s)
		cancel()
		if !pause(ctx, restartPause) {
			return
		}
		fmt.Fprintf(os.Stderr, "demo: restarting %s, which has failed: %v\n", name, err)
	}
}

// pause waits for d, and returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
