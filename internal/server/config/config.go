// Package config gathers the server's settings from their defaults, a YAML
// file, the environment and the command line, in this order, the later
// winning.
//
// A setting has one name, spelled mechanically: the key kafka.listen is the
// flag --kafka-listen, the variable POLYLOG_KAFKA_LISTEN and the YAML key
// kafka.listen (nested or dotted). A name that does not exist is an error, not
// a setting that silently does nothing.
package config

import "time"

// Config is every setting of the server. Fields are documented where users read
// about them: in the table in settings.go.
type Config struct {
	Data struct {
		Dir    string
		Shards int
	}
	Kafka struct {
		Listen                     string
		Advertise                  string
		AutoCreateTopics           bool
		DefaultPartitions          int
		GroupInitialRebalanceDelay time.Duration
		OffsetsRetention           time.Duration
		CompactionMemory           Size
		TLS                        TLS
		TLSAdvertise               string
		TLSPrincipalMapping        string
		LoginLifetime              time.Duration
		AllowWithoutRules          bool
		OAuth                      OAuth
	}
	AMQP struct {
		Listen          string
		Product         string
		ProductVersion  string
		TLS             TLS
		LoginFrom       string
		MaxMessageSize  Size
		ConsumerTimeout time.Duration
	}
	AWS struct {
		Listen     string
		SQSPauses  bool
		SecretsKey string
		TLS        TLS
	}
	Redis struct {
		Listen string
		Flush  bool
		TLS    TLS
	}
	HTTP struct {
		MaxConnections int
		Listen         string
		TLS            TLS
	}
	Cluster struct {
		UpgradeAfter time.Duration
		Listen       string
		Advertise    string
		Rack         string
		Join         string
		Seeds        string
		SecretFile   string
		Replace      int
	}
	Disk struct {
		WarnFree      Size
		RefuseFree    Size
		ScrubRate     Size
		ScrubInterval time.Duration
	}
	Memory struct {
		RefuseAbove Amount
		Cache       Amount
	}
	Log struct {
		Level     string
		Format    string
		AuditFile string
	}
	Tracing struct {
		Endpoint string
	}
	Definitions string
	Insecure    bool
	LocalHosts  string
}

// TLS is a protocol's listener with TLS.
type TLS struct {
	Listen              string
	Cert, Key, ClientCA string
}

// OAuth says which tokens of an OAuth provider are accepted.
type OAuth struct {
	JWKS, Issuer, Audience, UserClaim string
}

// DefaultAWS is the address of Amazon's services if nobody says otherwise. Many programs
// that stand in for them take the same port.
const DefaultAWS = "localhost:4566"

// DefaultRedis is the address of the Redis protocol if nobody says otherwise: Redis' own,
// which may be there.
const DefaultRedis = "localhost:6379"

// Default returns the settings of a server started without any.
func Default() Config {
	var c Config
	c.Data.Dir = "./polylog-data"
	c.Data.Shards = 16
	c.Kafka.Listen = "localhost:9092"
	c.Kafka.AutoCreateTopics = true
	c.Kafka.DefaultPartitions = 1
	c.Kafka.GroupInitialRebalanceDelay = 200 * time.Millisecond
	c.Kafka.OffsetsRetention = 7 * 24 * time.Hour
	c.Kafka.CompactionMemory = 128 << 20
	c.Kafka.OAuth.UserClaim = "sub"
	c.AMQP.Listen = "localhost:5672"
	c.AMQP.Product = "RabbitMQ"
	c.AMQP.ProductVersion = "3.13.7"
	c.AMQP.LoginFrom = "none"
	c.AMQP.MaxMessageSize = 128 << 20
	c.AMQP.ConsumerTimeout = 30 * time.Minute
	c.Cluster.UpgradeAfter = time.Hour
	c.AWS.Listen = DefaultAWS
	c.Redis.Listen = DefaultRedis
	c.HTTP.Listen = "localhost:15672"
	c.HTTP.MaxConnections = 10_000
	c.Disk.ScrubRate = 8 << 20
	c.Disk.ScrubInterval = 24 * time.Hour
	c.Memory.RefuseAbove = "60%"
	c.Memory.Cache = "50%"
	c.Log.Level = "info"
	c.Log.Format = "text"
	return c
}
