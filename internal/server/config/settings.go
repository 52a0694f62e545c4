package config

import (
	"math"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/polylog-mq/polylog/internal/lib/textfile"
)

// A setting is one row of the table: its key, what it does, where it is kept
// and what it may be.
type setting struct {
	key   string
	doc   string
	field func(*Config) any // a pointer to the field
	check func(any) error   // nil: every value of the type is good
}

// settings is the table of everything that can be set, in the order in which
// it is shown.
var settings = []setting{
	{
		"data.dir", "folder that holds everything the server keeps; made if missing",
		func(c *Config) any { return &c.Data.Dir }, notEmpty,
	},
	{
		"data.shards", "number of data shards in a new data folder; an existing folder keeps its own",
		func(c *Config) any { return &c.Data.Shards }, between(1, 1024),
	},

	{
		"kafka.listen", "address of the Kafka protocol; empty switches it off, port 0 takes a free one",
		func(c *Config) any { return &c.Kafka.Listen }, listenAddress,
	},
	{
		"kafka.advertise", "host:port that Kafka clients are told to connect to; empty: the address they connected to",
		func(c *Config) any { return &c.Kafka.Advertise }, advertisedAddress,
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
		"kafka.group-initial-rebalance-delay", "how long a new consumer group waits for more members, unless each partition has one (Kafka: group.initial.rebalance.delay.ms)",
		func(c *Config) any { return &c.Kafka.GroupInitialRebalanceDelay }, atMost(time.Hour),
	},
	{
		"kafka.offsets-retention", "how long the offsets of a group without members are kept (Kafka: offsets.retention.minutes)",
		func(c *Config) any { return &c.Kafka.OffsetsRetention }, nil,
	},
	{
		"kafka.compaction-memory", "memory for the keys of the topic that is being compacted, 24 bytes each, and taken only then (Kafka: log.cleaner.dedupe.buffer.size)",
		func(c *Config) any { return &c.Kafka.CompactionMemory }, sizeBetween(1<<20, 64<<30),
	},
	{
		"kafka.tls-listen", "address of the Kafka protocol over TLS (usually port 9093); empty switches it off, port 0 takes a free one",
		func(c *Config) any { return &c.Kafka.TLS.Listen }, listenAddress,
	},
	{
		"kafka.tls-cert", "PEM file of its certificate, followed by any intermediate ones; read again when it changes",
		func(c *Config) any { return &c.Kafka.TLS.Cert }, nil,
	},
	{
		"kafka.tls-key", "PEM file of the certificate's key",
		func(c *Config) any { return &c.Kafka.TLS.Key }, nil,
	},
	{
		"kafka.tls-client-ca", "PEM file of the authorities of clients' certificates: clients without one are refused; empty: none are asked for",
		func(c *Config) any { return &c.Kafka.TLS.ClientCA }, nil,
	},
	{
		"kafka.tls-advertise", "host:port that TLS clients of Kafka are told to connect to; empty: the address they connected to",
		func(c *Config) any { return &c.Kafka.TLSAdvertise }, advertisedAddress,
	},
	{
		"kafka.tls-principal-mapping", "how the subject of a client's certificate becomes the name of its user; empty: as it is (Kafka: ssl.principal.mapping.rules)",
		func(c *Config) any { return &c.Kafka.TLSPrincipalMapping }, subjectMapping,
	},
	{
		"kafka.login-lifetime", "how long a SASL login is valid before the client has to log in again; 0: for ever (Kafka: connections.max.reauth.ms)",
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

	{
		"amqp.listen", "address of the AMQP 0-9-1 protocol; empty switches it off, port 0 takes a free one",
		func(c *Config) any { return &c.AMQP.Listen }, listenAddress,
	},
	{
		"amqp.product", "what AMQP clients are told the server is; several choose their behaviour by it",
		func(c *Config) any { return &c.AMQP.Product }, notEmpty,
	},
	{
		"amqp.product-version", "the version that AMQP clients are told: digits and dots",
		func(c *Config) any { return &c.AMQP.ProductVersion }, versionNumber,
	},
	{
		"amqp.max-message-size", "largest body of a message that AMQP clients may publish (RabbitMQ: max_message_size)",
		func(c *Config) any { return &c.AMQP.MaxMessageSize }, sizeBetween(1, 128<<20),
	},
	{
		"amqp.consumer-timeout", "how long a consumer may hold a message without acknowledging it, unless its queue sets a timeout; 0: for ever (RabbitMQ: consumer_timeout)",
		func(c *Config) any { return &c.AMQP.ConsumerTimeout }, atMost(10 * 365 * 24 * time.Hour),
	},
	{
		"amqp.tls-listen", "address of the AMQP protocol over TLS (usually port 5671); empty switches it off, port 0 takes a free one",
		func(c *Config) any { return &c.AMQP.TLS.Listen }, listenAddress,
	},
	{
		"amqp.tls-cert", "PEM file of its certificate, followed by any intermediate ones; read again when it changes",
		func(c *Config) any { return &c.AMQP.TLS.Cert }, nil,
	},
	{
		"amqp.tls-key", "PEM file of the certificate's key",
		func(c *Config) any { return &c.AMQP.TLS.Key }, nil,
	},
	{
		"amqp.tls-client-ca", "PEM file of the authorities of clients' certificates: clients with one may log in with EXTERNAL, see amqp.tls-login-from; empty: none are asked for",
		func(c *Config) any { return &c.AMQP.TLS.ClientCA }, nil,
	},
	{
		"amqp.tls-login-from", "offer EXTERNAL, with this part of a client's certificate as the user's name: distinguished_name, common_name or none (RabbitMQ: ssl_cert_login_from)",
		func(c *Config) any { return &c.AMQP.LoginFrom }, oneOf("none", "distinguished_name", "common_name"),
	},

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

	{
		"http.listen", "address of health, metrics and the HTTP API; empty switches it off, port 0 takes a free one",
		func(c *Config) any { return &c.HTTP.Listen }, listenAddress,
	},
	{
		"http.max-connections", "most HTTP connections at a time, half of them from one remote address; a low limit of open files lowers it",
		func(c *Config) any { return &c.HTTP.MaxConnections }, between(1, 10_000),
	},
	{
		"http.tls-listen", "address of the same over TLS (usually port 15671); empty switches it off, port 0 takes a free one",
		func(c *Config) any { return &c.HTTP.TLS.Listen }, listenAddress,
	},
	{
		"http.tls-cert", "PEM file of its certificate, followed by any intermediate ones; read again when it changes",
		func(c *Config) any { return &c.HTTP.TLS.Cert }, nil,
	},
	{
		"http.tls-key", "PEM file of the certificate's key",
		func(c *Config) any { return &c.HTTP.TLS.Key }, nil,
	},
	{
		"http.tls-client-ca", "PEM file of the authorities of clients' certificates: clients without one are refused; empty: none are asked for",
		func(c *Config) any { return &c.HTTP.TLS.ClientCA }, nil,
	},

	{
		"cluster.listen", "address where other nodes reach this one; only a member of a cluster listens. Empty: its last address, or the one from which it reaches the cluster that it joins (port 7633 or a free one)",
		func(c *Config) any { return &c.Cluster.Listen }, listenAddress,
	},
	{
		"cluster.advertise", "host:port that other nodes are told to connect to; empty: this node's entry in cluster.seeds, else cluster.listen",
		func(c *Config) any { return &c.Cluster.Advertise }, advertisedAddress,
	},
	{
		"cluster.rack", "failure domain of this node, such as a rack or a zone",
		func(c *Config) any { return &c.Cluster.Rack }, nil,
	},
	{
		"cluster.join", "invitation ('polylog cluster invite') by which a node with an empty data folder joins a cluster; a member ignores it",
		func(c *Config) any { return &c.Cluster.Join }, nil,
	},
	{
		"cluster.seeds", "comma-separated addresses of the nodes (cluster.listen), the same on all: a node with an empty data folder joins the cluster that one of them is in; if all are empty, the one with the lowest address begins one",
		func(c *Config) any { return &c.Cluster.Seeds }, seedAddresses,
	},
	{
		"cluster.secret-file", "file with a secret of at least 16 bytes that all nodes have in common; cluster.seeds needs it",
		func(c *Config) any { return &c.Cluster.SecretFile }, nil,
	},
	{
		"cluster.replace", "id of a lost node that this joining node replaces; 0: none",
		func(c *Config) any { return &c.Cluster.Replace }, between(0, math.MaxInt32),
	},
	{
		"cluster.upgrade-after", "how long all nodes must have run a newer version before the upgrade is final; until then each can go back",
		func(c *Config) any { return &c.Cluster.UpgradeAfter }, atMost(365 * 24 * time.Hour),
	},

	{
		"disk.warn-free", "warn when less than this is free on the disk of data.dir; 0: a tenth of the disk, at most 8GiB",
		func(c *Config) any { return &c.Disk.WarnFree }, nil,
	},
	{
		"disk.refuse-free", "refuse produces, and nothing else, when less than this is free; 0: a 25th of the disk, at most 1GiB",
		func(c *Config) any { return &c.Disk.RefuseFree }, nil,
	},
	{
		"disk.scrub-rate", "how much stored data is read per second in the background, to find damage early; 0: none",
		func(c *Config) any { return &c.Disk.ScrubRate }, nil,
	},
	{
		"disk.scrub-interval", "least time from the start of one such pass over all data to the start of the next",
		func(c *Config) any { return &c.Disk.ScrubInterval }, atMost(365 * 24 * time.Hour),
	},
	{
		"memory.refuse-above", "refuse produces, and nothing else, while the process has more memory than this, its cache aside: a size, or a share of the machine's or the container's (RabbitMQ: vm_memory_high_watermark); 100% of it: never",
		func(c *Config) any { return &c.Memory.RefuseAbove }, amount,
	},
	{
		"memory.cache", "memory for recent records, so that consumers that are behind need no disk: a size, or a share of what the machine or the container has free; it is given back when others need it",
		func(c *Config) any { return &c.Memory.Cache }, amount,
	},

	{
		"log.level", "debug, info, warn or error",
		func(c *Config) any { return &c.Log.Level }, oneOf("debug", "info", "warn", "error"),
	},
	{
		"log.format", "text or json",
		func(c *Config) any { return &c.Log.Format }, oneOf("text", "json"),
	},
	{
		"log.audit-file", "file to which the audit log is appended, as JSON lines; empty: it is part of the server's log, at level info",
		func(c *Config) any { return &c.Log.AuditFile }, nil,
	},
	{
		"tracing.endpoint", "OpenTelemetry collector (OTLP over HTTP, like http://localhost:4318) for the spans of messages with a traceparent; empty switches tracing off",
		func(c *Config) any { return &c.Tracing.Endpoint }, collectorURL,
	},

	{
		"definitions", "file of definitions, in RabbitMQ's form, that is imported at each start (RabbitMQ: load_definitions)",
		func(c *Config) any { return &c.Definitions }, nil,
	},
	{
		"insecure", "trust clients on any machine without a login, like those on this one",
		func(c *Config) any { return &c.Insecure }, nil,
	},
	{
		"local-hosts", "comma-separated host names besides localhost, such as host.docker.internal, that clients on this machine may use for HTTP and Amazon's services without a login",
		func(c *Config) any { return &c.LocalHosts }, hostNames,
	},
}

// spelling turns a key into one of the names it goes by.
type spelling func(key string) string

func asKey(key string) string { return key }

// flagName spells the command line: --kafka-listen.
func flagName(key string) string { return strings.ReplaceAll(key, ".", "-") }

// envName spells the environment variable: POLYLOG_KAFKA_LISTEN.
func envName(key string) string {
	return envPrefix + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(key))
}

