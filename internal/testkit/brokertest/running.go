package brokertest

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/store"
)

// Running returns an in-memory broker that runs on its own goroutines and the real clock until
// the test ends. It is for callers that block. Authorization is disabled.
func Running(tb testing.TB) *broker.Broker {
	tb.Helper()
	quiet := slog.New(slog.DiscardHandler)
	st, err := store.Open(store.Options{FS: vfs.NewMem(), Dir: "data", WALFileSize: 4 << 20, Logger: quiet})
	if err != nil {
		tb.Fatal(err)
	}
	host := replica.New(replica.Options{Node: 1, Store: st, Logger: quiet, Fatal: func(err error) { tb.Error(err) }})
	b, err := broker.Open(broker.Options{Store: st, Host: host, Shards: 3, Logger: quiet, Policy: access.Policy{Insecure: true}})
	if err != nil {
		tb.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { host.Run(ctx) })
	running.Go(func() { _ = st.Run(ctx) })
	tb.Cleanup(func() {
		<-b.Drain()
		cancel()
		running.Wait()
		host.Close()
		if err := st.Close(); err != nil {
			tb.Error(err)
		}
	})
	<-b.Ready()
	return b
}
