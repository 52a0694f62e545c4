package amqp

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// sender is a publisher that speaks AMQP 1.0. A message is one frame, and its number is its
// transfer id, delivery id and tag.
type sender struct {
	publisher
	// The server's link credit and session window admit the messages below these numbers.
	creditEnd, windowEnd uint64
	numbered             uint64 // messages that have their id and tag
}

// The offsets of the delivery id and the tag in a sender's message.
const (
	transferID  = firstField + 2
	transferTag = transferID + 4 + 2
)

func (s *sender) open(l Publish, id int, total *confirmed) error {
	message := frame10(list10(descTransfer, zero10, uint10(0), "\xa0\x04\x00\x00\x00\x00", zero10, false10) +
		list10(descHeader, true10) + // durable
		"\x00\x53\x75\xb0" + string(args{}.long(string(l.body(id))).b))
	s.confirmed, s.messages, s.length = total, slices.Repeat(message, 1+burst/len(message)), uint64(len(message))
	s.setWindow(l.InFlight)
	_, err := s.attach(l.Addr, queueName(l.Prefix, id%l.Queues), false)
	return err
}

// turn reads the available outcomes and credit, and then writes as many messages as are allowed.
func (s *sender) turn() error {
	for s.dry = false; ; {
		p, err := s.performative()
		switch {
		case err != nil:
			return err
		case p.descriptor == 0:
			return s.transfer()
		case p.descriptor == descFlow:
			s.flow(&p)
		case p.descriptor == descDisposition:
			if err := s.disposition(&p); err != nil {
				return err
			}
		}
	}
}

func (s *sender) flow(p *performative) {
	s.windowEnd = uint64(p.next(0)) + uint64(p.next(0))
	p.skip(2) // next-outgoing-id, outgoing-window
	if handle := p.next(1); handle == 0 {
		s.creditEnd = uint64(p.next(0)) + uint64(p.next(0))
	}
}

func (s *sender) disposition(p *performative) error {
	p.skip(1) // role
	first := p.next(0)
	last := p.next(first)
	p.skip(1) // settled
	if len(p.fields) < 3 || p.fields[2] != descAccepted {
		return fmt.Errorf("a message was not accepted: %q", p.fields)
	}
	return s.confirmRange(uint64(first), uint64(last)+1)
}

// transfer numbers and writes messages, at most one pass over s.messages at a time.
func (s *sender) transfer() error {
	slots := uint64(len(s.messages)) / s.length
	for {
		end := max(s.sent, min(s.done+s.window, s.creditEnd, s.windowEnd, s.written/s.length+slots))
		if s.written == end*s.length {
			return nil
		}
		for ; s.numbered < end; s.numbered++ {
			m := s.messages[s.numbered%slots*s.length:]
			binary.BigEndian.PutUint32(m[transferID:], uint32(s.numbered))
			binary.BigEndian.PutUint32(m[transferTag:], uint32(s.numbered))
		}
		if err := s.send(end); err != nil || s.written < end*s.length {
			return err
		}
	}
}

// receiver is a consumer that speaks AMQP 1.0. It renews its credit when half is used.
type receiver struct {
	consumer
	credit, used uint32
	// nextTransfer is the id of the server's next frame, and count the link's delivery count.
	nextTransfer, count uint32
}

// accept settles a delivery, with room for its id at acceptID.
var accept = frame10(list10(descDisposition, true10, uint10(0), null10, true10, list10(descAccepted)))

const acceptID = firstField + 2

func (r *receiver) open(l Consume, id int) (err error) {
	r.most, r.credit = l.perTurn(), uint32(l.Prefetch)
	r.nextTransfer, err = r.attach(l.Addr, queueName(l.Prefix, id%l.Queues), true)
	return err
}

// turn reads and accepts up to r.most deliveries, and returns how many it read.
func (r *receiver) turn() (n int, err error) {
	for r.dry = false; n < r.most; {
		p, err := r.performative()
		if err != nil {
			return n, err
		}
		if p.descriptor == 0 {
			break
		}
		switch p.descriptor {
		case descAttach:
			p.skip(9)
			r.count, r.used = p.next(0), r.credit // initial-delivery-count
		case descTransfer:
			n++
			p.skip(1) // handle
			r.out = append(r.out, accept...)
			binary.BigEndian.PutUint32(r.out[len(r.out)-len(accept)+acceptID:], p.next(0))
			r.nextTransfer, r.count, r.used = r.nextTransfer+1, r.count+1, r.used+1
		}
	}
	if 2*r.used >= r.credit {
		window := uint10(openWindow)
		r.out = append(r.out,
			frame10(list10(descFlow, uint10(r.nextTransfer), window, zero10, window, zero10, uint10(r.count), uint10(r.credit)))...)
		r.used = 0
	}
	return n, r.flush()
}
