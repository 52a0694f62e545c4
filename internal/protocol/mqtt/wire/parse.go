package wire

import "iter"

// Connect is a CONNECT packet (§3.1).
type Connect struct {
	Version Version
	// Bridge is Mosquitto's extension by which a broker says that it forwards messages (try_private).
	Bridge                   bool
	CleanStart               bool
	KeepAlive                uint16 // seconds
	Properties               Properties
	ClientID, User, Password []byte
	HasWill                  bool
	Will                     Publish
}

// BridgeBit is added to the protocol level of a CONNECT with Bridge.
const BridgeBit Version = 0x80

// Parse reads a CONNECT. After an error, Version is the version in which to answer.
func (m *Connect) Parse(p Packet) error {
	const reserved, clean, will, willQoS, willRetain, password, user = 0x01, 0x02, 0x04, 0x18, 0x20, 0x40, 0x80
	r := p.open(V311)
	name, level := string(r.text()), Version(r.integer(1))
	v := level &^ BridgeBit
	r.require(name == "MQTT" || name == "MQIsdp", Malformed, "the protocol's name is not MQTT")
	r.require(v >= V31 && v <= V5 && (v == V31) == (name == "MQIsdp"), UnsupportedVersion, "only MQTT 3.1, 3.1.1 and 5 are served")
	if r.err != nil {
		v = V311
	}
	flags := byte(r.integer(1))
	*m = Connect{Version: v, Bridge: level&BridgeBit != 0, CleanStart: flags&clean != 0, HasWill: flags&will != 0}
	m.KeepAlive = uint16(r.integer(2))
	r.require(flags&reserved == 0 && flags&willQoS != willQoS && (m.HasWill || v == V31 || flags&(willQoS|willRetain) == 0),
		Malformed, "the connect flags are invalid")
	m.Properties, m.ClientID = r.properties(v, inConnect), r.text()
	if m.HasWill {
		m.Will = Publish{
			QoS: flags & willQoS >> 3, Retain: flags&willRetain != 0,
			Properties: r.properties(v, inWill), Topic: r.text(), Payload: r.binary(),
		}
	}
	if flags&user != 0 {
		m.User = r.text()
	}
	if flags&password != 0 {
		m.Password = r.binary()
	}
	return r.close()
}

// Publish is a PUBLISH packet (§3.3), or a will.
type Publish struct {
	QoS         byte
	Dup, Retain bool
	ID          uint16 // 0 for QoS 0
	Topic       []byte
	Properties  Properties
	Payload     []byte
}

// Parse reads a PUBLISH. The caller resolves an alias, and then checks the topic.
func (m *Publish) Parse(p Packet, v Version) error {
	r := p.open(v)
	*m = Publish{QoS: p.flags >> 1 & 3, Dup: p.flags&flagDup != 0, Retain: p.Retains(), Topic: r.text()}
	r.require(m.QoS <= 2, Malformed, "the QoS is 3")
	if m.QoS > 0 {
		m.ID = r.packetID()
	}
	m.Properties = r.properties(v, inPublish)
	m.Payload = r.b
	return r.err
}

// Control is a packet that has at most an identifier, a reason and properties: an acknowledgement
// of a publish, a ping or DISCONNECT.
type Control struct {
	ID         uint16
	Reason     Reason
	Properties Properties
}

// Parse reads a PUBACK, PUBREL, PINGREQ or DISCONNECT.
func (m *Control) Parse(p Packet, v Version) error {
	r, allowed := p.open(v), inDisconnect
	*m = Control{}
	if p.Type == TypePuback || p.Type == TypePubrel {
		m.ID, allowed = r.packetID(), inAck
	}
	if v == V5 && p.Type != TypePingreq && len(r.b) > 0 {
		m.Reason = Reason(r.integer(1))
		if len(r.b) > 0 {
			m.Properties = r.properties(v, allowed)
		}
	}
	return r.close()
}

// Options are the subscription options (§3.8.3.1).
type Options byte

// The options besides the QoS.
const (
	NoLocal Options = 1 << (iota + 2)
	RetainAsPublished
	RetainedIfNew // Retain Handling 1
	NoRetained    // Retain Handling 2
)

// QoS returns the highest QoS that the client asks for.
func (o Options) QoS() byte { return byte(o & 3) }

// Subscribe is a SUBSCRIBE (§3.8) or UNSUBSCRIBE (§3.10) packet.
type Subscribe struct {
	ID         uint16
	Properties Properties
	Count      int // of the filters

	filters []byte
	options int // bytes after each filter
}

// Parse reads a SUBSCRIBE or UNSUBSCRIBE. It does not check the filters' wildcards.
func (m *Subscribe) Parse(p Packet, v Version) error {
	r, allowed := p.open(v), anywhere
	*m = Subscribe{ID: r.packetID()}
	if p.Type == TypeSubscribe {
		m.options, allowed = 1, inSubscribe
	}
	m.Properties = r.properties(v, allowed)
	m.filters = r.b
	for r.require(len(r.b) > 0, ProtocolError, "the packet has no topic filter"); len(r.b) > 0; m.Count++ {
		r.text()
		o := Options(r.integer(m.options))
		r.require(o.QoS() <= 2 && (o < NoLocal || v == V5 && o < RetainedIfNew|NoRetained), Malformed, "the subscription options are invalid")
	}
	return r.err
}

// Filters yields the topic filters in order.
func (m *Subscribe) Filters() iter.Seq2[[]byte, Options] {
	return func(yield func([]byte, Options) bool) {
		for r := (reader{b: m.filters}); len(r.b) > 0; {
			if !yield(r.binary(), Options(r.integer(m.options))) {
				return
			}
		}
	}
}
