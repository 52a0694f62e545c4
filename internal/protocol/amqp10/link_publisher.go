package amqp10

import (
	"cmp"
	"errors"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/convert"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// publisher is a link that publishes the client's messages. Its credit is renewed as they get
// their outcomes.
type publisher struct {
	inbound
	// If anonymous is set, each message names its destination, and to is that of lastTo.
	anonymous bool
	to        address
	lastTo    string
	queue     string // the link's target, if that is a queue

	mu sync.Mutex // guards the following; taken after the outbox's
	// runs[head:] are the messages without an outcome, in order, and pending is their number.
	runs          []run
	head, pending int
	unrenewed     int // outcomes since credit was last sent
	// failure detaches the link once no message is pending. Later messages are ignored.
	failure error
}

// run is n messages with consecutive delivery ids, or n presettled ones.
type run struct {
	first, n uint32
	settled  bool
}

// publishersByQueue holds a connection's attached publishers whose target is a queue, by the queue's name.
type publishersByQueue map[string]map[*publisher]struct{}

func (x publishersByQueue) add(p *publisher) {
	if x[p.queue] == nil {
		x[p.queue] = map[*publisher]struct{}{}
	}
	x[p.queue][p] = struct{}{}
}

func (x publishersByQueue) remove(p *publisher) {
	delete(x[p.queue], p)
	if len(x[p.queue]) == 0 {
		delete(x, p.queue)
	}
}

func (p *publisher) attach(m *wire.Attach) error {
	target := cmp.Or(m.Target, &wire.Target{})
	switch {
	case target.Coordinator:
		return refuse(notImplemented, "transactions are not supported; wait for each message's outcome instead")
	case m.ReceiverSettleMode.Value == wire.ReceiveSecond:
		return errSettleSecond
	}
	if err := cmp.Or(refuseJMSTopic(target.Capabilities), p.ch.EnableConfirms()); err != nil {
		return err
	}
	if target.Dynamic {
		name, err := p.declareDynamic()
		if err != nil {
			return err
		}
		target.Address = wire.Some(convert.QueueAddress(name))
	}
	p.anonymous = target.Address.Value == ""
	if !p.anonymous {
		if err := p.resolve(target.Address.Value); err != nil {
			return err
		}
	}
	if p.queue != "" {
		p.conn.byQueue.add(p)
	}
	p.count.Store(m.InitialDeliveryCount.Value)
	p.answer(m, &wire.Attach{Target: target, MaxMessageSize: wire.Some(uint64(p.conn.MaxMessage()))})
	p.sendCredit()
	return nil
}

func (p *publisher) released() { p.conn.byQueue.remove(p) }

// resolve sets the link's destination, if it exists and the client may publish to it.
func (p *publisher) resolve(text string) (err error) {
	if p.to, err = parseAddress(text); err != nil {
		return err
	}
	p.ch.Route(p.to.exchange, p.to.key, false)
	if err := p.ch.CheckRoute(); err != nil {
		return err
	}
	if name := p.to.queue(); name != "" && !rabbit.IsReplyAddress(name) {
		p.queue = name
		if len(p.conn.Broker().QueuesOf(p.conn.Vhost(), name)) == 0 {
			return refusal.NoQueue(name, p.conn.Vhost())
		}
	}
	return nil
}

// reauthorize detaches the link if the client has lost the right to publish to its target.
func (p *publisher) reauthorize() {
	if p.anonymous {
		return
	}
	p.ch.Route(p.to.exchange, p.to.key, false)
	if err := p.ch.CheckRoute(); err != nil && errorOf(err).Condition == unauthorizedAccess {
		p.fail(err)
	}
}

func (p *publisher) flow(m wire.Flow) {
	if m.Echo {
		p.sendCredit()
	}
}

// transfer handles a frame of a message. An error closes the connection.
func (p *publisher) transfer(m *wire.Transfer) error {
	payload, complete, err := p.assemble(m, p.conn.MaxMessage())
	if err == nil && complete && p.enqueue() {
		err = p.publish(payload)
	} else if err == nil && complete {
		p.ch.Discard()
	}
	switch {
	case p.ch == nil || p.ch.Released(): // while the message waited
	case err != nil && endsConnection(err):
		return err
	case err != nil:
		p.fail(err)
	case m.Aborted || complete && p.conn.blocked.Load():
		p.sendCredit() // some clients take a credit below what they have sent for unlimited, so repeat it
	}
	return nil
}

// enqueue adds the received message to those that await an outcome, unless the link has failed.
func (p *publisher) enqueue() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failure != nil {
		return false
	}
	p.pending++
	if p.head < len(p.runs) {
		if r := &p.runs[len(p.runs)-1]; r.settled == p.settled && (r.settled || r.first+r.n == p.id) {
			r.n++
			return true
		}
	}
	if p.head > len(p.runs)/2 {
		p.runs, p.head = append(p.runs[:0], p.runs[p.head:]...), 0
	}
	p.runs = append(p.runs, run{p.id, 1, p.settled})
	return true
}

