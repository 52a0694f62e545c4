package stomp

import (
	"bytes"

	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// sending is the SEND that is being handled.
type sending struct {
	ch *channel     // nil while the body of a refused frame is skipped
	tx *transaction // nil outside a transaction
	// parsed is empty between frames, except for the buffer of its headers.
	parsed     field.Properties
	properties []byte

	// incomplete is set while the rest of the body is awaited. missing is its length, or -1 if it ends at a NUL.
	incomplete bool
	missing    int
	receipt    []byte
}

// send handles a complete SEND.
func (c *connection) send(h *head, body []byte) error {
	s := &c.sending
	if err := c.route(h); err != nil {
		return err
	}
	if c.Polled() && rabbit.IsLarge(uint64(len(body)), len(s.properties)) {
		return errWouldBlock
	}
	if err := s.ch.Announce(len(body), s.properties); err != nil {
		return err
	}
	return c.publish(body, h.get("receipt"))
}

// startSend handles the head of a SEND whose body follows in parts.
func (c *connection) startSend(h *head) error {
	s := &c.sending
	s.ch, s.incomplete, s.missing, s.receipt = nil, true, h.length, bytes.Clone(h.get("receipt"))
	if err := c.route(h); err != nil || h.length < 0 {
		return err
	}
	return s.ch.Announce(h.length, s.properties)
}

// continueSend takes the next part of the body, and returns its size.
func (c *connection) continueSend(b []byte) (n int, err error) {
	s, counted := &c.sending, c.sending.missing >= 0
	end, err := bodyEnd(b, s.missing)
	switch {
	case err != nil:
		return 0, err
	case end >= 0:
		b, n, s.incomplete = b[:end], end+1, false
	case counted: // the last byte waits for the NUL, so that only a valid frame completes the message
		n = min(len(b), max(s.missing-1, 0))
		b, s.missing = b[:n], s.missing-n
	default:
		n = len(b)
	}
	if n == 0 || s.ch == nil {
		return n, nil
	}
	if counted {
		b, _, err = s.ch.AddBody(b)
	} else {
		b, err = s.ch.Collect(b)
		if err == nil && !s.incomplete {
			err = s.ch.Announce(len(b), s.properties)
		}
	}
	if err != nil || s.incomplete {
		return n, err
	}
	return n, c.publish(b, s.receipt)
}

// route checks the head of a SEND, declares what it needs, and fills c.sending.
func (c *connection) route(h *head) error {
	s, p := &c.sending, &c.sending.parsed
	defer func() { *p = field.Properties{Headers: reuse(p.Headers)} }()
	to, err := parseDestination(h.get("destination"))
	if err != nil {
		return err
	}
	if s.tx, err = c.transactionOf(h); err != nil {
		return err
	}
	if err := readProperties(p, h); err != nil {
		return err
	}
	if s.tx != nil && c.Polled() {
		return errWouldBlock
	}
	if err := c.prepareSend(h, to, p); err != nil {
		return err
	}
	s.ch = c.publisher
	if s.tx != nil {
		s.ch = s.tx.ch
	}
	s.properties = p.AppendTo(reuse(s.properties))
	s.ch.Route(to.exchange, to.key, false)
	return nil
}

// prepareSend does the rare work that blocks. It replaces a temporary queue in p.ReplyTo by its real name.
func (c *connection) prepareSend(h *head, to destination, p *field.Properties) (err error) {
	var replies *subscription
	temporary, undeclared := kindOf(p.ReplyTo) == toTemp, to.kind == toQueue && !c.declared[string(to.key)]
	if temporary {
		replies = c.subscriptions[idTag+string(p.ReplyTo)]
	}
	if undeclared || temporary && replies == nil || c.receipts.full() {
		if c.Polled() {
			return errWouldBlock
		}
		err = c.catchUp()
	}
	if err == nil && undeclared {
		err = c.declareShared(h, string(to.key))
	}
	if err == nil && temporary && replies == nil {
		replies, err = c.subscribeToReplies(p.ReplyTo)
	}
	if err == nil && temporary {
		p.ReplyTo = []byte(replies.queue)
	}
	return err
}

// publish ends the announced message.
func (c *connection) publish(body, receipt []byte) error {
	s := &c.sending
	if s.ch.Released() { // while it waited for an alarm
		return rabbit.ErrClosed
	}
	if s.tx != nil {
		if err := s.ch.End(body); err != nil {
			return err
		}
		return c.deferReceipt(s.tx, receipt)
	}
	c.receipts.expect(receipt) // the confirm may come before End returns
	if err := s.ch.End(body); err != nil {
		return err
	}
	c.receipts.published++
	return nil
}
