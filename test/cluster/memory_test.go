package cluster

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/test/harness"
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

// checkReportsMemoryAlarm asks a node in the way of RabbitMQ's monitors.
func checkReportsMemoryAlarm(t *testing.T, s *harness.Server) {
	t.Helper()
	q, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.HTTP()+"/api/health/checks/local-alarms", nil)
	check(t, err)
	q.SetBasicAuth("guest", "guest")
	r, err := http.DefaultClient.Do(q)
	check(t, err)
	answer, err := io.ReadAll(r.Body)
	check(t, errors.Join(err, r.Body.Close()))
	if r.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(answer), `"resource":"memory"`) {
		t.Errorf("the check of alarms answers %d: %s", r.StatusCode, answer)
	}
}

// One node's memory alarm stops no publisher, not even its own. Once all nodes have one, publishers wait and
// consumers stay.
func TestOtherNodesTakeOverFromAMemoryAlarm(t *testing.T) {
	t.Parallel()
	servers := three(t, "--data-shards", "3")
	until(t, servers[1], "led by all nodes", spread)
	const queues = 6 // two in each shard
	var deliveries []<-chan amqp.Delivery
	for i := range queues {
		deliveries = append(deliveries, consume(t, channelAt(t, servers[2]), "jobs-"+strconv.Itoa(i)))
	}
	raiseAlarm := func(id uint64) { command(t, servers[id], "", "config", "set", "memory.refuse-above", "1MiB") }
	raiseAlarm(2)
	eventually(t, "node 1 names the alarm", func() bool {
		out, _, _ := servers[1].CLI("", "health")
		return strings.Contains(out, "node 2 has a memory alarm")
	})
	for id, s := range servers {
		publisher := channelAt(t, s)
		for i := range queues {
			sent := fmt.Sprintf("from node %d", id)
			check(t, publisher.Publish("", "jobs-"+strconv.Itoa(i), false, false, amqp.Publishing{Body: []byte(sent)}))
			if d := next(t, deliveries[i]); string(d.Body) != sent {
				t.Fatalf("queue %d delivers %q, want %q", i, d.Body, sent)
			}
		}
	}
	checkReportsMemoryAlarm(t, servers[2])

	raiseAlarm(3)
	until(t, servers[1], "led by node 1", func(s *status) bool { return s.Nodes[0].Leads == s.Nodes[0].Keeps })
	raiseAlarm(1)
	for id, s := range servers {
		eventually(t, fmt.Sprintf("node %d refuses messages", id), func() bool {
			out, _, _ := s.CLI("", "health")
			return strings.Contains(out, "messages are refused")
		})
	}
	check(t, channelAt(t, servers[2]).Publish("", "jobs-0", false, false, amqp.Publishing{Body: []byte("held")}))
	command(t, servers[3], "", "config", "set", "memory.refuse-above", "60%")
	// Node 3 has room now, but node 1 keeps its shards for a while, and would refuse these messages.
	eventually(t, "node 3 accepts messages", func() bool { return storeMetric(t, servers[3], "polylog_memory_low") == 0 })
	publisher := channelAt(t, servers[3])
	for i := 1; i < queues; i++ {
		check(t, publisher.Publish("", "jobs-"+strconv.Itoa(i), false, false, amqp.Publishing{Body: []byte("held")}))
	}
	for i := range queues {
		if d := next(t, deliveries[i]); string(d.Body) != "held" {
			t.Errorf("queue %d delivers %q", i, d.Body)
		}
	}
}
