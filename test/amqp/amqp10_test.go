package amqp

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/pki"
)

// session10 is an AMQP 1.0 session on a connection of its own. Its methods fail the test on an error.
type session10 struct {
	*amqp10.Session
	t   *testing.T
	ctx context.Context
}

func dial10(t *testing.T, url string, options *amqp10.ConnOptions) *session10 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 4*limit)
	t.Cleanup(cancel)
	s := &session10{t: t, ctx: ctx}
	conn, err := amqp10.Dial(ctx, url, options)
	s.check(err)
	t.Cleanup(func() { _ = conn.Close() })
	s.Session, err = conn.NewSession(ctx, nil)
	s.check(err)
	return s
}

func (s *session10) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *session10) sender(queue string) *amqp10.Sender {
	s.t.Helper()
	sender, err := s.NewSender(s.ctx, "/queues/"+queue, nil)
	s.check(err)
	return sender
}

// accept attaches to a queue, and accepts the expected messages. Each needs new credit.
func (s *session10) accept(queue string, bodies ...string) {
	s.t.Helper()
	receiver, err := s.NewReceiver(s.ctx, "/queues/"+queue, nil)
	s.check(err)
	for _, want := range bodies {
		m, err := receiver.Receive(s.ctx, nil)
		s.check(err)
		if string(m.GetData()) != want {
			s.t.Fatalf("received %.20q, want %.20q", m.GetData(), want)
		}
		s.check(receiver.AcceptMessage(s.ctx, m))
	}
	s.check(receiver.Close(s.ctx))
}

// external10 logs in over AMQP 1.0 by a certificate, which alone decides the user.
func external10(t *testing.T, p *pki.Authority, s *harness.Server, guest, nobody tls.Certificate) {
	url, body := "amqps://"+s.Address("amqps"), strings.Repeat("x", 300_000)
	declare(t, channel(t, dial(t, s)), "secret10", nil)
	c := dial10(t, url, &amqp10.ConnOptions{TLSConfig: p.Client(guest), SASLType: amqp10.SASLTypeExternal("")})
	m := amqp10.NewMessage([]byte(body))
	m.Properties = &amqp10.MessageProperties{UserID: []byte("guest")}
	c.check(c.sender("secret10").Send(c.ctx, m, nil))
	c.accept("secret10", body)
	for name, config := range map[string]*tls.Config{"an unknown name": p.Client(nobody), "no certificate": p.Client()} {
		if conn, err := amqp10.Dial(c.ctx, url, &amqp10.ConnOptions{TLSConfig: config, SASLType: amqp10.SASLTypeExternal("guest")}); err == nil {
			conn.Close()
			t.Errorf("%s is let in", name)
		}
	}
}

// TestAMQP10SettlesWhileTheDiskIsFull: a publisher waits, and a consumer of the same session goes on.
// Once there is room, every message is accepted and stored once, in order.
func TestAMQP10SettlesWhileTheDiskIsFull(t *testing.T) {
	dir := harness.SmallDisk(t, "500m")
	s := harness.StartIn(t, dir, "--disk-warn-free", "80MiB", "--disk-refuse-free", "64MiB")
	ch, filler, c := channel(t, dial(t, s)), dial(t, s), dial10(t, s.AMQP(), nil)
	t.Cleanup(s.Kill) // runs first: closing a blocked connection would block too
	declare(t, ch, "in", nil)
	declare(t, ch, "out", nil)
	publish(t, ch, "in", bodies(20)...)
	sender := c.sender("out")

	ballast := filepath.Join(dir, "ballast")
	c.check(os.WriteFile(ballast, make([]byte, 230<<20), 0o600))
	blocked, filling := filler.NotifyBlocked(make(chan amqp.Blocking, 2)), channel(t, filler)
	declare(t, filling, "filler", nil)
	c.check(filling.Confirm(false))
	for full := false; !full; { // the server notices when the WAL needs another file
		confirm, err := filling.PublishWithDeferredConfirm("", "filler", false, false, amqp.Publishing{Body: make([]byte, 100_000)})
		c.check(err)
		select {
		case <-confirm.Done():
		case <-blocked:
			full = true
		}
	}
	var sent []string
	for i := range 200 {
		sent = append(sent, strconv.Itoa(i)+strings.Repeat(" ", 1000))
	}
	receipts := make(chan amqp10.SendReceipt, len(sent))
	send := func(bodies []string) {
		for _, body := range bodies {
			if receipt, err := sender.SendWithReceipt(c.ctx, amqp10.NewMessage([]byte(body)), nil); err == nil {
				receipts <- receipt
			}
		}
	}
	send(sent[:1]) // it precedes the consumer's frames
	go func() { send(sent[1:]); close(receipts) }()
	c.accept("in", bodies(20)...)
	awaitEmpty(t, s, "in")
	awaitEmpty(t, s, "out")

	c.check(os.Remove(ballast))
	for receipt := range receipts {
		state, err := receipt.Wait(c.ctx)
		if _, accepted := state.(*amqp10.StateAccepted); !accepted {
			t.Fatalf("a message that has waited: %#v, %v", state, err)
		}
	}
	c.accept("out", sent...)
	awaitEmpty(t, s, "out")
}

// awaitEmpty waits until a queue has no message, ready or in flight.
func awaitEmpty(t *testing.T, s *harness.Server, queue string) {
	t.Helper()
	harness.Eventually(t, func() error {
		response, err := http.Get(s.HTTP() + "/v1/queues/" + queue)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		var q struct{ Ready, Unacked int }
		err = json.NewDecoder(response.Body).Decode(&q)
		if err == nil && (response.StatusCode != http.StatusOK || q.Ready+q.Unacked > 0) {
			err = fmt.Errorf("queue %s: %s %+v", queue, response.Status, q)
		}
		return err
	})
}
