package rabbit_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// newConfirms returns confirms that are encoded for AMQP 0-9-1.
func newConfirms(t *testing.T) *rabbit.Confirms {
	t.Helper()
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	return p.s.Channel(1).NewConfirms()
}

// told returns the confirms that the writer would send now.
func told(t *testing.T, c *rabbit.Confirms) string {
	t.Helper()
	var out []string
	for b := c.AppendTo(nil); len(b) > 0; {
		f, n, ok, err := wire.ParseFrame(b, 0)
		if !ok || err != nil {
			t.Fatal(ok, err)
		}
		b = b[n:]
		switch id, args, _ := wire.SplitMethod(f.Payload); id {
		case wire.IDBasicAck:
			var m wire.BasicAck
			if err := wire.Parse(&m, args); err != nil {
				t.Fatal(err)
			}
			out = append(out, fmt.Sprint("ack ", m.DeliveryTag, " ", m.Multiple))
		case wire.IDBasicNack:
			var m wire.BasicNack
			if err := wire.Parse(&m, args); err != nil {
				t.Fatal(err)
			}
			out = append(out, fmt.Sprint("nack ", m.DeliveryTag, " ", m.Multiple))
		}
	}
	return strings.Join(out, ", ")
}

func TestConfirmsAreCumulative(t *testing.T) {
	c := newConfirms(t)
	a, b, d := c.Add(3), c.Add(1), c.Add(2)
	if c.Settle([]uint64{b}, rabbit.Stored) {
		t.Error("there is something to tell before the first is committed")
	}
	if got := told(t, c); got != "" {
		t.Errorf("told %q", got)
	}
	if !c.Settle([]uint64{a}, rabbit.Stored) {
		t.Error("there is nothing to tell")
	}
	if got := told(t, c); got != "ack 4 true" {
		t.Errorf("told %q", got)
	}
	if !c.Settle([]uint64{d}, rabbit.Stored) || told(t, c) != "ack 6 true" {
		t.Error("the rest is not told")
	}
	e := c.Add(1)
	if !c.Settle([]uint64{e}, rabbit.Stored) || told(t, c) != "ack 7 false" {
		t.Error("one alone is not told alone")
	}
}

func TestNackIsNeverCovered(t *testing.T) {
	c := newConfirms(t)
	var spans []uint64
	for range 5 {
		spans = append(spans, c.Add(2))
	}
	for i, f := range []rabbit.Outcome{rabbit.Stored, rabbit.Refused, rabbit.Refused, rabbit.Stored} {
		c.Settle([]uint64{spans[i]}, f)
	}
	if got, want := told(t, c), "ack 2 true, nack 6 true, ack 8 true"; got != want {
		t.Errorf("told %q, want %q", got, want)
	}
	c.Settle([]uint64{spans[4]}, rabbit.Stored)
	if told(t, c) != "ack 10 true" {
		t.Error("the last is not told")
	}
}

// Whatever the order of commits, every publish is confirmed exactly once with its outcome, and
// returned messages are acked immediately.
func TestConfirmsTellEachPublishOnce(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	c := newConfirms(t)
	type span struct {
		number, first, last uint64
		fate                rabbit.Outcome
	}
	var under []span
	fates := []rabbit.Outcome{rabbit.Pending} // indexed by publish sequence number
	done := uint64(0)
	skip := func() {
		for done+1 < uint64(len(fates)) && fates[done+1] == rabbit.ReturnedAcked {
			done++
		}
	}
	check := func() {
		for line := range strings.SplitSeq(told(t, c), ", ") {
			if line == "" {
				continue
			}
			var word string
			var tag uint64
			var multiple bool
			if _, err := fmt.Sscan(line, &word, &tag, &multiple); err != nil {
				t.Fatal(line, err)
			}
			skip()
			if !multiple && tag != done+1 {
				t.Fatalf("%s after %d", line, done)
			}
			for done < tag {
				done++
				if fates[done] == rabbit.Pending || fates[done] != rabbit.ReturnedAcked && (fates[done] == rabbit.Stored) != (word == "ack") {
					t.Fatalf("%s covers %d, whose fate is %d", line, done, fates[done])
				}
			}
		}
	}
	settle := func(i int) {
		u := under[i]
		under = slices.Delete(under, i, i+1)
		for x := u.first; x <= u.last; x++ {
			fates[x] = u.fate
		}
		c.Settle([]uint64{u.number}, u.fate)
	}
	for range 5000 {
		switch {
		case r.IntN(5) == 0:
			c.AckReturned(nil)
			fates = append(fates, rabbit.ReturnedAcked)
		case r.IntN(2) == 0 || len(under) == 0:
			n := 1 + r.IntN(3)
			first := uint64(len(fates))
			fates = append(fates, make([]rabbit.Outcome, n)...)
			under = append(under, span{c.Add(n), first, first + uint64(n) - 1, rabbit.Outcome(1 + r.IntN(2))})
		default:
			settle(r.IntN(len(under)))
		}
		if r.IntN(3) == 0 {
			check()
		}
	}
	for len(under) > 0 {
		settle(0)
	}
	check()
	skip()
	if int(done) != len(fates)-1 {
		t.Errorf("%d of %d publishes were told", done, len(fates)-1)
	}
}

