package mqtt

import (
	"cmp"
	"math"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// connect handles CONNECT.
func (c *connection) connect(p wire.Packet) error {
	var m wire.Connect
	err := m.Parse(p)
	c.version = m.Version
	c.Speak(c)
	if err != nil {
		return err
	}
	answer, err := c.negotiate(&m)
	if err != nil {
		return err
	}
	claim := &mqttstore.Claim{ClientID: c.clientID, CleanStart: m.CleanStart, Expiry: c.expiry, Authorize: c.AllowsQueue, Evict: c.evict}
	if m.HasWill {
		if claim.Will, err = c.willOf(&m.Will); err != nil {
			return err
		}
	}
	if err := c.login(&m); err != nil {
		return err
	}
	present, err := c.openSession(claim)
	if err != nil {
		return err
	}
	c.accepted = true
	c.Heartbeats(0, nil, time.Duration(c.keepAlive)*time.Second*3/2)
	c.Send(func(b []byte) []byte { return wire.AppendConnack(b, c.version, present, wire.Success, answer) })
	return c.sendRetained()
}

// negotiate takes the client's values, and returns the properties of CONNACK.
func (c *connection) negotiate(m *wire.Connect) (answer wire.Properties, _ error) {
	c.clientID, c.keepAlive, c.bridge = string(m.ClientID), m.KeepAlive, m.Bridge
	answer = answer.AppendNumber(wire.TopicAliasMaximum, maxAliases).AppendNumber(wire.MaximumPacketSize, uint32(c.server.opts.MaxPacket))
	if c.version != wire.V5 && !m.CleanStart {
		c.setExpiry(math.MaxUint32)
	}
	for p := range m.Properties.All() {
		switch p.ID {
		case wire.SessionExpiry:
			c.setExpiry(p.Number)
			answer = answer.AppendNumber(p.ID, uint32(c.expiry/time.Second))
		case wire.ReceiveMaximum:
			c.receiveMax = min(int(p.Number), c.receiveMax)
		case wire.MaximumPacketSize:
			c.maxPacket = p.Number
		case wire.RequestProblem:
			c.declinesProblems = p.Number == 0
		case wire.AuthMethod:
			return nil, wire.Errorf(wire.BadAuthentication, "enhanced authentication is not offered; send a user name and a password")
		}
	}
	switch {
	case len(c.clientID) > maxClientID || !isPortable(m.ClientID):
		return nil, wire.Errorf(wire.InvalidClientID, "a client id has at most %d bytes, and no control characters", maxClientID)
	case c.clientID == "" && c.version != wire.V5 && !m.CleanStart:
		return nil, wire.Errorf(wire.InvalidClientID, "a persistent session needs a client id")
	case c.clientID == "":
		c.clientID = rabbit.RandomName("")
		answer = answer.Append(wire.Property{ID: wire.AssignedClientID, Value: []byte(c.clientID)})
	}
	return answer, nil
}

func (c *connection) setExpiry(seconds uint32) {
	c.expiry = min(time.Duration(seconds)*time.Second, c.server.opts.MaxSessionExpiry)
}

// login authenticates the client, whose name is USER or VHOST:USER, and opens its vhost.
func (c *connection) login(m *wire.Connect) error {
	var vhost string
	byCertificate := len(m.Password) == 0 && c.OffersExternal()
	mechanism := "PLAIN"
	if byCertificate {
		mechanism = "EXTERNAL"
	}
	err := c.Login(mechanism, func(password []byte) (user string, ok bool) {
		vhost, user = metadata.DefaultTenant, string(m.User)
		if i := strings.LastIndexByte(user, ':'); i >= 0 && c.Broker().Metadata.User(user) == nil {
			vhost, user = user[:i], user[i+1:]
		}
		switch {
		case byCertificate:
			return c.External(nil)
		case user == "" && len(password) == 0:
			return c.Anonymous(nil)
		}
		return user, c.Authenticate(user, string(password))
	}, m.Password)
	if err != nil {
		if reasonOf(err) == wire.NotAuthorized {
			return wire.Errorf(wire.BadCredentials, "%s", refusal.Of(err).Text)
		}
		return err
	}
	return c.Open(cmp.Or(vhost, metadata.DefaultTenant))
}
