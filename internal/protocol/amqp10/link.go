package amqp10

import (
	"container/list"
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
)

// link is a link of a session (§2.6). It keeps its handle until the client has detached.
type link struct {
	conn    *connection
	session *session
	name    string
	handle  uint32
	number  uint16 // of its rabbit.Channel
	// ch and endpoint are nil once the link is released.
	ch       *rabbit.Channel
	endpoint endpoint
	dynamic  string // the queue that ends with the link, if any

	// Output state.
	stalled *list.Element // its place in window.stalled, or nil
	tag     [4]byte       // buffer for a delivery tag
}

// endpoint is the server's end of a link. It embeds its link, and overrides the methods that it needs.
type endpoint interface {
	rabbit.ChannelProtocol
	// attach sends the answer, or returns an error and sends nothing. It may be repeated after an error.
	attach(m *wire.Attach) error
	flow(m wire.Flow)
	// released runs after the link's channel is closed.
	released()
}

// attach creates a link. A refused one gets an attach without terminus, and then a detach (§2.6.3).
func (s *session) attach(f wire.Frame) error {
	c := s.conn
	var m wire.Attach
	switch err := m.Parse(f); {
	case err != nil:
		return err
	case s.links[m.Handle] != nil:
		return refuse(handleInUse, "handle %d belongs to another link", m.Handle)
	case len(m.Name) > maxLinkName:
		return refuse(invalidField, "a link name of %d bytes exceeds the limit of %d", len(m.Name), maxLinkName)
	case len(c.freeNumbers) > 0:
	case c.numbered == maxLinks:
		return refuse(limitExceeded, "a connection can have at most %d links; open another connection", maxLinks)
	default:
		c.numbered++
		c.freeNumbers = append(c.freeNumbers, c.numbered)
	}
	last := len(c.freeNumbers) - 1
	l := &link{conn: c, session: s, name: m.Name, handle: m.Handle, number: c.freeNumbers[last]}
	e := l.endpointFor(&m)
	ch, err := c.OpenChannel(l.number, e)
	if err != nil {
		return err
	}
	l.ch, s.links[m.Handle], c.freeNumbers = ch, l, c.freeNumbers[:last]
	if m.Unsettled.Len() > 0 {
		err = refuse(notImplemented, "resuming a link is not supported; attach a new link")
	} else {
		err = c.Request(false, func() error { return e.attach(&m) })
	}
	if err == nil {
		l.endpoint = e
		return nil
	}
	if endsConnection(err) {
		return err
	}
	m.Source, m.Target = nil, nil // Azure's go-amqp takes an answer with either for a success
	l.answer(&m, &wire.Attach{})
	l.detach("attach", err)
	return nil
}

func (l *link) endpointFor(m *wire.Attach) endpoint {
	switch {
	case m.Role == wire.Sender && m.Target != nil && m.Target.Address.Value == managementAddress:
		return &requests{inbound: inbound{link: l}}
	case m.Role == wire.Sender:
		return &publisher{inbound: inbound{link: l}}
	case m.Source != nil && m.Source.Address.Value == managementAddress:
		return &responses{link: l}
	}
	return &consumer{link: l}
}

// answer completes and sends the answer to the client's attach m.
func (l *link) answer(m, a *wire.Attach) {
	a.Name, a.Handle, a.Role = l.name, l.handle, !m.Role
	a.SenderSettleMode = m.SenderSettleMode
	if a.Role == wire.Sender {
		a.InitialDeliveryCount, a.ReceiverSettleMode, a.Target = wire.Some[uint32](0), m.ReceiverSettleMode, m.Target
	} else {
		a.ReceiverSettleMode, a.Source = wire.Some(wire.ReceiveFirst), m.Source
	}
	l.conn.send(l.session.channel, a)
}

// declareDynamic creates the queue of a dynamic terminus.
func (l *link) declareDynamic() (name string, err error) {
	if l.dynamic == "" {
		l.dynamic, _, err = l.conn.DeclareQueue(&declare.Queue{Exclusive: true})
	}
	return l.dynamic, err
}

// detach handles the client's detach. Its messages get their outcomes, and its deliveries are
// requeued, before the answer.
func (s *session) detach(f wire.Frame) error {
	var m wire.Detach
	if err := m.Parse(f); err != nil {
		return err
	}
	s.conn.AwaitPending()
	l := s.linkOf("detach", m.Handle)
	if l == nil {
		return nil
	}
	if l.ch != nil {
		l.release()
		s.conn.send(s.channel, &wire.Detach{Handle: m.Handle, Closed: m.Closed})
	}
	s.remove(l)
	return nil
}

// remove frees the handle of a released link.
func (s *session) remove(l *link) {
	delete(s.links, l.handle)
	s.conn.freeNumbers = append(s.conn.freeNumbers, l.number)
}

// detach closes the link because of an error.
func (l *link) detach(operation string, err error) {
	if l.ch != nil && l.conn.Phase() == rabbit.Running {
		l.release()
		l.conn.send(l.session.channel, &wire.Detach{Handle: l.handle, Closed: true, Error: l.conn.report(operation, err)})
	}
}

// release frees what the link holds. Nothing is sent on it afterwards.
func (l *link) release() {
	ch, e := l.ch, l.endpoint
	if ch == nil {
		return
	}
	l.ch, l.endpoint = nil, nil
	ch.Close()
	l.session.forget(l)
	if e != nil {
		e.released()
	}
	if l.dynamic != "" {
		l.conn.DropExclusive(l.dynamic)
	}
}

// AppendConfirm implements rabbit.ChannelProtocol for links that publish nothing.
func (*link) AppendConfirm(b []byte, _ rabbit.Confirm) []byte { return b }

// AppendDelivery implements rabbit.ChannelProtocol for links that consume nothing.
func (*link) AppendDelivery(b []byte, _ *rabbit.Subscription, _ *message.Delivery, _ uint64) []byte {
	return b
}

// Cancelled implements rabbit.ChannelProtocol.
func (l *link) Cancelled(_ *rabbit.Subscription, reason error) {
	e := refuse(detachForced, "%v", reason)
	if errors.Is(reason, broker.ErrUnknownQueue) {
		e = refuse(resourceDeleted, "the queue was deleted")
	}
	l.conn.Post(func() { l.detach("consume", e) })
}

// Fail implements rabbit.ChannelProtocol. No outcome says that a message may have been stored, so
// that closes the connection.
func (l *link) Fail(during rabbit.Activity, err error) {
	if during == rabbit.Publishing {
		l.conn.close("transfer", refuse(connectionForced, "the outcome of a message is unknown; connect again and resend it: %v", err))
	} else {
		l.detach("consume", err)
	}
}
