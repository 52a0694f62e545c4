package config

import (
	"errors"
	"fmt"
	"time"
)

// AMQP holds the settings amqp.*.
type AMQP struct {
	Endpoint
	Product         string
	ProductVersion  string
	AMQP10Version   string
	LoginFrom       string
	MaxMessageSize  Size
	ConsumerTimeout time.Duration
}

func (a *AMQP) setDefaults() {
	a.Listen = "localhost:5672"
	a.Product = "RabbitMQ"
	a.ProductVersion = "3.13.7"
	a.AMQP10Version = "4.2.0"
	a.LoginFrom = "none"
	a.MaxMessageSize = 128 << 20
	a.ConsumerTimeout = 30 * time.Minute
}

func (a *AMQP) check() error {
	return errors.Join(a.checkTLS("amqp"), a.TLS.checkLoginFrom("amqp", a.LoginFrom))
}

// certificatePart validates a setting tls-login-from.
func certificatePart(v any) error { return oneOf("none", "distinguished_name", "common_name")(v) }

func (t *TLS) checkLoginFrom(protocol, from string) error {
	if from == "none" || t.ClientCA != "" {
		return nil
	}
	return fmt.Errorf("%s.tls-login-from: the listener does not request client certificates; name the certificate authorities with --%[1]s-tls-client-ca", protocol)
}

func (*AMQP) settings() []setting {
	return []setting{
		{
			"amqp.listen", "address of AMQP 0-9-1 and 1.0; empty disables it, port 0 takes a free one",
			func(c *Config) any { return &c.AMQP.Listen }, listenAddress,
		},
		{
			"amqp.product", "product name reported to AMQP clients, some of which adapt their behaviour to it",
			func(c *Config) any { return &c.AMQP.Product }, notEmpty,
		},
		{
			"amqp.product-version", "product version reported to AMQP 0-9-1 clients: digits and dots",
			func(c *Config) any { return &c.AMQP.ProductVersion }, versionNumber,
		},
		{
			"amqp.amqp10-product-version", "product version reported to AMQP 1.0 clients; RabbitMQ's refuse one below 4",
			func(c *Config) any { return &c.AMQP.AMQP10Version }, versionNumber,
		},
		{
			"amqp.max-message-size", "largest body of a message that AMQP clients may publish (RabbitMQ: max_message_size)",
			func(c *Config) any { return &c.AMQP.MaxMessageSize }, sizeBetween(1, 128<<20),
		},
		{
			"amqp.consumer-timeout", "how long a consumer may hold a message without acknowledging it, unless its queue sets a timeout; 0: no limit (RabbitMQ: consumer_timeout)",
			func(c *Config) any { return &c.AMQP.ConsumerTimeout }, atMost(10 * 365 * 24 * time.Hour),
		},
		{
			"amqp.tls-listen", "address of the AMQP protocol over TLS (usually port 5671); empty disables it, port 0 takes a free one",
			func(c *Config) any { return &c.AMQP.TLS.Listen }, listenAddress,
		},
		{
			"amqp.tls-cert", "PEM file of the listener's certificate, followed by any intermediates; reloaded when it changes",
			func(c *Config) any { return &c.AMQP.TLS.Cert }, nil,
		},
		{
			"amqp.tls-key", "PEM file of the certificate's key",
			func(c *Config) any { return &c.AMQP.TLS.Key }, nil,
		},
		{
			"amqp.tls-client-ca", "PEM file of the CAs for client certificates: clients with one may log in with EXTERNAL, see amqp.tls-login-from; empty: no certificate is requested",
			func(c *Config) any { return &c.AMQP.TLS.ClientCA }, nil,
		},
		{
			"amqp.tls-login-from", "offer EXTERNAL, with this part of a client's certificate as the user's name: distinguished_name, common_name or none (RabbitMQ: ssl_cert_login_from)",
			func(c *Config) any { return &c.AMQP.LoginFrom }, certificatePart,
		},
	}
}
