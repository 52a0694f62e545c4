package stomp

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/stompclient"
)

// BenchmarkManySubscriptions starts subscriptions on one connection, acknowledges a message of each in
// a transaction, and ends them. The result ns/subscription should not grow with their number.
func BenchmarkManySubscriptions(b *testing.B) {
	for _, destination := range []string{"queue", "topic"} {
		for _, n := range []int{1000, 10_000} {
			b.Run(fmt.Sprintf("%s/%d", destination, n), func(b *testing.B) {
				_, address := start(b)
				for b.Loop() {
					useSubscriptions(stompclient.Connect(b, address), destination, n)
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/subscription")
			})
		}
	}
}

// useSubscriptions subscribes n times to one queue, or once to each of n topics.
func useSubscriptions(c *stompclient.Client, kind string, n int) {
	destination := func(i int) string {
		if kind == "queue" {
			return "destination:/queue/q"
		}
		return "destination:/topic/" + strconv.Itoa(i)
	}
	for i := range n {
		c.Ask(fmt.Sprintf("SUBSCRIBE|%s|id:%d|ack:client|prefetch-count:1|receipt:1", destination(i), i), "RECEIPT")
	}
	c.Send("BEGIN|transaction:t")
	for i := range n {
		c.Send("ACK|transaction:t|id:" + c.Ask("SEND|"+destination(i), "MESSAGE").Header("ack"))
	}
	c.Ask("COMMIT|transaction:t|receipt:1", "RECEIPT")
	for i := range n {
		c.Ask(fmt.Sprintf("UNSUBSCRIBE|id:%d|receipt:1", i), "RECEIPT")
	}
	c.Close()
}