// keyBy returns the key that is spelled like name, "" if there is none.
func keyBy(spell spelling, name string) string {
	for _, s := range settings {
		if spell(s.key) == name {
			return s.key
		}
	}
	return ""
}

// nearest returns the spelling of the setting that a mistyped name probably
// meant, "" if none is near.
func nearest(name string, spell spelling) string {
	known := make([]string, len(settings))
	for i, s := range settings {
		known[i] = spell(s.key)
	}
	return textfile.Nearest(name, known)
}

const (
	envPrefix = "POLYLOG_"
	// envFile names the configuration file, like the flag --config.
	envFile  = envPrefix + "CONFIG"
	flagFile = "config"
	// EnvFirstUser gives the first user as name:password. It is no setting, so that it is never
	// printed with them.
	EnvFirstUser = envPrefix + "FIRST_USER"
)

func find(key string) *setting {
	for i := range settings {
		if settings[i].key == key {
			return &settings[i]
		}
	}
	return nil
}

// AddFlags registers a flag for every setting, and --config.
func AddFlags(fs *pflag.FlagSet) {
	fs.String(flagFile, "", "YAML file with settings")
	defaults := Default()
	for _, s := range settings {
		f := fs.VarPF(newFlagValue(s.field(&defaults)), flagName(s.key), "", s.doc)
		if f.Value.Type() == "bool" {
			f.NoOptDefVal = "true"
		}
	}
}
