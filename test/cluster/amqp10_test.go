package cluster

import (
	"context"
	"encoding/json"
	"flag"
	"net"
	"net/http"
	"strconv"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/testkit/amqp10frames"
	"github.com/polylog-mq/polylog/test/harness"
)

var amqp10Kills = flag.Int("amqp10-kills", 1, "how often a node is killed under AMQP 1.0 clients")

// TestAMQP10SurvivesKills kills a queue's leader under clients of all three nodes, and while a drain
// at a follower waits for it. Leaders change again when the node returns.
func TestAMQP10SurvivesKills(t *testing.T) {
	t.Parallel()
	servers := three(t)
	load := startQueuesWith(t, servers, true, (*queueLoad).workAMQP10)
	for round := range *amqp10Kills {
		until(t, servers[1], "spread", spread)
		queue := "drained-" + strconv.Itoa(round)
		fillQueue(t, servers[1], queue, 600)
		id := leaderOfQueue(t, servers[1], queue)
		victim, second, third := servers[id], id%3+1, (id+1)%3+1
		safe(t, servers[second], id)

		d := attachDrainer(t, servers[second], queue)
		d.request(100)
		d.await(100)
		d.request(1000)
		d.await(600)
		fillQueue(t, servers[third], queue, 50)
		victim.Freeze()
		d.request(1000)
		victim.Kill()
		d.await(650)
		check(t, d.conn.Close())

		load.progress(second, third)
		victim.Restart()
		load.progress(1, 2, 3)
	}
	until(t, servers[1], "spread", spread)
	load.progress(1, 2, 3)
	load.end()
	if load.find(0, func(f fate) bool { return f.delivered > 1 }) < 0 {
		t.Error("no message was redelivered, although the killed node's consumers held some")
	}
	load.locked(func() {
		t.Logf("%d messages; the clients noticed %+v, %+v and %+v", len(load.all), *load.noticed[1], *load.noticed[2], *load.noticed[3])
	})
}

// workAMQP10 is like work. Its client consumes all queues.
func (l *queueLoad) workAMQP10(ctx context.Context, node uint64, url string) {
	for ; ctx.Err() == nil; <-time.After(100 * time.Millisecond) {
		if conn, err := amqp10.Dial(ctx, url, nil); err == nil {
			l.useLinks(ctx, conn, node)
			l.locked(func() { l.noticed[node].closes++ })
			_ = conn.Close() // a link has failed
		}
	}
}

// useLinks publishes to and consumes every queue, until a link fails.
func (l *queueLoad) useLinks(ctx context.Context, conn *amqp10.Conn, node uint64) {
	ctx, fail := context.WithCancel(ctx)
	defer fail()
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		return
	}
	for queue := range 3 * queuesPerNode {
		sender, err := session.NewSender(ctx, "/queues/"+queueName(queue), nil)
		if err != nil {
			return
		}
		receiver, err := session.NewReceiver(ctx, "/queues/"+queueName(queue), &amqp10.ReceiverOptions{Credit: 20})
		if err != nil {
			return
		}
		go func() { defer fail(); l.send(ctx, sender, fate{via: node, queue: queue}) }()
		go func() { defer fail(); l.receive(ctx, receiver, node, queue) }()
	}
	<-ctx.Done()
}

// send publishes without waiting for outcomes.
func (l *queueLoad) send(ctx context.Context, sender *amqp10.Sender, f fate) {
	for tick := time.Tick(*pace); !l.ending.Load(); <-tick {
		var n int
		l.locked(func() { n, l.all = len(l.all), append(l.all, f) })
		receipt, err := sender.SendWithReceipt(ctx, amqp10.NewMessage([]byte(strconv.Itoa(n))), nil)
		if err != nil {
			return
		}
		go func() {
			state, err := receipt.Wait(ctx)
			l.locked(func() {
				_, l.all[n].confirmed = state.(*amqp10.StateAccepted)
				if err == nil && !l.all[n].confirmed {
					l.noticed[f.via].nacks++
				}
			})
		}()
	}
	<-ctx.Done()
}

// receive accepts each message when the next one comes.
func (l *queueLoad) receive(ctx context.Context, receiver *amqp10.Receiver, node uint64, queue int) {
	var held *amqp10.Message
	for {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return
		}
		l.record(node, queueName(queue), m.GetData(), !m.Header.FirstAcquirer)
		if held != nil {
			_ = receiver.AcceptMessage(ctx, held) // if the link has ended, the message comes again
		}
		held = m
	}
}

// fillQueue declares a queue, and adds n messages.
func fillQueue(t *testing.T, s *harness.Server, queue string, n int) {
	t.Helper()
	ch := channelAt(t, s)
	_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
	check(t, err)
	check(t, ch.Tx())
	for i := range n {
		check(t, ch.Publish("", queue, false, false, amqp.Publishing{Body: []byte(strconv.Itoa(i) + " of " + strconv.Itoa(n))}))
	}
	check(t, ch.TxCommit())
}

func leaderOfQueue(t *testing.T, s *harness.Server, queue string) uint64 {
	t.Helper()
	var topic struct{ Partitions []struct{ Leader uint64 } }
	eventually(t, queue+" has a leader", func() bool {
		response, err := http.Get(s.HTTP() + "/v1/topics/" + queue)
		check(t, err)
		defer response.Body.Close()
		check(t, json.NewDecoder(response.Body).Decode(&topic))
		return len(topic.Partitions) == 1 && topic.Partitions[0].Leader != 0
	})
	return topic.Partitions[0].Leader
}

// drainer is a consumer that drains its credit, and settles nothing. It writes its own frames,
// because go-amqp withdraws the credit when it drains, which the leader need not answer.
type drainer struct {
	t      *testing.T
	conn   net.Conn
	limit  uint32          // all credit so far
	bodies map[string]bool // received so far
}

func attachDrainer(t *testing.T, s *harness.Server, queue string) *drainer {
	t.Helper()
	conn, err := net.Dial("tcp", s.Address("amqp"))
	check(t, err)
	check(t, conn.SetDeadline(time.Now().Add(patience)))
	_, err = conn.Write(amqp10frames.Receiver("/queues/"+queue).Append(amqp10frames.Login("guest", "guest"), 0))
	check(t, err)
	return &drainer{t: t, conn: conn, bodies: map[string]bool{}}
}

func (d *drainer) request(credit uint32) {
	d.limit += credit
	_, err := d.conn.Write(amqp10frames.Encode(amqp10frames.Drain(d.limit)))
	check(d.t, err)
}

// await reads to the end of a drain, by which the link must have had the given number of different messages.
func (d *drainer) await(want int) {
	d.t.Helper()
	for {
		f, err := amqp10frames.Read(d.conn)
		check(d.t, err)
		switch f.Descriptor {
		case wire.DescTransfer:
			var m amqp10.Message
			check(d.t, m.UnmarshalBinary(f.Payload))
			if d.bodies[string(m.GetData())] && m.Header.FirstAcquirer {
				d.t.Errorf("message %s came again as a first delivery", m.GetData())
			}
			d.bodies[string(m.GetData())] = true
		case wire.DescFlow:
			var m wire.Flow
			check(d.t, m.Parse(f))
			if !m.Drain || m.LinkCredit.Value != 0 || m.DeliveryCount.Value != d.limit || len(d.bodies) != want {
				d.t.Fatalf("a drain up to %d ended after %d of %d messages with %+v", d.limit, len(d.bodies), want, m)
			}
			return
		case wire.DescDetach, wire.DescEnd, wire.DescClose:
			d.t.Fatalf("%s during a drain", f.Descriptor)
		}
	}
}
