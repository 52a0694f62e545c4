package config

// Registry holds the settings registry.*.
type Registry struct {
	Endpoint
	// ListenGiven is set if a file, a variable or a flag gave the listen address, even if that
	// address equals the default.
	ListenGiven bool
}

// DefaultRegistry is the default of registry.listen. Other schema registries use the same port.
const DefaultRegistry = "localhost:8081"

const registryListen = "registry.listen"

func (r *Registry) setDefaults() {
	r.Listen = DefaultRegistry
}

func (r *Registry) check() error { return r.TLS.check("registry") }

func (*Registry) settings() []setting {
	return []setting{
		{
			registryListen, "address of the schema registry, which http.listen also serves under /v1/registry; empty disables it, port 0 takes a free one; " +
				"disabled if the default port is busy, and unless set, also in a data folder that was created by a release without a registry or while that port was busy",
			func(c *Config) any { return &c.Registry.Listen }, listenAddress,
		},
		{
			"registry.tls-listen", "address of the schema registry over TLS; empty disables it, port 0 takes a free one",
			func(c *Config) any { return &c.Registry.TLS.Listen }, listenAddress,
		},
		{
			"registry.tls-cert", "PEM file of the listener's certificate, followed by any intermediates; reloaded when it changes",
			func(c *Config) any { return &c.Registry.TLS.Cert }, nil,
		},
		{
			"registry.tls-key", "PEM file of the certificate's key",
			func(c *Config) any { return &c.Registry.TLS.Key }, nil,
		},
		{
			"registry.tls-client-ca", "PEM file of the CAs for client certificates: clients without one are refused; empty: no certificate is requested",
			func(c *Config) any { return &c.Registry.TLS.ClientCA }, nil,
		},
	}
}
