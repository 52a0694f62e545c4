// Package config gathers the server's settings from their defaults, a YAML file, the
// environment and the command line, in this order; a later source overrides an earlier one.
//
// A setting has one name, spelled mechanically: the key kafka.listen is the flag
// --kafka-listen, the variable POLYLOG_KAFKA_LISTEN and the YAML key kafka.listen (nested or
// dotted). A name that does not exist is an error, not a setting that silently does nothing.
package config

import "time"

// Config is every setting of the server. The fields are documented by the tables in settings.go
// and in each protocol's file, from which the help text and the manual are generated.
type Config struct {
	Data struct {
		Dir    string
		Shards int
	}
	Kafka    Kafka
	AMQP     AMQP
	MQTT     MQTT
	STOMP    STOMP
	AWS      AWS
	Redis    Redis
	Registry Registry
	SQL      SQL
	Connect  Connect
	HTTP     HTTP
	Tier     Tier
	Backup   Backup
	Trash    Trash
	Restore  Restore
	Cluster  struct {
		MoveRate       Size
		UpgradeAfter   time.Duration
		Listen         string
		Advertise      string
		Rack           string
		KubernetesNode string
		Join           string
		Seeds          string
		SecretFile     string
		Replace        int
		Gateway        bool
		RepairAfter    time.Duration
		Balance        string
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
	Jobs struct {
		Workers int
		Paused  bool
		Memory  Amount
	}
	Log struct {
		Level     string
		Format    string
		AuditFile string
	}
	Tracing struct {
		Endpoint string
	}
	Secrets struct {
		Dir       string
		EnvPrefix string
	}
	Definitions    string
	Insecure       bool
	RequireLogin   bool
	LocalHosts     string
	AllowHosts     string // connect.allow-hosts, which also applies to mirrors
	LinkAllowHosts string
}

// Default returns the settings of a server started without any.
func Default() Config {
	var c Config
	c.Data.Dir = "./polylog-data"
	c.Data.Shards = 16
	for _, p := range c.protocols() {
		p.setDefaults()
	}
	c.Cluster.UpgradeAfter, c.Cluster.RepairAfter, c.Cluster.Balance = time.Hour, 10*time.Minute, "on"
	c.Cluster.MoveRate = 64 << 20
	c.Disk.ScrubRate = 8 << 20
	c.Disk.ScrubInterval = 24 * time.Hour
	c.Memory.RefuseAbove = "60%"
	c.Memory.Cache = "50%"
	c.SQL.Memory = "25%"
	c.Jobs.Memory = "12.5%"
	c.Tier.Credentials = CredentialsKeys
	c.Tier.DualStack = true
	c.Tier.CacheBytes = "10%"
	c.Backup.Interval = time.Minute
	c.Backup.Retention = 24 * time.Hour
	c.Trash.Retention = autoRetention
	c.Log.Level = "info"
	c.Log.Format = "text"
	return c
}
