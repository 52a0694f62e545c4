package config

import (
	"errors"
	"fmt"
	"time"
)

// Plugin holds the settings that MQTT and STOMP, two of RabbitMQ's plugins, have in common.
type Plugin struct {
	Endpoint
	LoginFrom string
}

func (p *Plugin) plugin() *Plugin { return p }

func (p *Plugin) checkAs(protocol string) error {
	return errors.Join(p.checkTLS(protocol), p.TLS.checkLoginFrom(protocol, p.LoginFrom))
}

// pluginSettings returns the rows of a Plugin. The usual ports are in the order of the rows.
func pluginSettings(name, title string, ports [4]int, of func(*Config) *Plugin) []setting {
	address := func(over string, port int) string {
		return fmt.Sprintf("address of %s%s (usually port %d); empty disables it, port 0 takes a free one", title, over, port)
	}
	return []setting{
		{name + ".listen", address("", ports[0]), func(c *Config) any { return &of(c).Listen }, listenAddress},
		{name + ".tls-listen", address(" over TLS", ports[1]), func(c *Config) any { return &of(c).TLS.Listen }, listenAddress},
		{name + ".websocket-listen", address(" over WebSocket", ports[2]), func(c *Config) any { return &of(c).WebSocket.Listen }, listenAddress},
		{name + ".websocket-tls-listen", address(" over WebSocket with TLS", ports[3]), func(c *Config) any { return &of(c).WebSocket.TLSListen }, listenAddress},
		{
			name + ".tls-cert", "PEM file of the listener's certificate, followed by any intermediates; reloaded when it changes",
			func(c *Config) any { return &of(c).TLS.Cert }, nil,
		},
		{name + ".tls-key", "PEM file of the certificate's key", func(c *Config) any { return &of(c).TLS.Key }, nil},
		{
			name + ".tls-client-ca",
			"PEM file of the CAs for client certificates: clients with one need no password, see " + name +
				".tls-login-from; empty: no certificate is requested",
			func(c *Config) any { return &of(c).TLS.ClientCA },
			nil,
		},
		{
			name + ".tls-login-from",
			"the part of a certificate that names the user, for " + title +
				" clients that send no password: distinguished_name, common_name or none (RabbitMQ: ssl_cert_login_from)",
			func(c *Config) any { return &of(c).LoginFrom },
			certificatePart,
		},
	}
}

// MQTT holds the settings mqtt.*.
type MQTT struct {
	Plugin
	Exchange         string
	DotsSeparate     bool
	RefuseText       bool
	MaxSessionExpiry time.Duration
	MaxPacketSize    Size
	MaxInFlight      int
}

func (m *MQTT) setDefaults() {
	m.LoginFrom = "none"
	m.Exchange = "amq.topic"
	m.MaxSessionExpiry = 24 * time.Hour
	m.MaxPacketSize = 16 << 20
	m.MaxInFlight = 128
}

func (m *MQTT) check() error { return m.checkAs("mqtt") }

func (*MQTT) settings() []setting {
	return append(pluginSettings("mqtt", "MQTT", [...]int{1883, 8883, 15675, 15676}, func(c *Config) *Plugin {
		return &c.MQTT.Plugin
	}), []setting{
		{
			"mqtt.exchange", "topic exchange that MQTT clients publish and subscribe to",
			func(c *Config) any { return &c.MQTT.Exchange }, notEmpty,
		},
		{
			"mqtt.dots-separate", "let a dot in a topic separate levels like a slash, as RabbitMQ does",
			func(c *Config) any { return &c.MQTT.DotsSeparate }, nil,
		},
		{
			"mqtt.ws-refuse-text", "close a WebSocket connection that sends MQTT in a text message, as the specification demands",
			func(c *Config) any { return &c.MQTT.RefuseText }, nil,
		},
		{
			"mqtt.max-session-expiry", "longest time that a session outlives its connection (RabbitMQ: mqtt.max_session_expiry_interval_seconds)",
			func(c *Config) any { return &c.MQTT.MaxSessionExpiry }, durationBetween(time.Second, 10*365*24*time.Hour),
		},
		{
			"mqtt.max-packet-size", "largest packet that MQTT clients may send",
			func(c *Config) any { return &c.MQTT.MaxPacketSize }, sizeBetween(1<<10, 128<<20),
		},
		{
			"mqtt.max-in-flight", "most unacknowledged deliveries of a connection; a client's Receive Maximum can lower it (RabbitMQ: mqtt.prefetch)",
			func(c *Config) any { return &c.MQTT.MaxInFlight }, between(1, 65535),
		},
	}...)
}

// STOMP holds the settings stomp.*.
type STOMP struct{ Plugin }

func (s *STOMP) setDefaults() { s.LoginFrom = "none" }

func (s *STOMP) check() error { return s.checkAs("stomp") }

func (*STOMP) settings() []setting {
	return pluginSettings("stomp", "STOMP", [...]int{61613, 61614, 15674, 15673}, func(c *Config) *Plugin { return &c.STOMP.Plugin })
}
