package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/lab"
)

// queuesPerNode is how many queues belong to each node's client. The last one has a
// single active consumer.
const queuesPerNode = 3

// queueLoad is an AMQP client at each node. Each publishes to all queues with confirms,
// and its consumers always hold a message that they have not acknowledged yet.
type queueLoad struct {
	t *testing.T
	// If l.shared is set, every client consumes all queues, not only its own.
	shared bool
	ending atomic.Bool

	mu      sync.Mutex
	all     []fate              // by the number in the message's body
	noticed map[uint64]*noticed // by node
}

// fate records what the clients observed about one message.
type fate struct {
	via       uint64
	queue     int
	confirmed bool
	// delivered counts all deliveries, unflagged those without the redelivered flag.
	delivered, unflagged int
}

// noticed counts the disruptions that a client has seen.
type noticed struct{ closes, nacks, cancels, redeliveries int }

func queueName(i int) string { return "queue-" + strconv.Itoa(i) }

// urlOf returns a node's AMQP URL with credentials. The guest user cannot log in from another
// machine.
func urlOf(s *harness.Server) string {
	if s.Machine.Namespace != "" {
		return "amqp://" + lab.User + ":" + lab.Password + "@" + s.Address("amqp")
	}
	return s.AMQP()
}

// channelAt opens a connection with a channel, until the test ends.
func channelAt(t *testing.T, s *harness.Server) *amqp.Channel {
	t.Helper()
	conn, err := amqp.Dial(urlOf(s))
	check(t, err)
	t.Cleanup(func() { _ = conn.CloseDeadline(time.Now()) })
	ch, err := conn.Channel()
	check(t, err)
	return ch
}

func startQueues(t *testing.T, servers map[uint64]*harness.Server, shared bool) *queueLoad {
	t.Helper()
	return startQueuesWith(t, servers, shared, (*queueLoad).work)
}

// startQueuesWith runs the given client at each node.
func startQueuesWith(
	t *testing.T,
	servers map[uint64]*harness.Server,
	shared bool,
	work func(*queueLoad, context.Context, uint64, string),
) *queueLoad {
	t.Helper()
	ch := channelAt(t, servers[1])
	for i := range 3 * queuesPerNode {
		_, err := ch.QueueDeclare(queueName(i), true, false, false, false, amqp.Table{"x-single-active-consumer": (i+1)%queuesPerNode == 0})
		check(t, err)
	}
	l := &queueLoad{t: t, shared: shared, noticed: map[uint64]*noticed{1: {}, 2: {}, 3: {}}}
	for id, s := range servers {
		go work(l, t.Context(), id, urlOf(s))
	}
	l.progress(1, 2, 3)
	return l
}

func (l *queueLoad) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// work is the client of a node. It reconnects to that node.
func (l *queueLoad) work(ctx context.Context, node uint64, url string) {
	for ctx.Err() == nil {
		if conn, err := amqp.Dial(url); err == nil {
			if ch, err := l.open(conn, node); err == nil {
				l.publish(ctx, ch, node)
				l.locked(func() { l.noticed[node].closes++ })
			}
			_ = conn.CloseDeadline(time.Now().Add(time.Second)) // the connection is already broken
		}
		<-time.After(100 * time.Millisecond)
	}
}

// open opens a channel with confirms and starts the consumers.
func (l *queueLoad) open(conn *amqp.Connection, node uint64) (*amqp.Channel, error) {
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(ch.Confirm(false), ch.Qos(20, 0, false)); err != nil {
		return nil, err
	}
	for i := range 3 * queuesPerNode {
		if !l.shared && uint64(i/queuesPerNode+1) != node {
			continue
		}
		deliveries, err := ch.Consume(queueName(i), "", false, false, false, false, nil)
		if err != nil {
			return nil, err
		}
		go l.consume(deliveries, node)
	}
	return ch, nil
}

