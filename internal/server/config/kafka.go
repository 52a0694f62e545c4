package config

import (
	"errors"
	"slices"
	"time"
)

// Kafka holds the settings kafka.*.
type Kafka struct {
	Endpoint
	Advertise                  string
	InternalAdvertise          string
	AutoCreateTopics           bool
	DefaultPartitions          int
	GroupInitialRebalanceDelay time.Duration
	OffsetsRetention           time.Duration
	CompactionMemory           Size
	FetchFromFollowers         bool
	TLSAdvertise               string
	TLSPrincipalMapping        string
	LoginLifetime              time.Duration
	AllowWithoutRules          bool
	OAuth                      OAuth
}

// OAuth says which tokens of an OAuth provider are accepted.
type OAuth struct {
	JWKS, Issuer, Audience, UserClaim string
}

func (k *Kafka) setDefaults() {
	k.Listen = "localhost:9092"
	k.AutoCreateTopics = true
	k.DefaultPartitions = 1
	k.GroupInitialRebalanceDelay = 200 * time.Millisecond
	k.OffsetsRetention = 7 * 24 * time.Hour
	k.CompactionMemory = 128 << 20
	k.OAuth.UserClaim = "sub"
}

func (k *Kafka) check() error {
	errs := []error{k.checkTLS("kafka")}
	if k.TLS.Listen == "" {
		errs = append(errs, idle("kafka", "tls-advertise", k.TLSAdvertise))
	}
	const noInternal = "kafka has no internal listener; give it an address with --kafka-internal-listen"
	if k.Internal.Listen == "" && k.InternalAdvertise != "" {
		errs = append(errs, errors.New("kafka.internal-advertise: "+noInternal))
	}
	if k.Internal.Listen == "" && k.Internal.TLS {
		errs = append(errs, errors.New("kafka.internal-tls: "+noInternal))
	}
	if o := &k.OAuth; (o.JWKS == "") != (o.Issuer == "") || (o.JWKS == "") != (o.Audience == "") {
		errs = append(errs, errors.New("kafka.oauth-jwks, kafka.oauth-issuer and kafka.oauth-audience: set all three or none; without the last two, tokens meant for other services would be accepted"))
	}
	return errors.Join(errs...)
}

func (*Kafka) settings() []setting {
	return slices.Concat(kafkaSettings(), kafkaSecuritySettings())
}

func kafkaSettings() []setting {
	return []setting{
		{
			"kafka.listen", "address of the Kafka protocol; empty disables it, port 0 takes a free one",
			func(c *Config) any { return &c.Kafka.Listen }, listenAddress,
		},
		{
			"kafka.advertise", "host:port that Kafka clients are told to connect to; empty: the address they connected to",
			func(c *Config) any { return &c.Kafka.Advertise }, advertisedAddress,
		},
		{
			"kafka.internal-listen",
			"address of a further Kafka listener with its own advertised address, as for other containers; empty disables it",
			func(c *Config) any { return &c.Kafka.Internal.Listen }, listenAddress,
		},
		{
			"kafka.internal-advertise",
			"host:port that clients of the internal listener are told to connect to; empty: the address they connected to",
			func(c *Config) any { return &c.Kafka.InternalAdvertise }, advertisedAddress,
		},
		{
			"kafka.internal-tls", "serve TLS on the internal listener, with kafka.tls-cert and the other TLS settings of Kafka",
			func(c *Config) any { return &c.Kafka.Internal.TLS }, nil,
		},
		{
			"kafka.auto-create-topics", "create a topic when a client first names it (Kafka: auto.create.topics.enable)",
			func(c *Config) any { return &c.Kafka.AutoCreateTopics }, nil,
		},
		{
			"kafka.default-partitions", "partitions of a topic that is created without a number (Kafka: num.partitions)",
			func(c *Config) any { return &c.Kafka.DefaultPartitions }, between(1, 10_000),
		},
		{
			"kafka.group-initial-rebalance-delay", "how long a new consumer group waits for more members, unless every partition already has a member (Kafka: group.initial.rebalance.delay.ms)",
			func(c *Config) any { return &c.Kafka.GroupInitialRebalanceDelay }, atMost(time.Hour),
		},
		{
			"kafka.offsets-retention", "how long the offsets of a group without members are kept (Kafka: offsets.retention.minutes)",
			func(c *Config) any { return &c.Kafka.OffsetsRetention }, nil,
		},
		{
			"kafka.fetch-from-followers", "send a consumer with a client.rack to the replica in that rack; set it on all nodes (Kafka: replica.selector.class)",
			func(c *Config) any { return &c.Kafka.FetchFromFollowers }, nil,
		},
		{
			"kafka.compaction-memory", "memory for the keys of the topic that is being compacted, 24 bytes each; allocated only during compaction (Kafka: log.cleaner.dedupe.buffer.size)",
			func(c *Config) any { return &c.Kafka.CompactionMemory }, sizeBetween(1<<20, 64<<30),
		},
	}
}

