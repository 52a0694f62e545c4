package hostile

import (
	"context"
	"net"
	"net/url"
	"strconv"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/testkit/amqp10frames"
	"github.com/polylog-mq/polylog/test/harness"
)

// TestAMQP10Memory: a server with the settings of a 512 MB container holds 10,000 idle links. Beside
// them, 200 consumers at a time ask for more than its memory, and never read. The last ones use MQTT,
// which saves a second backlog.
func TestAMQP10Memory(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "460MiB")
	t.Setenv("GOGC", "")
	s := harness.Start(t, "--memory-refuse-above", "307MiB", "--memory-cache", "64MiB", harness.WithMQTT)
	ctx, cancel := context.WithTimeout(t.Context(), giveUpTime)
	defer cancel()
	c := connectAMQP(ctx, t, s).(*amqpClient)
	before := memory(t, s)
	for i := range 100 {
		queue := "idle-" + strconv.Itoa(i)
		c.fill(queue, "quorum", 0, 0)
		c.attachIdle(queue, 50)
	}
	t.Logf("%d MiB at the start, %d with the idle links", before>>20, memory(t, s)>>20)

	const large = "mqtt-share-g/large"
	c.fill(large, "quorum", 600, largeBytes)
	c.fill("small", "stream", 10_000, 1000)
	t.Logf("with the backlog: %d MiB at the peak", peakMemory(t, s)>>20)
	queue, stream := amqp10frames.Receiver("/queues/"+url.PathEscape(large)), amqp10frames.Receiver("/queues/small")
	offset := wire.Symbol("rabbitmq:stream-offset-spec")
	stream.Source.Filter = wire.Map(offset, wire.Describe(offset, wire.String("first")))
	credit, oneFrame := amqp10frames.Credit(1<<30), amqp10frames.Credit(1<<30)
	oneFrame.IncomingWindow = 1
	f := &flood{t: t, server: s, address: s.Address("amqp"), clients: map[string]protocol{"amqp": c}}
	f.neverRead(ctx, "a queue", amqp10Script(queue, credit))
	f.neverRead(ctx, "a stream", amqp10Script(stream, credit))
	f.neverRead(ctx, "a window that closes within a message", amqp10Script(queue, oneFrame))
	f.address = s.Address("mqtt")
	f.neverRead(ctx, "a shared subscription", mqttSubscriber("$share/g/large"))
	if peak := peakMemory(t, s); peak > containerBytes || strings.Contains(s.Log(), "memory use is above the limit") {
		t.Errorf("the server took up to %d MiB, or refused messages", peak>>20)
	}
}

// fill declares a queue or stream with n messages of a size.
func (c *amqpClient) fill(name, kind string, n, size int) {
	_, err := c.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": kind})
	c.must(err)
	for body := make([]byte, size); n > 0; n-- {
		if n%100 == 1 {
			c.must(c.publish(name, body))
		} else {
			c.must(c.Publish("", name, false, false, amqp.Publishing{Body: body}))
		}
	}
}

// attachIdle opens a connection with pairs of a sender and a receiver, which must last until the test ends.
func (b base) attachIdle(queue string, pairs int) {
	conn, err := amqp10.Dial(b.ctx, b.s.AMQP(), nil)
	b.must(err)
	b.t.Cleanup(func() { b.must(conn.Close()) })
	session, err := conn.NewSession(b.ctx, nil)
	b.must(err)
	for range pairs {
		_, err = session.NewSender(b.ctx, "/queues/"+queue, nil)
		b.must(err)
		_, err = session.NewReceiver(b.ctx, "/queues/"+queue, &amqp10.ReceiverOptions{Credit: 100})
		b.must(err)
	}
}

func amqp10Script(frames ...wire.Performative) []byte {
	return append(amqp10frames.Login("guest", "guest"), amqp10frames.Encode(frames...)...)
}

// neverRead keeps 200 consumers until the server has stopped reserving more for them. Once they have
// left, it must hold nothing for them.
func (f *flood) neverRead(ctx context.Context, what string, script []byte) {
	f.t.Helper()
	var all []net.Conn
	for range 200 {
		nc, err := (&net.Dialer{Control: smallBuffers}).DialContext(ctx, "tcp", f.address)
		if err != nil || !send(nc, script) {
			f.t.Fatalf("consumer %d cannot connect: %v", len(all), err)
		}
		all = append(all, nc)
	}
	var most int64
	steady := 0
	m := f.serveUntil(ctx, "the consumers are stalled", func(m nodeMemory) bool {
		steady++
		if m.Answers.ReservedBytes > most {
			most, steady = m.Answers.ReservedBytes, 0
		}
		return most > largeBytes && steady >= 10
	})
	f.t.Logf("%s: %d MiB at the peak, %d used, %+v", what, peakMemory(f.t, f.server)>>20, m.UsedBytes>>20, m.Answers)
	for _, nc := range all {
		_ = nc.Close()
	}
	f.serveUntil(ctx, "the consumers' memory is free", func(m nodeMemory) bool { return m.Answers.ReservedBytes == 0 })
}