// publish publishes or refuses a message. An error ends the link.
func (p *publisher) publish(payload []byte) error {
	var m message.Message
	ch := p.ch
	to, err := p.conn.decoder.Decode(payload, &m)
	if len(payload)-len(m.Body) > keptSections {
		p.conn.decoder = convert.Decoder{}
	}
	if err == nil && p.anonymous && (p.lastTo != string(to) || len(to) == 0) {
		err = p.redirect(string(to))
	}
	if err == nil {
		ch.Route(p.to.exchange, p.to.key, !p.settled)
		err = ch.Publish(&m)
	}
	if err == nil || endsConnection(err) {
		return err
	}
	ch.Discard()
	condition := errorOf(err).Condition
	if condition == notFound && !p.anonymous { // the exchange was deleted
		ch.Skip(rabbit.Unroutable, nil)
		return err
	}
	ch.Skip(rabbit.Refused, err)
	if condition == unauthorizedAccess || condition == decodeError {
		return err
	}
	return nil
}

// redirect sets the destination of an anonymous link.
func (p *publisher) redirect(text string) error {
	if text == "" {
		return refuse(preconditionFailed, "the link has no target address, so each message needs the property 'to'")
	}
	to, err := parseAddress(text)
	if err == nil {
		p.to, p.lastTo = to, text
	}
	return err
}

// AppendConfirm implements rabbit.ChannelProtocol.
func (p *publisher) AppendConfirm(b []byte, c rabbit.Confirm) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	state, failure := wire.State{Kind: wire.DescAccepted}, p.failure
	switch c.Outcome {
	case rabbit.Refused:
		state = wire.State{Kind: wire.DescRejected, Error: errorOf(c.Reason)}
	case rabbit.Unroutable:
		state.Kind = wire.DescReleased
		if p.queue != "" {
			failure = p.queueDeleted()
		}
	default:
	}
	for left := uint32(c.Last - c.First + 1); left > 0; {
		r := &p.runs[p.head]
		n := min(left, r.n)
		if !r.settled {
			b = p.appendOutcome(b, r.first, n, &state)
		} else if c.Reason != nil && !errors.Is(c.Reason, broker.ErrRejected) {
			failure = c.Reason // only a detach can report an invalid presettled message
		}
		r.first, r.n, left = r.first+n, r.n-n, left-n
		if r.n == 0 {
			p.head++
		}
		p.pending, p.unrenewed = p.pending-int(n), p.unrenewed+int(n)
	}
	if failure != nil {
		p.failLocked(failure)
	} else if p.unrenewed >= publisherCredit/4 {
		b = p.appendCreditLocked(b)
	}
	return b
}

func (p *publisher) queueDeleted() error {
	return refuse(resourceDeleted, "queue '%s' was deleted", p.queue)
}

// fail is failLocked for the reader. It audits a denial at once, because the client could end the
// link before the detach does.
func (p *publisher) fail(err error) {
	if errorOf(err).Condition == unauthorizedAccess {
		err = p.conn.report("transfer", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failLocked(err)
}

// failLocked records the link's first failure, and detaches if no message is pending.
func (p *publisher) failLocked(err error) {
	first := cmp.Or(p.failure, err)
	p.failure = first
	if p.pending == 0 {
		p.conn.Post(func() { p.detach("transfer", first) })
	}
}

func (p *publisher) sendCredit() {
	p.conn.Send(func(b []byte) []byte {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.appendCreditLocked(b)
	})
}

func (p *publisher) appendCreditLocked(b []byte) []byte {
	p.unrenewed = 0
	if p.conn.blocked.Load() {
		return p.appendGrant(b, 0)
	}
	return p.appendGrant(b, publisherCredit-p.pending)
}
