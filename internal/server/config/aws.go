package config

// AWS holds the settings aws.*.
type AWS struct {
	Endpoint
	SQSPauses  bool
	SecretsKey string
}

// DefaultAWS is the default of aws.listen. Other emulators of AWS use the same port.
const DefaultAWS = "localhost:4566"

func (a *AWS) setDefaults() {
	a.Listen = DefaultAWS
}

func (a *AWS) check() error { return a.TLS.check("aws") }

func (*AWS) settings() []setting {
	return []setting{
		{
			"aws.listen", "address of Amazon's services (SQS, Kinesis); empty switches them off, port 0 takes a free one; they are off if another program has the default port",
			func(c *Config) any { return &c.AWS.Listen }, listenAddress,
		},
		{
			"aws.sqs-pauses", "refuse to purge a queue, or to create one under the name of a deleted one, for 60 seconds after the last time, as Amazon does",
			func(c *Config) any { return &c.AWS.SQSPauses }, nil,
		},
		{
			"aws.secrets-key", "file with the key by which the secrets of access keys are encrypted, 64 hexadecimal digits, the same for all nodes; empty: secrets.key in data.dir, made if missing",
			func(c *Config) any { return &c.AWS.SecretsKey }, nil,
		},
		{
			"aws.tls-listen", "address of the same over TLS; empty switches it off, port 0 takes a free one",
			func(c *Config) any { return &c.AWS.TLS.Listen }, listenAddress,
		},
		{
			"aws.tls-cert", "PEM file of its certificate, followed by any intermediate ones; read again when it changes",
			func(c *Config) any { return &c.AWS.TLS.Cert }, nil,
		},
		{
			"aws.tls-key", "PEM file of the certificate's key",
			func(c *Config) any { return &c.AWS.TLS.Key }, nil,
		},
		{
			"aws.tls-client-ca", "PEM file of the authorities of clients' certificates: clients without one are refused; empty: none are asked for",
			func(c *Config) any { return &c.AWS.TLS.ClientCA }, nil,
		},
	}
}
