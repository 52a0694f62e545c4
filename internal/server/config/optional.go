package config

// OptionalEndpoint is the endpoint of an HTTP API whose default port the user's own program may have.
type OptionalEndpoint struct {
	Endpoint
	// ListenGiven is set if a file, a variable or a flag gave the listen address, even if that
	// address equals the default.
	ListenGiven bool
}

// optionalSettings returns the rows for an OptionalEndpoint. The title names the API, and the
// feature is what older releases lack.
func optionalSettings(name, title, feature string, endpoint func(*Config) *Endpoint) []setting {
	return []setting{
		{
			name + ".listen",
			"address of " + title + ", which http.listen also serves under /v1/" + name + "; empty disables it, port 0 takes a free one; " +
				"disabled if the default port is busy, and unless set, also in a data folder that was created by a release without " + feature + " or while that port was busy",
			func(c *Config) any { return &endpoint(c).Listen },
			listenAddress,
		},
		{
			name + ".tls-listen", "address of " + title + " over TLS; empty disables it, port 0 takes a free one",
			func(c *Config) any { return &endpoint(c).TLS.Listen }, listenAddress,
		},
		{
			name + ".tls-cert", "PEM file of the listener's certificate, followed by any intermediates; reloaded when it changes",
			func(c *Config) any { return &endpoint(c).TLS.Cert }, nil,
		},
		{
			name + ".tls-key", "PEM file of the certificate's key",
			func(c *Config) any { return &endpoint(c).TLS.Key }, nil,
		},
		{
			name + ".tls-client-ca", "PEM file of the CAs for client certificates: clients without one are refused; empty: no certificate is requested",
			func(c *Config) any { return &endpoint(c).TLS.ClientCA }, nil,
		},
	}
}
