package pgcdc

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

const (
	connection = "Connection"
	tables     = "Tables"
	events     = "Events"
	types      = "Types"
)

var adjustments = []string{"none", "avro"}

var supported = []plugin.Setting{
	{Name: "database.hostname", Required: true, Group: connection, Doc: "The server's host name or IP address."},
	{Name: "database.port", Type: plugin.Int, Default: "5432", Min: 1, Max: 65535, Common: true, Group: connection, Doc: "The server's port."},
	{Name: "database.user", Required: true, Group: connection, Doc: "A user with the attribute `REPLICATION`."},
	{Name: "database.password", Type: plugin.Password, Common: true, Group: connection, Doc: "The user's password."},
	{Name: "database.dbname", Required: true, Group: connection, Doc: "The database to capture."},
	{Name: "database.sslmode", Default: "prefer", Values: postgres.SSLModes, Group: connection, Doc: "Whether to use TLS, and what to verify, as in libpq."},
	{Name: "database.sslrootcert", Group: connection, Doc: "A PEM file with the authorities to trust. The default is the system's."},
	{Name: "database.sslcert", Group: connection, Doc: "A PEM file with a client certificate."},
	{Name: "database.sslkey", Group: connection, Doc: "A file with the client certificate's unencrypted key."},
	{Name: "slot.name", Default: "debezium", Common: true, Group: connection, Doc: "The replication slot. Each connector needs its own."},
	{Name: upgradedSetting, Group: connection, Doc: "After `pg_upgrade`, the new system identifier from the connector's error. The connector then continues from the slot."},
	{Name: "plugin.name", Default: "pgoutput", Values: []string{"pgoutput"}, Tolerated: []string{"decoderbufs", "wal2json"}, Group: connection, Doc: "The output plug-in."},

	{Name: "topic.prefix", Fallback: "database.server.name", Required: true, Group: tables, Doc: "A table's topic is `PREFIX.SCHEMA.TABLE`. Without it, Debezium 1's `database.server.name` is used."},
	{Name: "table.include.list", Aliases: []string{"table.whitelist"}, Common: true, Group: tables, Doc: "Regular expressions for the whole of `SCHEMA.TABLE`, separated by commas. The default is all tables."},
	{Name: "table.exclude.list", Aliases: []string{"table.blacklist"}, Group: tables, Doc: "The tables to leave out."},
	{Name: "schema.include.list", Aliases: []string{"schema.whitelist"}, Group: tables, Doc: "The schemas to capture."},
	{Name: "schema.exclude.list", Aliases: []string{"schema.blacklist"}, Group: tables, Doc: "The schemas to leave out."},
	{Name: "column.include.list", Aliases: []string{"column.whitelist"}, Group: tables, Doc: "The columns to capture, as `SCHEMA.TABLE.COLUMN`. Keys keep all their columns."},
	{Name: "column.exclude.list", Aliases: []string{"column.blacklist"}, Group: tables, Doc: "The columns to leave out."},
	{Name: "message.key.columns", Group: tables, Doc: "Keys other than the primary key: `SCHEMA.TABLE:COLUMN,COLUMN;...`."},
	{Name: "snapshot.mode", Default: "initial", Values: []string{"initial", "when_needed", "no_data", "never"}, Common: true, Group: tables, Doc: "`initial` reads each table's existing rows first, and again after a gap. `when_needed` also does so if the slot is missing or ahead. The others read only tables that are created later."},
	{Name: "publication.name", Default: "dbz_publication", Group: tables, Doc: "The publication."},
	{
		Name:    "publication.autocreate.mode",
		Default: "all_tables",
		Values:  []string{"all_tables", "filtered", "no_tables", "disabled"},
		Group:   tables,
		Doc:     "`filtered` creates the publication and adds the captured tables. `all_tables` prefers one `FOR ALL TABLES`, and leaves a publication alone that someone else has created. `no_tables` creates an empty one.",
	},
	{Name: signalSetting, Group: tables, Doc: "Debezium's signal table, as `SCHEMA.TABLE`. It is captured, and its signal `execute-snapshot` starts a snapshot."},
	{Name: identitySetting, Type: plugin.List, Group: tables, Doc: "Sets the replica identity of captured tables: `SCHEMA.TABLE:FULL`, `DEFAULT` or `INDEX NAME`, with a regular expression. The user must own them."},
	{Name: acknowledgedSetting, Group: tables, Doc: "The code from the status's warning about missed changes or values. It ends that warning."},
	{Name: "publish.via.partition.root", Type: plugin.Boolean, Default: "false", Group: tables, Doc: "A new publication treats a partitioned table as one table."},

	{Name: "tombstones.on.delete", Type: plugin.Boolean, Default: "true", Group: events, Doc: "A tombstone follows each delete event."},
	{Name: "skipped.operations", Type: plugin.List, Default: "t", Values: []string{"c", "u", "d", "t", "none"}, Group: events, Doc: "The operations to leave out: create, update, delete, truncate."},
	{Name: "skip.messages.without.change", Type: plugin.Boolean, Default: "false", Group: events, Doc: "Leaves out updates that change no captured column. It needs `REPLICA IDENTITY FULL`."},
	{Name: "provide.transaction.metadata", Type: plugin.Boolean, Default: "false", Group: events, Doc: "Fills the field `transaction`, and writes each transaction's start and end to `PREFIX.transaction`."},
	{Name: "unavailable.value.placeholder", Aliases: []string{"toasted.value.placeholder"}, Default: pgvalue.DefaultPlaceholder, Group: events, Doc: "Stands for a large value that an update has left unchanged. With `hex:` it is given in hexadecimal."},
	{Name: "schema.name.adjustment.mode", Default: "none", Values: adjustments, Group: events, Doc: "`avro` replaces the characters that Avro forbids in the names of schemas."},
	{Name: "field.name.adjustment.mode", Default: "none", Values: adjustments, Group: events, Doc: "The same for the names of fields."},

	{Name: "decimal.handling.mode", Default: "precise", Values: []string{"precise", "double", "string"}, Group: types, Doc: "The form of `numeric` and `money`."},
	{
		Name: "time.precision.mode", Default: "adaptive", Group: types, Doc: "The form of `date`, `time` and `timestamp`.",
		Values: []string{"adaptive", "adaptive_time_microseconds", "connect", "isostring", "microseconds", "nanoseconds"},
	},
	{Name: "interval.handling.mode", Default: "numeric", Values: []string{"numeric", "string"}, Group: types, Doc: "The form of `interval`."},
	{Name: "binary.handling.mode", Default: "bytes", Values: []string{"bytes", "base64", "base64-url-safe", "hex"}, Group: types, Doc: "The form of `bytea`."},
	{Name: "hstore.handling.mode", Default: "json", Values: []string{"json", "map"}, Group: types, Doc: "The form of `hstore`."},
	{Name: "varbit.handling.mode", Default: "bytes", Values: []string{"bytes", "string"}, Group: types, Doc: "The form of `bit varying`. `bytes` is Debezium's, and loses leading zeros. `string` has the digits."},
	{Name: "money.fraction.digits", Type: plugin.Int, Default: "2", Max: 10, Group: types, Doc: "The digits after the point in `money`."},
	{Name: "include.unknown.datatypes", Type: plugin.Boolean, Default: "false", Group: types, Doc: "Writes the text of other types as `bytea` would be written. Otherwise their columns are left out."},
}

