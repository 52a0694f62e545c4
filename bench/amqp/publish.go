package amqp

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"time"

	hdr "github.com/HdrHistogram/hdrhistogram-go"

	"github.com/polylog-mq/polylog/bench/load"
	"github.com/polylog-mq/polylog/bench/poll"
)

// Publish is a load of persistent messages in confirm mode.
type Publish struct {
	Addr        string
	Prefix      string // prefix of the queue names
	Queues      int    // messages go to the queues round-robin
	Exchange    string // "" sends to the queues by name
	Size        int    // bytes of body
	Connections int
	InFlight    int // unconfirmed messages per connection, 1 and up
	Warmup      time.Duration
	Duration    time.Duration
	// AMQP10 gives each connection an AMQP 1.0 link to one queue. A message must fit one frame.
	AMQP10 bool
}

// publishing is a connection of a Publish load, in either protocol.
type publishing interface {
	open(l Publish, id int, total *confirmed) error
	polled() poll.Conn
	turn() error
}

// Run runs the load. onCount and onEnd run at the start and the end of the measured time.
// Latency is the time from sending to the confirm.
func (p Publish) Run(ctx context.Context, onCount, onEnd func()) (load.Result, error) {
	c := &confirmed{latency: load.NewHistogram()}
	publishers, conns := make([]publishing, p.Connections), make([]poll.Conn, 0, p.Connections)
	for i := range publishers {
		publishers[i] = new(publisher)
		if p.AMQP10 {
			publishers[i] = new(sender)
		}
		if err := publishers[i].open(p, i, c); err != nil {
			closeAll(conns)
			return load.Result{}, fmt.Errorf("publisher %d: %w", i, err)
		}
		conns = append(conns, publishers[i].polled())
	}
	c.begin = time.Now().Add(p.Warmup)
	c.end = c.begin.Add(p.Duration)
	counting := false
	err := poll.Drive(conns, func(i int) (bool, error) { return false, publishers[i].turn() }, func() bool {
		now := time.Now()
		if !counting && now.After(c.begin) {
			counting = true
			onCount()
		}
		if now.After(c.end) {
			onEnd()
			return true
		}
		return ctx.Err() != nil
	})
	if err != nil {
		return load.Result{}, fmt.Errorf("publish: %w", err)
	}
	return load.Result{
		Requests: c.n, Records: c.n, Bytes: c.n * int64(p.Size), Seconds: p.Duration.Seconds(), Latency: load.Summarize(c.latency),
	}, ctx.Err()
}

// confirmed holds the totals of all publishers of a load.
type confirmed struct {
	begin, end time.Time
	latency    *hdr.Histogram
	n          int64
}

// publisher is one connection of a Publish load.
type publisher struct {
	wire
	*confirmed
	messages []byte // encoded messages of equal length, sent repeatedly
	length   uint64 // bytes per message
	window   uint64 // maximum unconfirmed messages

	written uint64  // bytes written
	sent    uint64  // messages written, fully or partly
	done    uint64  // messages confirmed without a gap
	times   []int64 // ring of send times by message number; 0 once confirmed
}

// open connects to the server, for poll.Drive.
func (p *publisher) open(l Publish, id int, total *confirmed) error {
	c, err := dial(l.Addr)
	if err != nil {
		return err
	}
	if err := p.prepare(c, l, id); err != nil {
		_ = c.Close()
		return err
	}
	p.confirmed = total
	p.wire, err = newWire(c)
	return err
}

// prepare encodes the messages and turns confirms on.
func (p *publisher) prepare(c *conn, l Publish, id int) error {
	p.setWindow(l.InFlight)
	p.messages, p.length = l.messages(id)
	_, err := c.call(1, confirmSelect, args{}.u8(0), confirmSelectOk)
	return err
}

func (p *publisher) setWindow(n int) {
	p.window, p.times = uint64(n), make([]int64, 1<<bits.Len(uint(n)))
}

// body returns the random body of a connection's messages.
func (p Publish) body(id int) []byte {
	body := make([]byte, p.Size)
	_, _ = rand.NewChaCha8([32]byte{byte(id)}).Read(body) // it never fails
	return body
}

// burst is the approximate number of bytes per write.
const burst = 256 << 10

// messages encodes one message per queue, and repeats them to fill a burst.
func (p Publish) messages(id int) (all []byte, length uint64) {
	body, n := p.body(id), p.Queues
	if p.Exchange != "" {
		n = 1
	}
	for i := range n {
		publish := args{}.u16(0).short(p.Exchange).short(queueName(p.Prefix, (i+id)%n)).u8(0)
		all = appendMethod(all, 1, basicPublish, publish)
		header := args{}.u16(60).u16(0).u64(uint64(len(body))).u16(1 << 12).u8(2) // persistent
		all = appendFrame(all, frameHeader, 1, header.b)
		for part := range slices.Chunk(body, 100_000) {
			all = appendFrame(all, frameBody, 1, part)
		}
	}
	return slices.Repeat(all, 1+burst/len(all)), uint64(len(all) / n)
}

// turn reads the available confirms, and then writes as many messages as the window allows.
func (p *publisher) turn() error {
	p.dry = false
	for {
		m, err := p.method()
		if err != nil {
			return err
		}
		if m == nil {
			return p.send(p.done + p.window)
		}
		switch binary.BigEndian.Uint32(m) {
		case basicNack:
			return fmt.Errorf("a message was refused")
		case basicAck:
			if err := p.confirm(binary.BigEndian.Uint64(m[4:]), m[12]&1 == 1); err != nil {
				return err
			}
		}
	}
}

// send writes the messages below the number end, as far as the connection accepts them.
func (p *publisher) send(end uint64) error {
	for {
		at := p.written % uint64(len(p.messages))
		n := min(end*p.length-p.written, uint64(len(p.messages))-at)
		if n == 0 {
			return nil
		}
		now := time.Now().UnixNano()
		k, err := p.Write(p.messages[at : at+n])
		if err != nil {
			return err
		}
		for p.written += uint64(k); p.sent*p.length < p.written; p.sent++ {
			*p.time(p.sent) = now
		}
		if uint64(k) < n {
			return nil
		}
	}
}

// time returns the slot for the send time of message n, counted from 0.
func (p *publisher) time(n uint64) *int64 { return &p.times[n&uint64(len(p.times)-1)] }

// confirm records the confirm of the message with the given tag; tags start at 1. If the
// argument multiple is true, the confirm covers all earlier messages too.
func (p *publisher) confirm(tag uint64, multiple bool) error {
	if multiple {
		return p.confirmRange(p.done, tag)
	}
	return p.confirmRange(tag-1, tag)
}

// confirmRange records the confirms of the messages [from, end), counted from 0.
func (p *publisher) confirmRange(from, end uint64) error {
	if end <= p.done || end > p.sent || *p.time(from) == 0 {
		return fmt.Errorf("unexpected confirm of message %d: %d of %d messages are confirmed", end, p.done, p.sent)
	}
	now := time.Now()
	counts := now.After(p.begin) && now.Before(p.end)
	for ; from < end; from++ {
		sent := p.time(from)
		if counts && *sent > 0 {
			load.Record(p.latency, time.Duration(now.UnixNano()-*sent))
			p.n++
		}
		*sent = 0
	}
	for p.done < p.sent && *p.time(p.done) == 0 {
		p.done++
	}
	return nil
}