func kafkaSecuritySettings() []setting {
	return []setting{
		{
			"kafka.tls-listen", "address of the Kafka protocol over TLS (usually port 9093); empty disables it, port 0 takes a free one",
			func(c *Config) any { return &c.Kafka.TLS.Listen }, listenAddress,
		},
		{
			"kafka.tls-cert", "PEM file of the listener's certificate, followed by any intermediates; reloaded when it changes",
			func(c *Config) any { return &c.Kafka.TLS.Cert }, nil,
		},
		{
			"kafka.tls-key", "PEM file of the certificate's key",
			func(c *Config) any { return &c.Kafka.TLS.Key }, nil,
		},
		{
			"kafka.tls-client-ca", "PEM file of the CAs for client certificates: clients without one are refused; empty: no certificate is requested",
			func(c *Config) any { return &c.Kafka.TLS.ClientCA }, nil,
		},
		{
			"kafka.tls-advertise", "host:port that TLS clients of Kafka are told to connect to; empty: the address they connected to",
			func(c *Config) any { return &c.Kafka.TLSAdvertise }, advertisedAddress,
		},
		{
			"kafka.tls-principal-mapping", "how the subject of a client's certificate becomes the name of its user; empty: the subject is used unchanged (Kafka: ssl.principal.mapping.rules)",
			func(c *Config) any { return &c.Kafka.TLSPrincipalMapping }, subjectMapping,
		},
		{
			"kafka.login-lifetime", "how long a SASL login is valid before the client has to log in again; 0: no limit (Kafka: connections.max.reauth.ms)",
			func(c *Config) any { return &c.Kafka.LoginLifetime }, atMost(365 * 24 * time.Hour),
		},
		{
			"kafka.allow-without-rules", "let Kafka clients that have logged in do everything with a resource that no access rule matches (Kafka: allow.everyone.if.no.acl.found)",
			func(c *Config) any { return &c.Kafka.AllowWithoutRules }, nil,
		},
		{
			"kafka.oauth-jwks", "file or URL of an OAuth provider's public keys; empty: OAUTHBEARER is not offered (Kafka: sasl.oauthbearer.jwks.endpoint.url)",
			func(c *Config) any { return &c.Kafka.OAuth.JWKS }, nil,
		},
		{
			"kafka.oauth-issuer", "the issuer (iss) that tokens must have (Kafka: sasl.oauthbearer.expected.issuer)",
			func(c *Config) any { return &c.Kafka.OAuth.Issuer }, nil,
		},
		{
			"kafka.oauth-audience", "the audience (aud) that tokens must include (Kafka: sasl.oauthbearer.expected.audience)",
			func(c *Config) any { return &c.Kafka.OAuth.Audience }, nil,
		},
		{
			"kafka.oauth-user-claim", "the claim that holds the user's name (Kafka: sasl.oauthbearer.sub.claim.name)",
			func(c *Config) any { return &c.Kafka.OAuth.UserClaim }, notEmpty,
		},
	}
}
