package config

// Redis holds the settings redis.*.
type Redis struct {
	Endpoint
	Flush bool
}

// DefaultRedis is the default of redis.listen. A real Redis server may already have this port.
const DefaultRedis = "localhost:6379"

func (r *Redis) setDefaults() {
	r.Listen = DefaultRedis
}

func (r *Redis) check() error { return r.checkTLS("redis") }

func (*Redis) settings() []setting {
	return []setting{
		{
			"redis.listen", "address of the Redis protocol; empty disables it, port 0 takes a free one; disabled if the default port is busy",
			func(c *Config) any { return &c.Redis.Listen }, listenAddress,
		},
		{
			"redis.flush", "let FLUSHALL and FLUSHDB delete every stream and value, including Kafka topics; otherwise they are refused",
			func(c *Config) any { return &c.Redis.Flush }, nil,
		},
		{
			"redis.tls-listen", "address of the Redis protocol over TLS (usually port 6380); empty disables it, port 0 takes a free one",
			func(c *Config) any { return &c.Redis.TLS.Listen }, listenAddress,
		},
		{
			"redis.tls-cert", "PEM file of the listener's certificate, followed by any intermediates; reloaded when it changes",
			func(c *Config) any { return &c.Redis.TLS.Cert }, nil,
		},
		{
			"redis.tls-key", "PEM file of the certificate's key",
			func(c *Config) any { return &c.Redis.TLS.Key }, nil,
		},
		{
			"redis.tls-client-ca", "PEM file of the CAs for client certificates: clients without one are refused; empty: no certificate is requested",
			func(c *Config) any { return &c.Redis.TLS.ClientCA }, nil,
		},
	}
}
