package cluster

import (
	"net"
	"strconv"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// gatedConn stops reading while its gate is set.
type gatedConn struct {
	net.Conn
	gate *atomic.Pointer[chan struct{}]
}

func (c gatedConn) Read(p []byte) (int, error) {
	if open := c.gate.Load(); open != nil {
		<-*open
	}
	return c.Conn.Read(p)
}

// A follower sends only as much as its memory budget allows to consumers that do not read. The
// consumers get the remaining messages once they read, unless the follower has disconnected
// them as stalled.
func TestAFollowerPausesDeliveriesBeyondItsBudget(t *testing.T) {
	t.Parallel()
	const consumers, size, most = 40, 8 << 20, 160 << 20
	servers := three(t, fewShards...)
	follower := servers[1]
	eventually(t, "node 1 is drained", func() bool {
		_, _, code := servers[2].CLI("", "cluster", "drain", "1")
		return code == 0
	})
	if _, errs, code := follower.CLI("", "config", "set", "memory.refuse-above", "512MiB"); code != 0 {
		t.Fatal(errs)
	}
	var gate atomic.Pointer[chan struct{}]
	arrived := make(chan string, consumers*consumers)
	connect := func() {
		conn, err := amqp.DialConfig(follower.AMQP(), amqp.Config{Dial: func(network, address string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(t.Context(), network, address)
			return gatedConn{c, &gate}, err
		}})
		check(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		ch, err := conn.Channel()
		check(t, err)
		check(t, ch.Qos(1, 0, false))
		deliveries := consume(t, ch, "large")
		go func() {
			for d := range deliveries {
				_ = d.Ack(false)
				arrived <- d.MessageId
			}
		}()
	}
	for range consumers {
		connect()
	}
	open := make(chan struct{})
	gate.Store(&open)
	publisher := channelAt(t, servers[2])
	check(t, publisher.Confirm(false))
	var peak float64
	for i := range consumers {
		m := amqp.Publishing{MessageId: strconv.Itoa(i), Body: make([]byte, size)}
		confirm, err := publisher.PublishWithDeferredConfirm("", "large", false, false, m)
		check(t, err)
		confirm.Wait()
		peak = max(peak, storeMetric(t, follower, `polylog_memory_reserved_bytes{for="answers"}`))
	}
	close(open)
	if peak < size || peak > most {
		t.Errorf("the follower has reserved %.0f MiB for answers", peak/(1<<20))
	}
	connect() // on a slow machine, the other consumers may all have been disconnected as stalled
	for seen := map[string]bool{}; len(seen) < consumers; {
		seen[next(t, arrived)] = true
	}
}
