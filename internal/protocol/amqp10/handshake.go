package amqp10

import (
	"fmt"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/convert"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// step is what a connection awaits from its client.
type step uint8

const (
	saslHeader step = iota
	saslInit
	saslResponse
	amqpHeader
	opening
	work
	disconnection // after a framing error
)

// greet answers a protocol header with the one that is due. As in RabbitMQ, SASL is required.
func (c *connection) greet(header string) error {
	want := wire.HeaderSASL
	if c.awaits == amqpHeader {
		want = wire.HeaderAMQP
	}
	c.Send(func(b []byte) []byte { return append(b, want...) })
	if header != want {
		return fmt.Errorf("an AMQP 1.0 client sent the header %q instead of %q; it must log in with SASL, for example PLAIN or ANONYMOUS", header, want)
	}
	c.awaits++
	if c.awaits == saslInit {
		offer := &wire.SASLMechanisms{Mechanisms: []string{"PLAIN", "ANONYMOUS"}}
		if c.OffersExternal() {
			offer.Mechanisms = append(offer.Mechanisms, "EXTERNAL")
		}
		c.send(0, offer)
	}
	return nil
}

// handshake handles a frame up to open.
func (c *connection) handshake(f wire.Frame) error {
	switch c.awaits {
	case saslInit:
		var m wire.SASLInit
		if err := m.Parse(f); err != nil {
			return err
		}
		c.mechanism = m.Mechanism
		if m.InitialResponse == nil && m.Mechanism == "PLAIN" {
			c.awaits = saslResponse
			c.send(0, &wire.SASLChallenge{Challenge: []byte{}})
			return nil
		}
		return c.login(m.InitialResponse)
	case saslResponse:
		var m wire.SASLResponse
		if err := m.Parse(f); err != nil {
			return err
		}
		return c.login(m.Response)
	default:
		return c.open(f)
	}
}

// login authenticates the client with the mechanism that it has chosen.
func (c *connection) login(response []byte) error {
	check := func([]byte) (string, bool) { return "", false }
	switch {
	case c.mechanism == "PLAIN":
		check = c.Plain
	case c.mechanism == "ANONYMOUS":
		check = c.Anonymous
	case c.mechanism == "EXTERNAL" && c.OffersExternal():
		check = c.External
	}
	if err := c.Login(c.mechanism[:min(len(c.mechanism), field.MaxName)], check, response); err != nil {
		outcome := &wire.SASLOutcome{Code: wire.SASLSys}
		if refusal.Of(err).Code == refusal.AccessRefused {
			outcome.Code = wire.SASLAuth
		}
		c.send(0, outcome)
		return err
	}
	c.awaits = amqpHeader
	c.send(0, &wire.SASLOutcome{Code: wire.SASLOK})
	return nil
}

// open admits the client to the vhost that a hostname of the form vhost:NAME selects.
func (c *connection) open(f wire.Frame) error {
	var m wire.Open
	if err := m.Parse(f); err != nil {
		return err
	}
	c.properties, _ = convert.Table(m.Properties) // they only describe the client
	c.container = m.ContainerID
	c.maxFrame = min(m.MaxFrameSize.Or(maxFrame), maxFrame)
	if c.maxFrame < wire.MinMaxFrameSize {
		return refuse(invalidField, "max-frame-size %d is below the minimum of %d", c.maxFrame, wire.MinMaxFrameSize)
	}
	vhost, named := strings.CutPrefix(m.Hostname, "vhost:")
	if !named {
		vhost = metadata.DefaultTenant
	}
	if err := c.Open(vhost); err != nil {
		return err
	}
	if _, ok := c.properties.Get("connection_name"); !ok {
		c.properties = c.properties.AppendString("connection_name", m.ContainerID)
	}
	var interval time.Duration
	c.heartbeat = time.Duration(m.IdleTimeout.Value) * time.Millisecond
	if c.heartbeat > 0 {
		interval = max(c.heartbeat/3, minHeartbeat) // a pause can last two intervals
	}
	c.sendOpen()
	c.Heartbeats(interval, wire.AppendHeartbeat(nil), idleTimeout)
	return nil
}

// trustsAnyOpen reports whether the client is RabbitMQ's for Java. It takes even the open of a
// refusal for a success, and then reconnects forever instead of reporting the error.
func (c *connection) trustsAnyOpen() bool {
	property := func(name string) string {
		v, _ := c.properties.Get(name)
		text, _ := v.Str()
		return string(text)
	}
	return property("product") == "RabbitMQ" && property("platform") == "Java"
}

// sendOpen answers open. more are further keys and values of its properties.
func (c *connection) sendOpen(more ...wire.Value) {
	node := rabbit.NodeName(c.Broker())
	c.awaits, c.frameLimit = work, maxFrame
	c.send(0, &wire.Open{
		ContainerID: node, MaxFrameSize: wire.Some[uint32](maxFrame), ChannelMax: wire.Some[uint16](maxSessions - 1),
		IdleTimeout: wire.Some(uint32(idleTimeout.Milliseconds() / 2)), OfferedCapabilities: []string{"LINK_PAIR_V1_0", "ANONYMOUS-RELAY"},
		Properties: wire.Map(append(more,
			wire.Symbol("node"), wire.String(node), wire.Symbol("cluster_name"), wire.String(c.Broker().Metadata.ClusterName()),
			wire.Symbol("product"), wire.String(c.opts.Product), wire.Symbol("version"), wire.String(c.opts.Version),
			wire.Symbol("platform"), wire.String(c.opts.Software),
		)...),
	})
}
