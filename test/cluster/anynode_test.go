package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestAnyNode: features that rely on one process's memory work at a node that leads nothing,
// and between clients of different nodes.
func TestAnyNode(t *testing.T) { //nolint:tparallel // the cases share one cluster, in order
	t.Parallel()
	servers := three(t)
	until(t, servers[1], "led by all nodes", spread)
	eventually(t, "node 1 is drained", func() bool {
		_, _, code := servers[2].CLI("", "cluster", "drain", "1")
		return code == 0
	})
	for _, c := range []struct {
		name string
		test func(t *testing.T, follower, other *harness.Server)
	}{
		{"direct replies", directReplies},
		{"counts", counts},
		{"order after requeues", requeueOrder},
		{"full queues", fullQueues},
		{"transactions in a queue", transactionsInQueue},
		{"connections", connections},
		{"SNS topics", snsTopics},
		{"order of a FIFO topic", snsOrder},
		{"shovel", oneShovel},
		{"queues of a dead node", queuesOfADeadNode}, // must run last, because it kills the follower
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, servers[1], servers[2]) })
	}
}

// next returns the next value from a channel.
func next[T any](t *testing.T, from <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-from:
	case <-time.After(patience):
		t.Fatal("nothing arrives")
	}
	return v
}

// consume declares a durable queue and consumes it with acknowledgements.
func consume(t *testing.T, ch *amqp.Channel, queue string) <-chan amqp.Delivery {
	t.Helper()
	_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
	check(t, err)
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	check(t, err)
	return deliveries
}

// manage sends a request to the management API until it succeeds with an answer that
// contains all of want.
func manage(t *testing.T, s *harness.Server, method, path, body string, want ...string) (answer []byte) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s %s answers %q", method, path, want), func() bool {
		q, err := http.NewRequestWithContext(t.Context(), method, s.HTTP()+path, strings.NewReader(body))
		check(t, err)
		q.SetBasicAuth("guest", "guest")
		q.Header.Set("Content-Type", "application/json")
		r, err := http.DefaultClient.Do(q)
		check(t, err)
		answer, err = io.ReadAll(r.Body)
		check(t, errors.Join(err, r.Body.Close()))
		return r.StatusCode < 300 && !slices.ContainsFunc(want, func(w string) bool { return !bytes.Contains(answer, []byte(w)) })
	})
	return answer
}

func directReplies(t *testing.T, follower, other *harness.Server) {
	const replyTo = "amq.rabbitmq.reply-to"
	client, server := channelAt(t, follower), channelAt(t, other)
	requests := consume(t, server, "requests")
	replies, err := client.Consume(replyTo, "", true, false, false, false, nil)
	check(t, err)
	check(t, client.Publish("", "requests", false, false, amqp.Publishing{ReplyTo: replyTo}))
	address := next(t, requests).ReplyTo
	check(t, server.Publish("", address, false, false, amqp.Publishing{CorrelationId: "7", Body: []byte("pong")}))
	if d := next(t, replies); string(d.Body) != "pong" || d.CorrelationId != "7" {
		t.Errorf("the reply is %+v", d)
	}
}

func counts(t *testing.T, follower, other *harness.Server) {
	ch := channelAt(t, other)
	check(t, ch.Qos(1, 0, false))
	deliveries := consume(t, ch, "counted")
	for range 3 {
		check(t, ch.Publish("", "counted", false, false, amqp.Publishing{}))
	}
	next(t, deliveries)
	manage(t, follower, "GET", "/api/queues/%2F/counted", "", `"messages_ready":2`, `"messages_unacknowledged":1`, `"consumers":1`)
	for _, ifUnused := range []bool{true, false} {
		_, err := channelAt(t, follower).QueueDelete("counted", ifUnused, !ifUnused, false)
		if e, ok := errors.AsType[*amqp.Error](err); !ok || e.Code != amqp.PreconditionFailed {
			t.Errorf("deleting a queue in use (if unused: %v): %v", ifUnused, err)
		}
	}
}

func connections(t *testing.T, follower, other *harness.Server) {
	closed := channelAt(t, other).NotifyClose(make(chan *amqp.Error, 1))
	manage(t, follower, "GET", "/api/connections", "", `"node":"polylog@node-2"`)
	manage(t, follower, "GET", "/api/nodes", "", fmt.Sprintf(`"os_pid":"%d"`, other.Pid()), "polylog@node-3")
	eventually(t, "the connection is closed", func() bool {
		manage(t, follower, "DELETE", "/api/connections/username/guest", "")
		return len(closed) > 0
	})
	if e := <-closed; e.Code != amqp.ConnectionForced {
		t.Errorf("the connection ends with %v", e)
	}
}

func oneShovel(t *testing.T, follower, _ *harness.Server) {
	ch := channelAt(t, follower)
	arrived := consume(t, ch, "to")
	manage(t, follower, "PUT", "/api/parameters/shovel/%2F/s", `{"value":{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to"}}`)
	manage(t, follower, "GET", "/api/shovels", "", `"state":"running"`)
	check(t, ch.Publish("", "from", false, false, amqp.Publishing{}))
	next(t, arrived)
	manage(t, follower, "GET", "/api/queues/%2F/from", "", `"consumers":1`)
}

func queuesOfADeadNode(t *testing.T, follower, other *harness.Server) {
	ch := channelAt(t, follower)
	_, err := ch.QueueDeclare("transient", false, false, false, false, nil)
	check(t, err)
	_, err = ch.QueueDeclare("exclusive", false, false, true, false, nil)
	check(t, err)
	follower.Kill()
	until(t, other, "degraded", func(s *status) bool { return !s.Nodes[0].Alive })
	ch = channelAt(t, other)
	_, err = ch.QueueDeclare("exclusive", false, false, true, false, nil)
	check(t, err)
	_, err = ch.QueueDeclarePassive("transient", false, false, false, false, nil)
	check(t, err)
}
