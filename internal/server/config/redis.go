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

func (r *Redis) check() error { return r.TLS.check("redis") }

func (*Redis) settings() []setting {
	return []setting{
		{
			"redis.listen", "address of the Redis protocol; empty switches it off, port 0 takes a free one; it is off if another program has the default port",
			func(c *Config) any { return &c.Redis.Listen }, listenAddress,
		},
		{
			"redis.flush", "let FLUSHALL and FLUSHDB delete every stream and value, topics of Kafka among them; otherwise they are refused",
			func(c *Config) any { return &c.Redis.Flush }, nil,
		},
		{
			"redis.tls-listen", "address of the Redis protocol over TLS (usually port 6380); empty switches it off, port 0 takes a free one",
			func(c *Config) any { return &c.Redis.TLS.Listen }, listenAddress,
		},
		{
			"redis.tls-cert", "PEM file of its certificate, followed by any intermediate ones; read again when it changes",
			func(c *Config) any { return &c.Redis.TLS.Cert }, nil,
		},
		{
			"redis.tls-key", "PEM file of the certificate's key",
			func(c *Config) any { return &c.Redis.TLS.Key }, nil,
		},
		{
			"redis.tls-client-ca", "PEM file of the authorities of clients' certificates: clients without one are refused; empty: none are asked for",
			func(c *Config) any { return &c.Redis.TLS.ClientCA }, nil,
		},
	}
}
