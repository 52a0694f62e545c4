package mqtt

import (
	"cmp"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
)

// storedWill is mqttstore.Will.Data (docs/format/mqtt.md). It includes the settings of the client's
// node, since a node that serves no MQTT clients may publish it.
type storedWill struct {
	exchange []byte
	topics   mapping
	version  wire.Version
	message  wire.Publish
}

func (w *storedWill) fields(f *codec.Fields) {
	f.Bytes(&w.exchange)
	f.Bool(&w.topics.dotsSeparate)
	codec.Uint(f, &w.version)
	f.Require(w.version >= wire.V31 && w.version <= wire.V5, "version")
	codec.Uint(f, &w.message.QoS)
	f.Bool(&w.message.Retain)
	f.Bytes((*[]byte)(&w.message.Properties))
	f.Bytes(&w.message.Payload)
}

func decodeWill(due *mqttstore.DueWill) (*storedWill, error) {
	w := &storedWill{message: wire.Publish{Topic: []byte(due.Topic)}}
	in := codec.NewReader(due.Data)
	in.Fields(w.fields)
	if err := in.Err(); err != nil {
		return nil, fmt.Errorf("reading a will: %w", err)
	}
	return w, nil
}

// willOf checks and encodes the will of a CONNECT. A lack of rights does not refuse the connection.
func (c *connection) willOf(m *wire.Publish) (*mqttstore.Will, error) {
	if err := c.checkMessage(m); err != nil {
		return nil, err
	}
	seconds, _ := m.Properties.Number(wire.WillDelay)
	stored := storedWill{c.server.exchange, c.server.topics, c.version, *m}
	return &mqttstore.Will{
		Delay: time.Duration(seconds) * time.Second,
		Topic: string(m.Topic),
		Data:  codec.AppendFields(nil, stored.fields),
	}, nil
}

// publishWill publishes a will with its owner's current rights. After an error it must be tried again.
func (s *Server) publishWill(due *mqttstore.DueWill) error {
	w, err := decodeWill(due)
	if err != nil {
		return err
	}
	p := &willPublisher{err: due.Refusal}
	s.shared.ActFor(due.Who, due.Tenant, func(client *rabbit.Client) {
		p.connection = (&Server{opts: s.opts, exchange: w.exchange, topics: w.topics}).newConnection(client)
		p.version, p.clientID = w.version, due.ClientID
		client.Speak(p)
		if due.Refusal == nil {
			p.err = p.publishWill(&w.message)
		}
	})
	if p.err != nil && isRefusal(p.err) {
		p.LogRefusal("will", fmt.Sprintf("the will of client '%s': %v", due.ClientID, p.err), p.err)
		return nil
	}
	return p.err
}

// willPublisher is a connection that keeps the outcome of its only publish, in place of sending it.
type willPublisher struct {
	*connection
	err error
}

// publishWill submits the message. Subscribers get it even if it cannot be retained.
func (p *willPublisher) publishWill(will *wire.Publish) error {
	if err := p.openPublisher(p); err != nil {
		return err
	}
	all := []staged{{Publish: *will}}
	p.retain(all)
	m := &all[0]
	if m.refusal != nil && !isRefusal(m.refusal) {
		return m.refusal
	}
	return cmp.Or(p.route(m), m.refusal)
}

// AppendConfirm implements rabbit.ChannelProtocol.
func (p *willPublisher) AppendConfirm(b []byte, c rabbit.Confirm) []byte {
	p.err = cmp.Or(c.Reason, p.err)
	return b
}

// Fail implements rabbit.ChannelProtocol.
func (p *willPublisher) Fail(_ rabbit.Activity, err error) { p.err = err }
