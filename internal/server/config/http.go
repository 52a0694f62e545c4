package config

import "errors"

// HTTP holds the settings http.*.
type HTTP struct {
	Endpoint
	MaxConnections int
	OIDC           OIDC
}

func (h *HTTP) setDefaults() {
	h.Listen = "localhost:15672"
	h.MaxConnections = 10_000
	h.OIDC.Scopes, h.OIDC.GroupsClaim = "profile,email", "groups"
}

func (h *HTTP) check() error { return errors.Join(h.checkTLS("http"), h.OIDC.check()) }

func (*HTTP) settings() []setting {
	return append([]setting{
		{
			"http.listen", "address of health, metrics and the HTTP API; empty disables it, port 0 takes a free one",
			func(c *Config) any { return &c.HTTP.Listen }, listenAddress,
		},
		{
			"http.max-connections", "maximum number of HTTP connections; one remote address may use half; a low limit of open files lowers it",
			func(c *Config) any { return &c.HTTP.MaxConnections }, between(1, 10_000),
		},
		{
			"http.tls-listen", "address of the same over TLS (usually port 15671); empty disables it, port 0 takes a free one",
			func(c *Config) any { return &c.HTTP.TLS.Listen }, listenAddress,
		},
		{
			"http.tls-cert", "PEM file of the listener's certificate, followed by any intermediates; reloaded when it changes",
			func(c *Config) any { return &c.HTTP.TLS.Cert }, nil,
		},
		{
			"http.tls-key", "PEM file of the certificate's key",
			func(c *Config) any { return &c.HTTP.TLS.Key }, nil,
		},
		{
			"http.tls-client-ca", "PEM file of the CAs for client certificates: clients without one are refused; empty: no certificate is requested",
			func(c *Config) any { return &c.HTTP.TLS.ClientCA }, nil,
		},
	}, oidcSettings()...)
}
