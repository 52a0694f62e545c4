package brokertest

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
)

// BenchmarkDeclare declares queues one by one on a node that already has many queues.
func BenchmarkDeclare(b *testing.B) {
	for _, have := range []int{1000, 10_000, 100_000} {
		n := Start(b, Options{FS: vfs.NewMem(), Broker: func(o *broker.Options) { o.InFlight = 1 << 30 }})
		next := 0
		declare := func(count int) {
			for range count {
				n.DeclareQueue(nil, &broker.QueueSpec{Name: fmt.Sprint("q", next), Durable: true, Settings: queues.DefaultQueueSettings()},
					func(_ *queues.Queue, _ bool, err error) {
						if err != nil {
							b.Fatal(err)
						}
					})
				next++
			}
			n.Settle()
		}
		for next < have {
			declare(1000)
		}
		b.Run(fmt.Sprint(have), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				declare(1)
			}
		})
		n.Halt()
	}
}
