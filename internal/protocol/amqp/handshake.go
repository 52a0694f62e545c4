package amqp

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// The connection handshake: protocol header, connection.start, tune, open.

// clientCapabilities is the capabilities that the client announced.
type clientCapabilities struct {
	authenticationFailureClose bool
	consumerCancelNotify       bool
	connectionBlocked          bool
}

// negotiated holds the limits agreed in connection.tune.
type negotiated struct {
	frameMax   uint32 // 0: no limit
	channelMax uint16
	heartbeat  uint16 // seconds
}

// greet handles the protocol header.
func (s *session) greet(b []byte) (n int, err error) {
	const size = len(wire.ProtocolHeader)
	if len(b) < size && strings.HasPrefix("AMQP", string(b[:min(len(b), 4)])) {
		return 0, nil // the version is still unknown
	}
	if !bytes.HasPrefix(b, []byte(wire.ProtocolHeader)) {
		s.server.screen.Note(s.Address(), b)
		s.Send(func(b []byte) []byte { return append(b, wire.ProtocolHeader...) })
		return 0, fmt.Errorf("%w: the client sent no AMQP 0-9-1 header", rabbit.ErrClosed)
	}
	s.phase = starting
	s.method(0, &wire.ConnectionStart{
		VersionMajor: 0, VersionMinor: 9, ServerProperties: s.serverProperties(),
		Mechanisms: []byte(s.mechanisms()), Locales: []byte("en_US"),
	})
	return size, nil
}

// serverProperties returns the server's identity and capabilities.
func (s *session) serverProperties() field.Table {
	o := &s.server.opts
	var can field.Table
	for _, c := range [...]string{
		"publisher_confirms", "exchange_exchange_bindings", "basic.nack", "consumer_cancel_notify",
		"connection.blocked", "consumer_priorities", "authentication_failure_close", "per_consumer_qos", "direct_reply_to",
	} {
		can = can.AppendBool(c, true)
	}
	t := field.Table(nil).AppendTable("capabilities", can)
	t = t.AppendString("cluster_name", s.Broker().Metadata.ClusterName())
	t = t.AppendString("product", o.Product).AppendString("version", o.Version)
	t = t.AppendString("platform", o.Software)
	return t.AppendString("information", "A server that speaks AMQP 0-9-1 over one durable log")
}

// connectionStartOk authenticates the client.
func connectionStartOk(s *session, m *wire.ConnectionStartOk) error {
	if v, ok := m.ClientProperties.Get("capabilities"); ok && v.Tag == field.TagTable {
		s.capabilities = capabilitiesOf(field.Table(v.Raw))
	}
	s.properties = slices.Clone(m.ClientProperties)
	login := s.mechanismOf(string(m.Mechanism))
	if login == nil {
		return refusal.New(refusal.AccessRefused, "no acceptable mechanism: '%s' is not one of %s", m.Mechanism, s.mechanisms())
	}
	if err := s.Login(string(m.Mechanism), login, m.Response); err != nil {
		return err
	}
	s.phase = tuning
	s.method(0, &wire.ConnectionTune{ChannelMax: offerChannelMax, FrameMax: offerFrameMax, Heartbeat: offerHeartbeat})
	return nil
}

func capabilitiesOf(t field.Table) clientCapabilities {
	has := func(name string) bool {
		v, _ := t.Get(name)
		b, _ := v.Bool()
		return b
	}
	return clientCapabilities{
		authenticationFailureClose: has("authentication_failure_close"),
		consumerCancelNotify:       has("consumer_cancel_notify"),
		connectionBlocked:          has("connection.blocked"),
	}
}

// connectionTuneOk checks the client's limits, which must not exceed the offered ones.
func connectionTuneOk(s *session, m *wire.ConnectionTuneOk) error {
	frame, channels := m.FrameMax, m.ChannelMax
	switch {
	case frame == 0 || frame > offerFrameMax:
		return refusal.New(refusal.NotAllowed, "negotiated frame_max = %d%s is higher than the maximum allowed value (%d)",
			frame, noLimit(frame == 0), offerFrameMax)
	case frame < wire.MinFrameMax:
		return refusal.New(refusal.NotAllowed, "negotiated frame_max = %d is lower than the minimum allowed value (%d)", frame, wire.MinFrameMax)
	case channels == 0 || channels > offerChannelMax:
		return refusal.New(refusal.NotAllowed, "negotiated channel_max = %d%s is higher than the maximum allowed value (%d)",
			channels, noLimit(channels == 0), offerChannelMax)
	}
	s.frameMax, s.channelMax, s.heartbeat = frame, channels, m.Heartbeat
	// Like RabbitMQ, send at half the interval: some clients time out right after one full interval.
	interval := time.Duration(m.Heartbeat) * time.Second
	s.Heartbeats(interval/2, wire.AppendHeartbeat(nil), interval*5/2)
	s.phase = opening
	return nil
}

func noLimit(unlimited bool) string {
	if unlimited {
		return " (no limit)"
	}
	return ""
}

// connectionOpen handles the virtual host, which is a tenant.
func connectionOpen(s *session, m *wire.ConnectionOpen) error {
	if err := s.Open(string(m.VirtualHost)); err != nil {
		return err
	}
	s.phase = running
	s.method(0, &wire.ConnectionOpenOk{})
	return nil
}

// connectionClose answers connection.close after releasing the connection's deliveries and
// exclusive queues.
func connectionClose(s *session, _ *wire.ConnectionClose) error {
	s.Leave()
	s.method(0, &wire.ConnectionCloseOk{})
	return rabbit.ErrClosed
}

// connectionUpdateSecret accepts and ignores a new secret, since passwords do not expire.
// RabbitMQ does the same for its internal users.
func connectionUpdateSecret(s *session, _ *wire.ConnectionUpdateSecret) error {
	s.method(0, &wire.ConnectionUpdateSecretOk{})
	return nil
}

// connection.close-ok on an open connection is ignored.
func connectionCloseOk(*session, *wire.ConnectionCloseOk) error { return nil }
