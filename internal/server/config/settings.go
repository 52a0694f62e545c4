package config

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/polylog-mq/polylog/internal/lib/textfile"
)

// setting is one row of the settings table: key, documentation, field and validation.
type setting struct {
	key   string
	doc   string
	field func(*Config) any // a pointer to the field
	check func(any) error   // nil: every value of the type is valid
}

// settings is the table of everything that can be set, in the order in which
// it is shown.
var settings = slices.Concat(dataSettings, tierSettings, backupSettings, trashSettings, protocolSettings(), nodeSettings)

var dataSettings = []setting{
	{
		"data.dir", "folder for all of the server's data; created if missing",
		func(c *Config) any { return &c.Data.Dir }, notEmpty,
	},
	{
		"data.shards", "number of data shards in a new data folder; an existing folder keeps its own",
		func(c *Config) any { return &c.Data.Shards }, between(1, 1024),
	},
}

var nodeSettings = []setting{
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
		"cluster.kubernetes-node", "name of the Kubernetes node on which this pod runs; if cluster.rack is empty, that node's zone is the rack, and the server does not start without it",
		func(c *Config) any { return &c.Cluster.KubernetesNode }, nil,
	},
	{
		"cluster.join", "invitation ('polylog cluster invite') by which a node with an empty data folder joins a cluster; a member ignores it",
		func(c *Config) any { return &c.Cluster.Join }, nil,
	},
	{
		"cluster.seeds", "comma-separated addresses of the nodes (cluster.listen), the same on all: a node with an empty data folder joins the cluster that one of them is in; if all are empty, the node with the lowest address creates a cluster",
		func(c *Config) any { return &c.Cluster.Seeds }, seedAddresses,
	},
	{
		"cluster.secret-file", "file with a secret of at least 16 bytes that all nodes share; cluster.seeds needs it",
		func(c *Config) any { return &c.Cluster.SecretFile }, nil,
	},
	{
		"cluster.replace", "id of a lost node that this joining node replaces; 0: none",
		func(c *Config) any { return &c.Cluster.Replace }, between(0, math.MaxInt32),
	},
	{
		"cluster.gateway", "join as a gateway: a node that serves clients and holds no messages",
		func(c *Config) any { return &c.Cluster.Gateway }, nil,
	},
	{
		"cluster.repair-after", "how long a node may be silent or full before other nodes take over its replicas; 0: at once",
		func(c *Config) any { return &c.Cluster.RepairAfter }, atMost(365 * 24 * time.Hour),
	},
	{
		"cluster.balance", "on: move replicas and leaders until nodes have equal shares, relieve full disks, and add shards as the cluster grows; off: only repair, spread over racks and retire, and allow 'polylog cluster move'",
		func(c *Config) any { return &c.Cluster.Balance }, oneOf("on", "off"),
	},
	{
		"cluster.move-rate", "bytes per second at which this node receives copies of shards",
		func(c *Config) any { return &c.Cluster.MoveRate }, sizeBetween(1<<20, 64<<30),
	},
	{
		"cluster.upgrade-after", "how long a single node, or all nodes of a cluster, must run a newer version before the upgrade is final and none can go back",
		func(c *Config) any { return &c.Cluster.UpgradeAfter }, atMost(365 * 24 * time.Hour),
	},

	{
		"disk.warn-free", "warn when less than this is free on the disk of data.dir; 0: a tenth of the disk, at most 8GiB",
		func(c *Config) any { return &c.Disk.WarnFree }, nil,
	},
	{
		"disk.refuse-free", "refuse new messages when less than this is free; 0: a 25th of the disk, at most 1GiB",
		func(c *Config) any { return &c.Disk.RefuseFree }, nil,
	},
	{
		"disk.scrub-rate", "how much stored data is read per second in the background, to find damage early; 0: none",
		func(c *Config) any { return &c.Disk.ScrubRate }, nil,
	},
	{
		"disk.scrub-interval", "minimum time between the starts of two scrubber passes",
		func(c *Config) any { return &c.Disk.ScrubInterval }, atMost(365 * 24 * time.Hour),
	},
	{
		"memory.refuse-above", "refuse new messages while the process uses more memory than this, excluding its cache: a size, or a share of the machine's or the container's (RabbitMQ: vm_memory_high_watermark); 100%: never",
		func(c *Config) any { return &c.Memory.RefuseAbove }, amount,
	},
	{
		"memory.cache", "memory for recent records, so that lagging consumers need no disk reads: a size, or a share of what the machine or the container has free; released when other processes need it",
		func(c *Config) any { return &c.Memory.Cache }, amount,
	},

	{
		"sql.memory", "memory for all SQL queries of this node: a size, or a share of memory.refuse-above; the state of persistent queries spills to disk, and the queries that clients wait for may take half",
		func(c *Config) any { return &c.SQL.Memory }, amount,
	},
	{
		"jobs.memory", "memory for the buffers of this node's persistent queries, connectors and mirrors: a size, or a share of memory.refuse-above; at least 16MiB is used",
		func(c *Config) any { return &c.Jobs.Memory }, amount,
	},
	{
		"jobs.workers", "threads that run jobs, such as persistent SQL queries; 0: half the cores, at least one, and all while clients are idle",
		func(c *Config) any { return &c.Jobs.Workers }, between(0, 1024),
	},
	{
		"jobs.paused", "run no job on this node, whatever the job's state; for a node started on a copy of a data folder, or one that a job keeps from starting",
		func(c *Config) any { return &c.Jobs.Paused }, nil,
	},
	{
		"connect.allow-hosts", "comma-separated host names, patterns like *.example.com, IP addresses and networks that connectors and mirrors may call; empty: all. Link-local addresses and this cluster's listeners are always refused",
		func(c *Config) any { return &c.AllowHosts }, allowList,
	},
	{
		"links.allow-hosts", "like connect.allow-hosts, for shovels and federation; empty: all. With a list, link-local addresses are refused. URIs without a host are always allowed",
		func(c *Config) any { return &c.LinkAllowHosts }, allowList,
	},
	{
		"secrets.dir", "folder of the files that ${file:PATH:KEY} and ${directory:PATH:FILE} may read, as passwords of connectors, mirrors, shovels and upstreams; empty: none",
		func(c *Config) any { return &c.Secrets.Dir }, nil,
	},
	{
		"secrets.env-prefix", "how the names of the environment variables start that ${env:NAME} may read as such passwords; empty: none",
		func(c *Config) any { return &c.Secrets.EnvPrefix }, nil,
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
		"tracing.endpoint", "OpenTelemetry collector (OTLP over HTTP, like http://localhost:4318) for the spans of messages with a traceparent; empty disables tracing",
		func(c *Config) any { return &c.Tracing.Endpoint }, collectorURL,
	},

	{
		"definitions", "file of definitions, in RabbitMQ's form, that is imported at each start (RabbitMQ: load_definitions)",
		func(c *Config) any { return &c.Definitions }, nil,
	},
	{
		"insecure", "trust clients on any machine without a login; AMQP, MQTT, STOMP and RabbitMQ's management API still need a user, and refuse guest from other machines",
		func(c *Config) any { return &c.Insecure }, nil,
	},
	{
		"require-login", "require a login also from clients on this machine, which may be a TCP proxy or a sidecar, and refuse guest; create an administrator first",
		func(c *Config) any { return &c.RequireLogin }, nil,
	},
	{
		"local-hosts", "comma-separated host names besides localhost, such as host.docker.internal, that clients on this machine may use for HTTP and Amazon's services without a login",
		func(c *Config) any { return &c.LocalHosts }, hostNames,
	},
}

