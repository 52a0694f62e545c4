package amqp10

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/convert"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// Management requests are HTTP over AMQP. They arrive on one link, and are answered on the link of
// the same name in the other direction.

// managementAddress is the node of both links.
const managementAddress = "/management"

// pair is the two management links of one name. Either may be nil.
type pair struct {
	requests  *requests
	responses *responses
}

// pairOf returns the pair that a management link joins.
func (l *link) pairOf(m *wire.Attach) (*pair, error) {
	v, _ := m.Properties.Get("paired")
	p := cmp.Or(l.session.pairs[l.name], new(pair))
	if paired, _ := v.Bool(); !paired || m.Role == wire.Sender && p.requests != nil || m.Role == wire.Receiver && p.responses != nil {
		return nil, refuse(preconditionFailed, "%s needs one sender and one receiver of the same name, both with the property 'paired'", managementAddress)
	}
	l.session.pairs[l.name] = p
	return p, nil
}

// leavePair forgets the link's pair once both of its links have ended.
func (l *link) leavePair(p *pair) {
	if *p == (pair{}) {
		delete(l.session.pairs, l.name)
	}
}

// requests is the link on which management requests arrive.
type requests struct {
	inbound
	pair *pair
}

func (r *requests) attach(m *wire.Attach) (err error) {
	if r.pair, err = r.pairOf(m); err != nil {
		return err
	}
	r.pair.requests = r
	r.count.Store(m.InitialDeliveryCount.Value)
	r.answer(m, &wire.Attach{Target: m.Target, MaxMessageSize: wire.Some[uint64](maxRequest), Properties: m.Properties})
	r.conn.Send(r.appendCredit)
	return nil
}

// appendCredit allows as many requests as can await their response. Only the reader calls it.
func (r *requests) appendCredit(b []byte) []byte {
	n := maxRequests
	if out := r.pair.responses; out != nil {
		n -= len(out.waiting)
	}
	return r.appendGrant(b, n)
}

func (r *requests) flow(m wire.Flow) {
	if m.Echo {
		r.conn.Send(r.appendCredit)
	}
}

func (r *requests) released() {
	r.pair.requests = nil
	r.leavePair(r.pair)
}

// transfer handles a frame of a request. As in RabbitMQ, a denied request ends the session.
func (r *requests) transfer(m *wire.Transfer) error {
	ch := r.ch
	payload, complete, err := r.assemble(m, maxRequest)
	if complete {
		err = r.respond(payload)
		ch.Discard()
	}
	switch {
	case err == nil:
	case endsConnection(err):
		return err
	case errorOf(err).Condition == unauthorizedAccess:
		r.session.fail("management", err)
	default:
		r.detach("management", err)
	}
	return nil
}

// splitRequest returns a request's properties and its value. They may come in any order, because
// RabbitMQ's Python client sends an empty value first.
func splitRequest(payload []byte) (properties, body wire.Value, err error) {
	for len(payload) > 0 && err == nil {
		var section wire.Value
		section, payload, err = wire.Parse(payload)
		if kind, v := section.Described(); kind == wire.DescProperties {
			properties = v
		} else if kind == wire.DescValue && !v.IsNull() {
			body = v
		}
	}
	return properties, body, err
}

// respond runs a request and queues its response.
func (r *requests) respond(payload []byte) error {
	out := r.pair.responses
	list, content, err := splitRequest(payload)
	switch {
	case err != nil:
		return err
	case out == nil:
		return refuse(preconditionFailed, "management link '%s' has no receiver for its responses", r.name)
	case len(out.waiting) >= maxRequests:
		return refuse(tooManyTransfers, "%d management responses wait for link credit", maxRequests)
	}
	var properties [convert.PropertyFields]wire.Value
	list.Fields(properties[:])
	status, body, err := r.manage(string(properties[convert.Subject].Bytes()), string(properties[convert.To].Bytes()), content)
	if err != nil || r.conn.Phase() != rabbit.Running {
		return err
	}
	if !r.settled {
		r.conn.Send(func(b []byte) []byte { return r.appendOutcome(b, r.id, 1, &wire.State{Kind: wire.DescAccepted}) })
	}
	answer := [...]wire.Value{convert.Subject: wire.String(strconv.Itoa(status)), convert.CorrelationID: properties[convert.MessageID]}
	b := wire.List(answer[:]...).Append(wire.AppendDescriptor(nil, wire.DescProperties))
	b = wire.Map(wire.String("http:response"), wire.String("1.1")).Append(wire.AppendDescriptor(b, wire.DescApplicationProperties))
	out.waiting = append(out.waiting, body.Append(wire.AppendDescriptor(b, wire.DescValue)))
	out.resume()
	return nil
}

// responses is the link on which management requests are answered.
type responses struct {
	*link
	pair    *pair
	state   rabbit.Credit
	waiting [][]byte           // for credit or the window
	memory  budget.Reservation // for waiting
}

func (r *responses) attach(m *wire.Attach) (err error) {
	if r.pair, err = r.pairOf(m); err != nil {
		return err
	}
	r.pair.responses, r.memory = r, r.conn.Answers().NewReservation()
	m.SenderSettleMode = wire.Some(wire.SendSettled)
	r.answer(m, &wire.Attach{Source: m.Source, Properties: m.Properties})
	return nil
}

func (r *responses) flow(m wire.Flow) {
	r.state.Drain = m.Drain
	if m.LinkCredit.Set {
		r.state.Update(m.DeliveryCount.Value, m.LinkCredit.Value)
	}
	r.resume()
	if m.Echo && !m.Drain {
		r.conn.Send(func(b []byte) []byte { return r.AppendCredit(b, r.state) })
	}
}

// resume sends the responses that the credit and the window allow.
func (r *responses) resume() {
	r.conn.Send(func(b []byte) []byte {
		s, before := &r.state, len(r.waiting)
		for ; len(r.waiting) > 0 && s.Credit > 0 && r.Ready(); r.waiting = slices.Delete(r.waiting, 0, 1) {
			b = r.appendMessage(b, true, r.waiting[0])
			s.Count, s.Credit = s.Count+1, s.Credit-1
		}
		if s.Drain && (len(r.waiting) == 0 || s.Credit == 0) {
			s.Count, s.Credit = s.Count+s.Credit, 0
			b, s.Drain = r.AppendCredit(b, *s), false
		}
		if in := r.pair.requests; in != nil && len(r.waiting) < before {
			b = in.appendCredit(b)
		}
		return b
	})
	r.account()
}

// account reserves memory for the waiting responses, which the client keeps as long as it likes.
func (r *responses) account() {
	size := 0
	for _, b := range r.waiting {
		size += cap(b)
	}
	if was := r.memory.Size(); was == 0 && size > 0 {
		r.conn.Answers().Park()
	} else if was > 0 && size == 0 {
		r.conn.Answers().Unpark(0)
	}
	r.memory.Resize(size)
}

func (r *responses) released() {
	r.waiting, r.pair.responses = nil, nil
	r.account()
	r.leavePair(r.pair)
}