// refused has the settings that would change the data, as NAME=VALUE with the value that is accepted.
const refused = `extended.headers.enabled=false include.schema.comments=false slot.drop.on.stop=false table.ignore.builtin=true
	topic.naming.strategy=io.debezium.schema.SchemaTopicNamingStrategy topic.delimiter=. after.state.only=false topic.transaction=transaction
	sourceinfo.struct.maker=io.debezium.connector.postgresql.PostgresSourceInfoStructMaker
	transaction.metadata.factory=io.debezium.pipeline.txmetadata.DefaultTransactionMetadataFactory
	event.processing.failure.handling.mode=fail snapshot.query.mode=select_all xmin.fetch.interval.ms=0 flush.lsn.source=true lsn.flush.mode=connector
	column.mask.*= column.truncate.*= column.propagate.source.type= datatype.propagate.source.type= converters= post.processors=
	message.prefix.include.list= snapshot.include.collection.list= snapshot.select.statement.overrides*=
	slot.stream.params= signal.enabled.channels=source notification.enabled.channels= database.initial.statements= database.sslpassword= database.sslfactory=`

// ignored has the settings that only tune Debezium, or that have no effect on PostgreSQL there.
const ignored = `max.batch.size max.queue.size max.queue.size.in.bytes poll.interval.ms query.fetch.size status.update.interval.ms streaming.delay.ms
	retriable.restart.connector.wait.ms slot.max.retries slot.retry.delay.ms slot.failover schema.refresh.mode lsn.flush.timeout.*
	snapshot.delay.ms snapshot.fetch.size snapshot.max.threads* snapshot.lock.timeout.ms snapshot.locking.mode snapshot.isolation.mode
	snapshot.tables.order.by.row.count incremental.snapshot.* signal.poll.interval.ms message.prefix.exclude.list
	database.tcpKeepAlive database.query.timeout.ms database.server.name database.include.list database.exclude.list database.history.* schema.history.*
	include.schema.changes event.converting.failure.handling.mode connection.validation.timeout.ms executor.shutdown.timeout.ms
	custom.metric.tags statistics.metrics.enabled topic.cache.size topic.heartbeat.prefix errors.max.retries
	database.server.id database.whitelist database.blacklist internal.advanced.metrics.enable`

func settings() []plugin.Setting {
	table := slices.Clone(supported)
	for entry := range strings.FieldsSeq(refused) {
		name, value, _ := strings.Cut(entry, "=")
		table = append(table, plugin.Setting{Name: name, Default: value, Support: plugin.Refused})
	}
	for name := range strings.FieldsSeq(ignored) {
		table = append(table, plugin.Setting{Name: name, Support: plugin.Ignored})
	}
	return append(table, plugin.Setting{
		Name:    "heartbeat.*",
		Support: plugin.Ignored,
		Doc:     "The slot advances without heartbeats, and none are written.",
	})
}