// spelling converts a key to its form as a flag, an environment variable or a YAML key.
type spelling func(key string) string

func asKey(key string) string { return key }

// flagName returns a key's command-line flag without the dashes: kafka-listen.
func flagName(key string) string { return strings.ReplaceAll(key, ".", "-") }

// envName returns a key's environment variable: POLYLOG_KAFKA_LISTEN.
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
	// EnvFirstUser is the variable that gives the first user as name:password. It is not a
	// setting, so it is never printed with the settings.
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

// CheckKey returns an error if there is no such setting. The error names a similar one.
func CheckKey(key string) error {
	if find(key) != nil {
		return nil
	}
	if near := nearest(key, asKey); near != "" {
		return fmt.Errorf("there is no setting %s; did you mean %s?", key, near)
	}
	return fmt.Errorf("there is no setting %s", key)
}

// AddFlags registers a flag for every setting, and --config.
func AddFlags(fs *pflag.FlagSet) {
	fs.String(flagFile, "", "YAML file with settings")
	addFlags(fs, settings, Default())
}

func addFlags(fs *pflag.FlagSet, offered []setting, defaults Config) {
	for _, s := range offered {
		f := fs.VarPF(newFlagValue(s.field(&defaults)), flagName(s.key), "", s.doc)
		if f.Value.Type() == "bool" {
			f.NoOptDefVal = "true"
		}
	}
}