// publish publishes until the channel breaks or a consumer is cancelled.
func (l *queueLoad) publish(ctx context.Context, ch *amqp.Channel, node uint64) {
	cancelled := ch.NotifyCancel(make(chan string, 3*queuesPerNode))
	tick := time.NewTicker(*pace)
	defer tick.Stop()
	for queue := 0; ctx.Err() == nil; queue = (queue + 1) % (3 * queuesPerNode) {
		select {
		case _, open := <-cancelled:
			if open {
				l.locked(func() { l.noticed[node].cancels++ })
			}
			return
		case <-tick.C:
		}
		if l.ending.Load() {
			continue
		}
		var n int
		l.locked(func() { n, l.all = len(l.all), append(l.all, fate{via: node, queue: queue}) })
		confirm, err := ch.PublishWithDeferredConfirm("", queueName(queue), false, false, amqp.Publishing{
			DeliveryMode: amqp.Persistent,
			Body:         []byte(strconv.Itoa(n)),
		})
		if err != nil {
			return
		}
		go func() {
			ok := confirm.Wait()
			l.locked(func() {
				l.all[n].confirmed = ok
				if !ok && !ch.IsClosed() {
					l.noticed[node].nacks++
				}
			})
		}()
	}
}

// consume acknowledges each message when the next one comes.
func (l *queueLoad) consume(deliveries <-chan amqp.Delivery, node uint64) {
	var held *amqp.Delivery
	for d := range deliveries {
		l.record(node, d.RoutingKey, d.Body, d.Redelivered)
		if held != nil {
			_ = held.Ack(false) // if the channel has closed, the message comes again
		}
		held = &d
	}
}

// record notes a delivery.
func (l *queueLoad) record(node uint64, queue string, body []byte, redelivered bool) {
	n, err := strconv.Atoi(string(body))
	l.locked(func() {
		if err != nil || n >= len(l.all) || queue != queueName(l.all[n].queue) {
			l.t.Errorf("nobody published %q to %s", body, queue)
			return
		}
		l.all[n].delivered++
		if redelivered {
			l.noticed[node].redeliveries++
		} else {
			l.all[n].unflagged++
		}
	})
}

// progress waits until each of the given nodes has had a new message to each queue confirmed.
// If one of those nodes consumes the queue, the message must also have been delivered.
func (l *queueLoad) progress(nodes ...uint64) {
	l.t.Helper()
	var from int
	l.locked(func() { from = len(l.all) })
	for _, node := range nodes {
		for queue := range 3 * queuesPerNode {
			consumed := l.shared || slices.Contains(nodes, uint64(queue/queuesPerNode+1))
			eventually(l.t, fmt.Sprintf("a message from node %d passes %s", node, queueName(queue)), func() bool {
				return l.find(from, func(f fate) bool {
					return f.via == node && f.queue == queue && f.confirmed && (f.delivered > 0 || !consumed)
				}) >= 0
			})
		}
	}
}

// find searches l.all, starting at the given index, for the first matching message. It returns
// the position relative to that index, or -1.
func (l *queueLoad) find(from int, match func(fate) bool) (i int) {
	l.locked(func() { i = slices.IndexFunc(l.all[from:], match) })
	return i
}

// takeNoticed returns what a node's client has noticed since the last call.
func (l *queueLoad) takeNoticed(node uint64) (n noticed) {
	l.locked(func() { n, *l.noticed[node] = *l.noticed[node], noticed{} })
	return n
}

// end stops publishing and checks every message.
func (l *queueLoad) end() {
	l.t.Helper()
	l.ending.Store(true)
	eventually(l.t, "every confirmed message is delivered", func() bool {
		return l.find(0, func(f fate) bool { return f.confirmed && f.delivered == 0 }) < 0
	})
	if n := l.find(0, func(f fate) bool { return f.unflagged > 1 }); n >= 0 {
		l.t.Errorf("message %d was delivered twice without the redelivered flag", n)
	}
}
