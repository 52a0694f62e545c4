package rabbit_test

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/testkit/cputime"
)

// BenchmarkPublishInTurn publishes to queues round-robin, with confirms, in bursts as large as
// the read buffer. cpu-ns/msg is the total CPU time of the session, the broker and the
// in-memory store.
func BenchmarkPublishInTurn(b *testing.B) {
	for _, queues := range []int{1, 10, 1000} {
		b.Run(fmt.Sprint(queues, " queues"), func(b *testing.B) {
			p := open(b, server(b, openBroker(b), nil))
			p.channel(1)
			for i := range queues {
				p.send(1, &wire.QueueDeclare{Queue: fmt.Append(nil, "q", i), Durable: true})
				expect[wire.QueueDeclareOk](p, 1)
			}
			p.send(1, &wire.ConfirmSelect{})
			expect[wire.ConfirmSelectOk](p, 1)
			var burst []byte
			n := 0
			for i := 0; len(burst) < rabbit.MaxReadBuffer-256; i++ {
				m := &wire.BasicPublish{RoutingKey: fmt.Append(nil, "q", i%queues)}
				burst = append(burst, message0(1, m, field.Properties{}, "twelve bytes")...)
				n++
			}
			before := cputime.Used()
			b.ResetTimer()
			published := 0
			for ; published < b.N; published += n {
				p.raw(burst)
				for p.s.OverLimit() {
					p.s.AwaitPending()
				}
				p.s.TakeOutput(nil)
			}
			p.s.AwaitPending()
			b.StopTimer()
			cpu := cputime.Used() - before
			b.ReportMetric(float64(cpu)/float64(published), "cpu-ns/msg")
			b.ReportMetric(0, "ns/op")
		})
	}
}