// The ack of a returned message directly follows basic.return, even with other publishes in
// flight. lapin matches a return with the next confirm.
func TestReturnsAreConfirmedAtOnce(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("q")})
	p.send(1, &wire.ConfirmSelect{})
	expect[wire.ConfirmSelectOk](p, 1)
	for first := uint64(1); first < 300; first += 3 {
		var b []byte
		for _, key := range []string{"q", "none", "q"} {
			b = append(b, message0(1, &wire.BasicPublish{RoutingKey: []byte(key), Mandatory: true}, field.Properties{}, "x")...)
		}
		p.raw(b)
		expect[wire.BasicReturn](p, 1)
		p.content(1)
		if m := expect[wire.BasicAck](p, 1); m.DeliveryTag != first+1 || m.Multiple {
			t.Fatalf("publish %d was returned, then came %+v", first+1, m)
		}
		for last := uint64(0); last < first+2; {
			last = expect[wire.BasicAck](p, 1).DeliveryTag
		}
	}
}

// An unroutable message is confirmed before a later message is returned.
func TestConfirmsBeforeReturns(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.send(1, &wire.ConfirmSelect{})
	expect[wire.ConfirmSelectOk](p, 1)
	b := message0(1, &wire.BasicPublish{RoutingKey: []byte("none")}, field.Properties{}, "x")
	p.raw(append(b, message0(1, &wire.BasicPublish{RoutingKey: []byte("none"), Mandatory: true}, field.Properties{}, "x")...))
	if m := expect[wire.BasicAck](p, 1); m.DeliveryTag != 1 || m.Multiple {
		t.Errorf("first came %+v", m)
	}
	expect[wire.BasicReturn](p, 1)
	p.content(1)
	if m := expect[wire.BasicAck](p, 1); m.DeliveryTag != 2 || m.Multiple {
		t.Errorf("then came %+v", m)
	}
}

// If a client closes its channel right after publishing, the confirms precede close-ok and none
// follows it.
func TestConfirmsBeforeTheCloseOfTheirChannel(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.send(1, &wire.ConfirmSelect{})
	expect[wire.ConfirmSelectOk](p, 1)
	var burst []byte
	for range 3 {
		burst = append(burst, message0(1, &wire.BasicPublish{}, field.Properties{}, "1")...)
	}
	p.raw(wire.AppendMethod(burst, 1, &wire.ChannelClose{}))
	if m := expect[wire.BasicAck](p, 1); m.DeliveryTag != 3 || !m.Multiple {
		t.Errorf("%+v", m)
	}
	expect[wire.ChannelCloseOk](p, 1)
	p.quiet()

	c := newConfirms(t)
	late := c.Add(1)
	if b := c.End(nil); len(b) > 0 {
		t.Errorf("%d bytes are told of what is not known", len(b))
	}
	c.Settle([]uint64{late}, rabbit.Stored)
	if got := told(t, c); got != "" {
		t.Errorf("told %q behind the end", got)
	}
}

// TestFullQueueRefusesMessageByMessage sends more messages at a time than the queue
// has room for.
func TestFullQueueRefusesMessageByMessage(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	q := wire.QueueDeclare{Queue: []byte("q"), Arguments: field.Table(nil).
		AppendInt("x-max-length", 2).AppendString("x-overflow", "reject-publish")}
	p.queue(1, q)
	var b []byte
	for _, body := range []string{"1", "2", "3", "4"} {
		b = append(b, message0(1, &wire.BasicPublish{RoutingKey: []byte("q")}, field.Properties{}, body)...)
	}
	p.raw(b)
	p.send(1, &q)
	if n := expect[wire.QueueDeclareOk](p, 1).MessageCount; n != 2 {
		t.Errorf("%d messages of at most 2", n)
	}
	p.get(1, "q", "1")
	p.get(1, "q", "2")
}
