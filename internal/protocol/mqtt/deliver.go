package mqtt

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
)

// outbound is the state of the deliveries to the client.
type outbound struct {
	// inFlight maps packet identifiers to the tags of channel 1, or to retainedTag.
	inFlight map[uint16]uint64
	lastID   uint16
	// The buffers of the packet that is being encoded.
	topic      []byte
	properties wire.Properties
}

// retainedTag stands for a retained message, which comes from no queue.
const retainedTag = 0

// track returns the packet identifier for a delivery. The first one is random, so that a client's late
// PUBACK for its previous connection is unlikely to accept another message.
func (o *outbound) track(tag uint64) uint16 {
	if o.inFlight == nil {
		var first [2]byte
		_, _ = rand.Read(first[:]) // never fails
		o.inFlight, o.lastID = map[uint16]uint64{}, binary.BigEndian.Uint16(first[:])
	}
	for {
		o.lastID++
		if _, used := o.inFlight[o.lastID]; !used && o.lastID != 0 {
			o.inFlight[o.lastID] = tag
			return o.lastID
		}
	}
}

// AppendDelivery implements rabbit.ChannelProtocol.
func (c *connection) AppendDelivery(b []byte, to *rabbit.Subscription, d *message.Delivery, tag uint64) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	from := c.sources[string(to.Tag())]
	if from == nil {
		// The broker has cancelled the consumer, so an UNSUBSCRIBE could not drop its held deliveries. Cancelled
		// closes the connection, which releases them.
		return b
	}
	m, wanted, err := c.packetOf(from, d)
	if err != nil {
		c.logRefusal(wire.TypePublish, err)
	}
	switch {
	case err != nil && from.qos == 1: // a dead-letter exchange can keep it
		c.Post(func() {
			_ = c.channels[1].Settle(tag, false, queues.Reject) // fails only if the channel is released
			c.startBurst()
		})
	case !wanted || m.QoS == 0:
		to.AcceptAtOnce(tag)
	default:
		m.ID, m.Dup = c.track(tag), d.Redelivered
	}
	if !wanted {
		c.channels[0].CountSkipped()
		return b
	}
	return m.Append(b, c.version)
}

// packetOf converts a delivery, and reports whether the client gets it. The error says why the client
// cannot receive a message that it wants.
func (c *connection) packetOf(from *source, d *message.Delivery) (m wire.Publish, wanted bool, err error) {
	c.topic = c.server.topics.appendTopic(c.topic[:0], d.Key[:min(len(d.Key), maxTopic+1)])
	if err := checkTopic(c.topic); err != nil {
		return m, false, fmt.Errorf("skipping a message of queue '%s': %w", from.queue, err)
	}
	var p field.Properties
	if p.Parse(d.Properties) != nil {
		p = field.Properties{}
	}
	m = wire.Publish{Topic: c.topic, Properties: c.properties[:0], Payload: d.Body}
	if p.DeliveryMode != transient { // only a publisher that says so accepts a loss
		m.QoS = from.qos
	}
	o := parseOrigin(d.MQTT)
	if !from.apply(&m, o.retain, string(o.clientID) == c.clientID) {
		return m, false, nil
	}
	if c.version == wire.V5 {
		m.Properties = append(m.Properties, o.properties...)
		if len(o.clientID) == 0 {
			m.Properties = appendConverted(m.Properties, &p, c.server.topics)
		}
		if p.Flags&field.HasExpiration != 0 {
			ttl, _ := strconv.ParseInt(string(p.Expiration), 10, 64)
			m.Properties = appendExpiry(m.Properties, ttl-max(c.Now()-d.Published, 0))
		}
	}
	if cap(m.Properties) <= maxKeptBuffer {
		c.properties = m.Properties
	}
	err = c.checkFits(&m)
	return m, err == nil, err
}

func (c *connection) checkFits(m *wire.Publish) error {
	if size := m.Size(c.version); uint32(size) > c.maxPacket {
		return fmt.Errorf("skipping a message of %d bytes on %q: client '%s' accepts at most %d", size, string(m.Topic), c.clientID, c.maxPacket)
	}
	return nil
}

// acknowledge handles PUBACK. An unknown identifier is from an earlier connection. As in RabbitMQ, an
// error code rejects the message.
func (c *connection) acknowledge(id uint16, reason wire.Reason) error {
	c.mu.Lock()
	tag, ok := c.inFlight[id]
	delete(c.inFlight, id)
	c.mu.Unlock()
	if !ok {
		return nil
	}
	if c.owed.Len() > 0 || tag == retainedTag {
		c.continueRetained()
	}
	switch {
	case tag == retainedTag:
		c.retainedAcknowledged(id)
		return nil
	case reason.Failed():
		return c.channels[1].Settle(tag, false, queues.Reject)
	}
	return c.channels[1].Settle(tag, false, queues.Accept)
}
