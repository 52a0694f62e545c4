package config

import (
	"errors"
	"slices"

	"github.com/spf13/pflag"
)

// temporaryKeys lists the settings that a temporary server takes. A setting that is missing here
// keeps its value from Temporary, so none can give that server a fixed port, a data folder, a
// cluster or a bucket, or require a login that the test does not have.
var temporaryKeys = []string{
	"definitions", "data.shards", "log.level", "log.format", "log.audit-file", "tracing.endpoint", "trash.retention", "local-hosts",
	"kafka.auto-create-topics", "kafka.default-partitions", "kafka.group-initial-rebalance-delay",
	"kafka.offsets-retention", "kafka.allow-without-rules",
	"amqp.consumer-timeout", "amqp.max-message-size", "amqp.product", "amqp.product-version", "amqp.amqp10-product-version",
	"mqtt.exchange", "mqtt.dots-separate", "mqtt.max-session-expiry", "mqtt.max-packet-size",
	"aws.sqs-pauses", "aws.strict", "redis.flush", "sql.memory", "jobs.memory", "jobs.workers", "jobs.paused",
	"connect.allow-hosts", "connect.env-prefix", "connect.secrets-dir", "links.allow-hosts", "secrets.dir", "secrets.env-prefix",
}

// Temporary returns the settings of a server for one test, which listens on free ports. The caller
// must give the server a file system in memory.
func Temporary() Config {
	c := Default()
	c.Data.Dir = "memory"
	c.Data.Shards = 2 // each shard adds to the startup time
	c.ListenOn("127.0.0.1:0")
	c.Kafka.GroupInitialRebalanceDelay = 0 // groups start without waiting for more members
	return c
}

// AddTemporaryFlags registers a flag for every setting that a temporary server takes.
func AddTemporaryFlags(fs *pflag.FlagSet) {
	offered := slices.DeleteFunc(slices.Clone(settings), func(s setting) bool { return !slices.Contains(temporaryKeys, s.key) })
	addFlags(fs, offered, Temporary())
}

// LoadTemporary returns Temporary, changed by the flags of AddTemporaryFlags. It reads neither the
// environment nor a file, because those describe the user's real server.
func LoadTemporary(flags *pflag.FlagSet) (Config, error) {
	l := &Loaded{Config: Temporary(), origins: map[string]string{}}
	err := errors.Join(l.fromFlags(flags), l.check())
	return l.Config, err
}
