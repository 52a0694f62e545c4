package pgsink

import (
	"context"
	"errors"
	"log/slog"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // a container may have no time zones

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

const (
	confluentClass = "io.confluent.connect.jdbc.JdbcSinkConnector"

	roundingSetting = "rounding.enabled"

	connection = "Connection"
	tables     = "Tables"
	rows       = "Rows"
)

var supported = []plugin.Setting{
	{
		Name: "connection.url", Type: plugin.Password, Required: true, Group: connection,
		Doc: "`jdbc:postgresql://HOST:PORT/DATABASE`, with the optional parameters `user`, `password`, `currentSchema`, `ssl`, `sslmode`, `sslrootcert`, `sslcert` and `sslkey`.",
	},
	{Name: "connection.username", Aliases: []string{"connection.user"}, Common: true, Group: connection, Doc: "The user."},
	{Name: "connection.password", Type: plugin.Password, Common: true, Group: connection, Doc: "The user's password."},

	{
		Name: "table.name.format", Aliases: []string{"collection.name.format"}, Default: "${topic}", Common: true, Group: tables,
		Doc: "`TABLE` or `SCHEMA.TABLE`, with `${topic}`, and for change events `${source.schema}` and `${source.table}`. Debezium's class turns the dots of a topic into underscores.",
	},
	{Name: "auto.create", Type: plugin.Boolean, Default: "false", Common: true, Group: tables, Doc: "Creates a missing table."},
	{Name: "auto.evolve", Type: plugin.Boolean, Default: "false", Group: tables, Doc: "Adds missing columns, with their fields' defaults, and lets a column that the source has dropped take NULL."},
	{Name: "schema.evolution", Default: "none", Values: []string{"none", "basic"}, Group: tables, Doc: "`basic` does both."},
	{Name: "quote.identifiers", Type: plugin.Boolean, Default: "false", Group: tables, Doc: "For Debezium's class: keeps the case of names. Otherwise they are in lower case."},
	{Name: "quote.sql.identifiers", Default: "always", Values: []string{"always", "never"}, Group: tables, Doc: "The same for Confluent's class."},

	{Name: "insert.mode", Default: "insert", Values: []string{"insert", "upsert", "update"}, Common: true, Group: rows, Doc: "What a record does. `upsert` and `update` need a key."},
	{
		Name:    "primary.key.mode",
		Aliases: []string{"pk.mode"},
		Default: "none",
		Values:  []string{"none", "record_key", "record_value", "kafka"},
		Common:  true,
		Group:   rows,
		Doc:     "Where the key's columns come from. `kafka` is the topic, the partition and the offset.",
	},
	{Name: "primary.key.fields", Aliases: []string{"pk.fields"}, Type: plugin.List, Group: rows, Doc: "The fields of the key; the default is all. It names the column for a key that is not a struct, and the three for `kafka`."},
	{Name: "delete.enabled", Type: plugin.Boolean, Default: "false", Common: true, Group: rows, Doc: "Tombstones and delete events delete their row. Otherwise they are skipped. It needs `record_key`."},
	{Name: "truncate.enabled", Type: plugin.Boolean, Default: "false", Group: rows, Doc: "A truncate event deletes all rows. It is in order with other changes only if the topic has one partition."},
	{Name: "field.include.list", Aliases: []string{"fields.whitelist"}, Type: plugin.List, Group: rows, Doc: "The fields to write, as `FIELD` or `TOPIC:FIELD`. The default is all."},
	{Name: "field.exclude.list", Type: plugin.List, Group: rows, Doc: "The fields to leave out."},
	{Name: "unavailable.value.placeholder", Default: pgvalue.DefaultPlaceholder, Group: rows, Doc: "A field with this value leaves its column as it is."},
	{Name: roundingSetting, Type: plugin.Boolean, Default: "false", Group: rows, Doc: "Lets a column with less precision round a captured row's value. Otherwise the record is refused."},
	{
		Name: "db.timezone", Aliases: []string{"use.time.zone", "database.time_zone"}, Default: "UTC", Group: rows,
		Doc: "The zone, such as `Europe/Oslo`, in which Connect's times and timestamps and Debezium's zoned timestamps go to columns without a time zone.",
	},
	{Name: "batch.size", Type: plugin.Int, Default: "3000", Min: 1, Max: 100_000, Group: rows, Doc: "The most records in one transaction. Foreign keys can make it take more."},

	{Name: "dialect.name", Default: "PostgreSqlDatabaseDialect", Support: plugin.Refused},
	{Name: "table.types", Support: plugin.Ignored, Doc: "Tables, partitioned tables and views are all written."},
}

// ignored has the settings that only tune the JDBC sinks.
const ignored = `connection.pool.* connection.attempts connection.backoff.ms connection.provider connection.restart.on.errors hibernate.c3p0.*
	max.retries retry.backoff.ms flush.max.retries flush.retry.delay.ms use.reduction.buffer dialect.postgres.unnest.insert.enabled`

// Class returns the connector's class. open replaces PostgreSQL, unless it is nil.
func Class(open func() Database) *plugin.Class {
	table := slices.Clone(supported)
	for name := range strings.FieldsSeq(ignored) {
		table = append(table, plugin.Setting{Name: name, Support: plugin.Ignored})
	}
	return &plugin.Class{
		Names: []string{"io.debezium.connector.jdbc.JdbcSinkConnector", confluentClass},
		Title: "PostgreSQL sink",
		Doc:   "Inserts, updates and deletes rows of tables, once for each record.",
		Sink:  true, OmitsHeaders: true, Orders: true, Flushes: true, RefusesBinaryText: true, NeedsTypes: true,
		Settings: table, CheckCopy: checkCopy,
		New: func(config *plugin.Config, host *plugin.Host) (plugin.Connector, error) {
			return newConnector(config, host, open)
		},
	}
}

// connector is a checked configuration.
type connector struct {
	open   func() Database
	logger *slog.Logger
	// owner names the connector in the table of offsets.
	owner string

	// format and schema name the tables. keepsDots and keepsCase say how names are written.
	format, schema       string
	keepsDots, keepsCase bool
	creates, evolves     bool

	action             Action
	keyMode            string
	keyFields          []string
	deletes, truncates bool
	include, exclude   []string
	placeholder        string
	batchSize          int
	zone               *time.Location
	// rounds is rounding.enabled, and tolerant is errors.tolerance=all.
	rounds, tolerant bool
	// topics are those of all its tasks, as CheckTopics got them before the run.
	topics []string
}

var positionColumns = []string{"__connect_topic", "__connect_partition", "__connect_offset"}

func newConnector(config *plugin.Config, host *plugin.Host, open func() Database) (plugin.Connector, error) {
	isConfluent, basic := config.String("connector.class") == confluentClass, config.String("schema.evolution") == "basic"
	c := &connector{
		open:        open,
		logger:      host.Logger,
		owner:       ownerName(host.Tenant, config.String("name")),
		format:      config.String("table.name.format"),
		keepsDots:   isConfluent,
		keepsCase:   config.Bool("quote.identifiers") || isConfluent && config.String("quote.sql.identifiers") == "always",
		creates:     basic || config.Bool("auto.create"),
		evolves:     basic || config.Bool("auto.evolve"),
		action:      map[string]Action{"insert": Insert, "upsert": Upsert, "update": Update}[config.String("insert.mode")],
		keyMode:     config.String("primary.key.mode"),
		keyFields:   config.List("primary.key.fields"),
		deletes:     config.Bool("delete.enabled"),
		truncates:   config.Bool("truncate.enabled"),
		include:     config.List("field.include.list"),
		exclude:     config.List("field.exclude.list"),
		placeholder: config.String("unavailable.value.placeholder"),
		batchSize:   int(config.Int("batch.size")),
		rounds:      config.Bool(roundingSetting),
		tolerant:    config.String("errors.tolerance") == "all",
	}
	if c.keyMode == "kafka" && c.keyFields == nil {
		c.keyFields = positionColumns
	}
	endpoint, err := c.parseURL(config)
	problems := []error{err}
	refuse := func(failed bool, setting, message string) {
		if failed {
			problems = append(problems, plugin.Invalid(setting, "%s", message))
		}
	}
	c.zone, err = time.LoadLocation(config.String("db.timezone"))
	refuse(err != nil || c.zone == time.Local, "db.timezone", "must name a time zone, such as Europe/Oslo")
	refuse(c.action != Insert && c.keyMode == "none", "primary.key.mode", "must not be none if insert.mode is upsert or update")
	refuse(c.deletes && c.keyMode != "record_key", "delete.enabled", "needs primary.key.mode=record_key")
	refuse(c.keyMode == "kafka" && len(c.keyFields) != len(positionColumns),
		"primary.key.fields", "must name the columns for the topic, the partition and the offset")
	refuse(strings.Contains(c.expand("", "", ""), "${"), "table.name.format", "knows only ${topic}, ${source.schema} and ${source.table}")
	if open == nil {
		c.open = func() Database { return newPool(endpoint, host, c.owner, c.schema, int(config.Int("tasks.max"))) }
	}
	return c, errors.Join(problems...)
}

// tuningParameters are the parameters of a JDBC URL that have no effect here.
var tuningParameters = []string{
	"ApplicationName", "connectTimeout", "loginTimeout", "socketTimeout",
	"tcpKeepAlive", "prepareThreshold", "reWriteBatchedInserts", "stringtype",
}

// parseURL also sets c.schema. Its errors do not quote the URL, which may hold a password.
func (c *connector) parseURL(config *plugin.Config) (*postgres.Endpoint, error) {
	const setting = "connection.url"
	u, err := url.Parse(strings.TrimPrefix(config.String(setting), "jdbc:"))
	if err != nil || u.Scheme != "postgresql" || u.Hostname() == "" || strings.Contains(u.Host, ",") || len(u.Path) < 2 || u.User != nil {
		return nil, plugin.Invalid(setting, "must have the form jdbc:postgresql://HOST:PORT/DATABASE; other databases are not supported")
	}
	e := &postgres.Endpoint{Host: u.Hostname(), Port: 5432, Database: u.Path[1:], SSLMode: "prefer"}
	if u.Port() != "" {
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		e.Port = uint16(port)
		if err != nil {
			return nil, plugin.Invalid(setting, "has an invalid port")
		}
	}
	parameters, err := url.ParseQuery(u.RawQuery)
	if parameters.Has("ssl") && parameters.Get("ssl") != "false" {
		e.SSLMode = "verify-full"
	}
	known := map[string]*string{
		"user": &e.User, "password": &e.Password, "currentSchema": &c.schema, "ssl": new(string),
		"sslmode": &e.SSLMode, "sslrootcert": &e.RootCert, "sslcert": &e.Cert, "sslkey": &e.Key,
	}
	for name := range parameters {
		if known[name] != nil {
			*known[name] = parameters.Get(name)
		} else if !slices.Contains(tuningParameters, name) {
			err = errors.ErrUnsupported
		}
	}
	if err != nil || !slices.Contains(postgres.SSLModes, e.SSLMode) || strings.Contains(c.schema, ",") {
		return nil, plugin.Invalid(setting, "has a parameter that is invalid or not supported: use only user, password, one currentSchema, ssl, sslmode, sslrootcert, sslcert and sslkey")
	}
	if user := config.String("connection.username"); user != "" {
		e.User = user
	}
	if password := config.String("connection.password"); password != "" {
		e.Password = password
	}
	if e.User == "" {
		return nil, plugin.Invalid("connection.username", "is required")
	}
	return e, nil
}

// Validate implements plugin.Connector.
func (c *connector) Validate(ctx context.Context) []plugin.Problem {
	db := c.open()
	defer func() { _ = db.Close() }()
	if err := db.Check(ctx); err != nil {
		return []plugin.Problem{plugin.Invalid("connection.url", "%v", err)}
	}
	if c.creates || strings.Contains(c.format, "${") {
		return nil
	}
	name, err := c.tableName("", "", "")
	if err == nil {
		var t *Table
		t, err = db.Describe(ctx, name)
		if err == nil && t == nil {
			err = missingTable(name)
		}
	}
	if err != nil {
		return []plugin.Problem{plugin.Invalid("table.name.format", "%v", err)}
	}
	return nil
}

// ownerName is unique in a cluster, because the name of a connector has no slash.
func ownerName(tenant, connector string) string {
	if tenant == "" {
		return connector
	}
	return tenant + "/" + connector
}
