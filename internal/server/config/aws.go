package config

// AWS holds the settings aws.*.
type AWS struct {
	Endpoint
	SQSPauses  bool
	Strict     bool
	SecretsKey string
}

// DefaultAWS is the default of aws.listen. Other emulators of AWS use the same port.
const DefaultAWS = "localhost:4566"

func (a *AWS) setDefaults() {
	a.Listen = DefaultAWS
}

func (a *AWS) check() error { return a.checkTLS("aws") }

func (*AWS) settings() []setting {
	return []setting{
		{
			"aws.listen", "address of Amazon's services (SQS, SNS, Kinesis); empty disables them, port 0 takes a free one; disabled if the default port is busy",
			func(c *Config) any { return &c.AWS.Listen }, listenAddress,
		},
		{
			"aws.sqs-pauses", "refuse to purge a queue, or to create one under the name of a deleted one, for 60 seconds after the purge or deletion, as Amazon does",
			func(c *Config) any { return &c.AWS.SQSPauses }, nil,
		},
		{
			"aws.strict", "refuse the requests that Amazon refuses, and those for encryption, resource policies or point-in-time recovery, which have no effect; otherwise they are accepted with a warning",
			func(c *Config) any { return &c.AWS.Strict }, nil,
		},
		{
			"aws.secrets-key", "file with the key that encrypts the secrets of access keys, 64 hexadecimal digits, the same for all nodes; empty: secrets.key in data.dir, created if missing",
			func(c *Config) any { return &c.AWS.SecretsKey }, nil,
		},
		{
			"aws.tls-listen", "address of the same over TLS; empty disables it, port 0 takes a free one",
			func(c *Config) any { return &c.AWS.TLS.Listen }, listenAddress,
		},
		{
			"aws.tls-cert", "PEM file of the listener's certificate, followed by any intermediates; reloaded when it changes",
			func(c *Config) any { return &c.AWS.TLS.Cert }, nil,
		},
		{
			"aws.tls-key", "PEM file of the certificate's key",
			func(c *Config) any { return &c.AWS.TLS.Key }, nil,
		},
		{
			"aws.tls-client-ca", "PEM file of the CAs for client certificates: clients without one are refused; empty: no certificate is requested",
			func(c *Config) any { return &c.AWS.TLS.ClientCA }, nil,
		},
	}
}
