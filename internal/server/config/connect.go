package config

// Connect holds the settings connect.*, except connect.allow-hosts.
type Connect struct {
	Endpoint
	EnvPrefix       string
	SecretsDir      string
	NodeCredentials bool
}

// setDefaults leaves the listener off, because Kafka Connect's own workers need its port.
func (c *Connect) setDefaults() { c.EnvPrefix = "CONNECTOR_" }

func (c *Connect) check() error { return c.checkTLS("connect") }

func (*Connect) settings() []setting {
	rows := optionalSettings("connect", "Kafka Connect's REST API", "", func(c *Config) *Endpoint { return &c.Connect.Endpoint })
	return append([]setting{
		{
			"connect.listen", "address of Kafka Connect's REST API, such as localhost:8083, which http.listen also serves under /v1/connect; empty disables it, port 0 takes a free one",
			func(c *Config) any { return &c.Connect.Listen }, listenAddress,
		},
		{
			"connect.env-prefix", "how the names of the environment variables start that a connector's ${env:NAME} may read, besides those of secrets.env-prefix; empty: none",
			func(c *Config) any { return &c.Connect.EnvPrefix }, nil,
		},
		{
			"connect.secrets-dir", "folder of the files that a connector's settings and ${file:PATH:KEY} may read; empty: secrets.dir",
			func(c *Config) any { return &c.Connect.SecretsDir }, nil,
		},
		{
			"connect.node-credentials", "let connectors and mirrors use this node's cloud role and the credentials in its environment",
			func(c *Config) any { return &c.Connect.NodeCredentials }, nil,
		},
	}, rows[1:]...)
}
