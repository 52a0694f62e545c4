package stomp

import (
	"bytes"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// A message's id is the subscription's serial, the session and the delivery tag, with idSeparator between them.
const idSeparator = "@@"

func (c *connection) appendMessageID(b []byte, s *subscription, tag uint64) []byte {
	b = append(append(strconv.AppendUint(b, s.serial, 10), idSeparator...), c.session...)
	return strconv.AppendUint(append(b, idSeparator...), tag, 10)
}

// ack is an ACK or NACK.
type ack struct {
	of      *subscription
	tag     uint64
	outcome queues.Outcome
}

func (a ack) apply() error { return a.of.ch.Settle(a.tag, a.of.cumulative, a.outcome) }

// check returns nil if the message awaits an acknowledgement.
func (a ack) check() error {
	if a.of.ch.Unsettled(a.tag) {
		return nil
	}
	return refusal.New(refusal.PreconditionFailed, "unknown delivery tag %d: the message was acknowledged already, or its subscription has ended", a.tag)
}

func (c *connection) parseAck(h *head) (ack, error) {
	name := "message-id"
	if c.version == "1.2" {
		name = "id"
	}
	id := h.get(name)
	first, rest, _ := bytes.Cut(id, []byte(idSeparator))
	session, last, _ := bytes.Cut(rest, []byte(idSeparator))
	serial, _ := strconv.ParseUint(string(first), 10, 64) // no message has the number that an error leaves
	tag, _ := strconv.ParseUint(string(last), 10, 64)
	a := ack{of: c.bySerial[serial], tag: tag, outcome: queues.Accept}
	switch {
	case id == nil:
		return a, invalid("Missing header", "%s needs the header '%s' in STOMP %s", h.command, name, c.version)
	case tag == 0 || string(session) != c.session:
		return a, badHeader(name, "the id of a message that this connection has received")
	case a.of == nil:
		return a, invalid("Subscription not found", "the message's subscription has ended, so the message was requeued")
	case h.is("NACK") && h.flag("requeue", true):
		a.outcome = queues.ReleaseCounted
	case h.is("NACK"):
		a.outcome = queues.Reject
	}
	return a, nil
}

// acknowledge handles ACK and NACK. It blocks only for a receipt, which follows the sync.
func (c *connection) acknowledge(h *head) error {
	a, err := c.parseAck(h)
	if err != nil {
		return err
	}
	tx, err := c.transactionOf(h)
	if err != nil {
		return err
	}
	receipt := h.get("receipt")
	if tx != nil {
		return c.deferAck(tx, a, receipt)
	}
	if err := a.apply(); err != nil || receipt == nil {
		return err
	}
	if err := c.AwaitSettled(); err != nil {
		return err
	}
	c.sendReceipt(receipt)
	return nil
}
