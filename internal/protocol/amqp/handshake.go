package amqp

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// The connection handshake: protocol header, connection.start, tune, open.

// identity describes the client.
type identity struct {
	client      string            // its address
	inProcess   bool              // it is part of this process
	certificate *x509.Certificate // the verified client certificate, or nil

	mechanism    string // SASL mechanism used to log in
	principal    access.Principal
	tenant       string     // the virtual host
	counted      bool       // serverStats has counted the connection
	properties   wire.Table // client properties from connection.start-ok
	capabilities clientCapabilities
}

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
	got := b[:min(len(b), size)]
	if !strings.HasPrefix(wire.ProtocolHeader, string(got)) {
		s.server.screen.Note(s.client, b)
		s.out.append(func(b []byte) []byte { return append(b, wire.ProtocolHeader...) })
		return 0, fmt.Errorf("%w: the client sent no AMQP 0-9-1 header", errClosed)
	}
	if len(got) < size {
		return 0, nil
	}
	s.phase = starting
	s.out.method(0, &wire.ConnectionStart{
		VersionMajor: 0, VersionMinor: 9, ServerProperties: s.serverProperties(),
		Mechanisms: []byte(s.mechanisms()), Locales: []byte("en_US"),
	})
	return size, nil
}

// serverProperties returns the server's identity and capabilities.
func (s *session) serverProperties() wire.Table {
	o := &s.server.opts
	var can wire.Table
	for _, c := range [...]string{
		"publisher_confirms", "exchange_exchange_bindings", "basic.nack", "consumer_cancel_notify",
		"connection.blocked", "consumer_priorities", "authentication_failure_close", "per_consumer_qos", "direct_reply_to",
	} {
		can = can.AppendBool(c, true)
	}
	t := wire.Table(nil).AppendTable("capabilities", can)
	t = t.AppendString("cluster_name", o.Broker.Metadata.ClusterName())
	t = t.AppendString("product", o.Product).AppendString("version", o.Version)
	t = t.AppendString("platform", o.Software)
	return t.AppendString("information", "A server that speaks AMQP 0-9-1 over one durable log")
}

// connectionStartOk authenticates the client.
func connectionStartOk(s *session, m *wire.ConnectionStartOk) error {
	if v, ok := m.ClientProperties.Get("capabilities"); ok && v.Tag == wire.TagTable {
		s.capabilities = capabilitiesOf(wire.Table(v.Raw))
	}
	s.properties = slices.Clone(m.ClientProperties)
	login := s.mechanismOf(string(m.Mechanism))
	if login == nil {
		return refuse(codeAccessRefused, "no acceptable mechanism: '%s' is not one of %s", m.Mechanism, s.mechanisms())
	}
	var user string
	_ = s.admit() // if the cluster has no majority, connection.open reports that after the login
	ok, err := s.server.opts.Broker.Lookup(func() (ok bool) { user, ok = login(s, m.Response); return ok })
	if err != nil {
		s.failLogin(string(m.Mechanism), user)
		return err
	}
	if !s.inProcess {
		s.server.stats.login(ok)
	}
	if !ok {
		s.failLogin(string(m.Mechanism), user)
		return refuse(codeAccessRefused, "Login was refused using authentication mechanism %s. "+
			"For details see the broker logfile.", m.Mechanism)
	}
	s.principal, s.mechanism = s.server.opts.Broker.Metadata.AccessSnapshot().LoggedIn(s.principal, user), string(m.Mechanism)
	s.phase = tuning
	s.out.method(0, &wire.ConnectionTune{ChannelMax: offerChannelMax, FrameMax: offerFrameMax, Heartbeat: offerHeartbeat})
	return nil
}

func capabilitiesOf(t wire.Table) clientCapabilities {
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
		return refuse(codeNotAllowed, "negotiated frame_max = %d%s is higher than the maximum allowed value (%d)", frame, noLimit(frame == 0), offerFrameMax)
	case frame < wire.MinFrameMax:
		return refuse(codeNotAllowed, "negotiated frame_max = %d is lower than the minimum allowed value (%d)", frame, wire.MinFrameMax)
	case channels == 0 || channels > offerChannelMax:
		return refuse(codeNotAllowed, "negotiated channel_max = %d%s is higher than the maximum allowed value (%d)", channels, noLimit(channels == 0), offerChannelMax)
	}
	s.frameMax, s.channelMax, s.heartbeat = frame, channels, m.Heartbeat
	s.startHeartbeats(m.Heartbeat)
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
	vhost, b := string(m.VirtualHost), s.server.opts.Broker
	if err := s.admit(); err != nil {
		return err
	}
	if _, err := b.Lookup(func() bool {
		return b.Metadata.Tenant(vhost) && (s.isInternal() || b.Metadata.MayConnect(s.principal.Name, vhost))
	}); err != nil {
		return err
	}
	if !s.server.opts.Broker.Metadata.Tenant(vhost) {
		return refuse(codeNotAllowed, "vhost %s not found", vhost)
	}
	if !s.isInternal() && !s.server.opts.Broker.Metadata.MayConnect(s.principal.Name, vhost) {
		f := refuse(codeNotAllowed, "access to vhost '%s' refused for user '%s'", vhost, s.principal.Name)
		s.auditDenied(m.ID(), f)
		return f
	}
	if err := s.server.stats.connect(s.principal.Name, vhost); err != nil {
		return err
	}
	if vhost != metadata.DefaultTenant {
		s.principal.Tenant = vhost
	}
	s.tenant, s.counted = vhost, true
	s.phase = running
	s.out.method(0, &wire.ConnectionOpenOk{})
	return nil
}

// connectionClose answers connection.close after releasing the connection's deliveries and
// exclusive queues.
func connectionClose(s *session, _ *wire.ConnectionClose) error {
	s.awaitPending()
	s.releaseChannels()
	s.deleteExclusiveQueues()
	s.out.method(0, &wire.ConnectionCloseOk{})
	return errClosed
}

// connectionUpdateSecret accepts and ignores a new secret, since passwords do not expire.
// RabbitMQ does the same for its internal users.
func connectionUpdateSecret(s *session, _ *wire.ConnectionUpdateSecret) error {
	s.out.method(0, &wire.ConnectionUpdateSecretOk{})
	return nil
}

// connection.close-ok on an open connection is ignored.
func connectionCloseOk(*session, *wire.ConnectionCloseOk) error { return nil }
