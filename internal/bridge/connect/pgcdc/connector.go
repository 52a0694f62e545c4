package pgcdc

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// Opener opens a session with the given application name.
type Opener func(ctx context.Context, application string) (Database, error)

// Class returns the connector's class. open replaces PostgreSQL, unless it is nil.
func Class(open Opener) *plugin.Class {
	return &plugin.Class{
		Names:           []string{"io.debezium.connector.postgresql.PostgresConnector"},
		Title:           "PostgreSQL source",
		Doc:             "Writes the rows of tables, and then every change to them, as Debezium's events.",
		Settings:        settings(),
		Captures:        true,
		RequestSnapshot: requestSnapshot,
		TakeOver:        takeOver,
		New: func(config *plugin.Config, host *plugin.Host) (plugin.Connector, error) {
			return newConnector(config, host, open)
		},
	}
}

// connector is a checked configuration.
type connector struct {
	open    Opener
	version string
	logger  *slog.Logger
	// id is the hash of the connector's name in its sessions' application names.
	id uint64
	// address is the server's host and port, and choice the hash of the settings that choose the tables.
	address string
	choice  uint64

	database, prefix, slot, publication string
	publicationMode                     string
	// snapshots says that existing rows are read, and recovers that they are read again after the slot has lost changes.
	viaRoot, snapshots, recovers bool
	acknowledged                 string
	// upgradedTo is the system identifier that the user has allowed the position to move to, or empty.
	upgradedTo string

	schemas, tables, columns filter
	keys                     []customKey
	identities               []identityRule
	// signalSchema and signalTable name the signal table, or are empty.
	signalSchema, signalTable string
	modes                     pgvalue.Modes

	skipped                                 []string
	tombstones, skipUnchanged, transactions bool
	avroSchemas, avroFields                 bool
	// skipsByDefault says that truncates are left out although the user has not asked for that.
	skipsByDefault bool
	// valueConverter is the class that writes the events.
	valueConverter string
}

var (
	validSlot   = regexp.MustCompile(`^[a-z0-9_]{1,63}$`)
	validPrefix = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)
)

func newConnector(config *plugin.Config, host *plugin.Host, open Opener) (plugin.Connector, error) {
	mode := config.String("snapshot.mode")
	c := &connector{
		open:    open,
		version: host.Version,
		logger:  host.Logger,
		id:      connectorID(host.Tenant, config.String("name")),
		choice:  choiceOf(config),
		address: net.JoinHostPort(strings.ToLower(config.String("database.hostname")),
			strconv.FormatInt(config.Int("database.port"), 10)),
		database:        config.String("database.dbname"),
		prefix:          config.String("topic.prefix"),
		slot:            config.String("slot.name"),
		publication:     config.String("publication.name"),
		publicationMode: config.String("publication.autocreate.mode"),
		viaRoot:         config.Bool("publish.via.partition.root"),
		snapshots:       mode == "initial" || mode == "when_needed",
		recovers:        mode == "when_needed",
		acknowledged:    config.String(acknowledgedSetting),
		upgradedTo:      config.String(upgradedSetting),
		valueConverter:  config.String("value.converter"),
		modes: pgvalue.Modes{
			Decimal:     config.String("decimal.handling.mode"),
			Time:        config.String("time.precision.mode"),
			Interval:    config.String("interval.handling.mode"),
			Binary:      config.String("binary.handling.mode"),
			Hstore:      config.String("hstore.handling.mode"),
			MoneyDigits: int(config.Int("money.fraction.digits")),
			Varbit:      config.String("varbit.handling.mode"),
			Unknown:     config.Bool("include.unknown.datatypes"),
			Placeholder: config.String("unavailable.value.placeholder"),
		},
		skipped:        config.List("skipped.operations"),
		skipsByDefault: config.String("skipped.operations") == "t" && !config.Has("skipped.operations"),
		tombstones:     config.Bool("tombstones.on.delete"),
		skipUnchanged:  config.Bool("skip.messages.without.change"),
		transactions:   config.Bool("provide.transaction.metadata"),
		avroSchemas:    config.String("schema.name.adjustment.mode") == "avro",
		avroFields:     config.String("field.name.adjustment.mode") == "avro",
	}
	var problems []error
	if !validSlot.MatchString(c.slot) {
		problems = append(problems, plugin.Invalid("slot.name", "must have at most 63 lower-case letters, digits and underscores"))
	}
	if !validPrefix.MatchString(c.prefix) {
		problems = append(problems, plugin.Invalid("topic.prefix", "must have only letters, digits, dots, hyphens and underscores"))
	}
	if err := postgres.CheckName(c.publication); err != nil {
		problems = append(problems, plugin.Invalid("publication.name", "%v", err))
	}
	if digits, isHex := strings.CutPrefix(c.modes.Placeholder, "hex:"); isHex {
		text, err := hex.DecodeString(digits)
		c.modes.Placeholder = string(text)
		if err != nil || digits == "" {
			problems = append(problems, plugin.Invalid("unavailable.value.placeholder", "must have pairs of hexadecimal digits after hex:"))
		}
	}
	problems = append(problems, c.schemas.parse(config, "schema"),
		c.tables.parse(config, "table"), c.columns.parse(config, "column"), c.parseKeys(config),
		c.parseIdentities(config), c.parseSignalTable(config))
	if open == nil {
		c.open = opener(config, host)
	}
	return c, errors.Join(problems...)
}

func choiceOf(config *plugin.Config) uint64 {
	text := fmt.Append(nil, config.Bool("publish.via.partition.root"))
	for _, name := range []string{
		"schema.include.list", "schema.exclude.list", "table.include.list", "table.exclude.list",
		"publication.name", "publication.autocreate.mode",
	} {
		text = strconv.AppendQuote(text, config.String(name))
	}
	return xxhash.Sum64(text)
}

// Claim implements plugin.Exclusive. A server's slots have one namespace for all its databases.
func (c *connector) Claim() (setting, what string) {
	return "slot.name", fmt.Sprintf("the slot %q at %s", c.slot, c.address)
}

// Held implements plugin.Holder.
func (c *connector) Held() string {
	return fmt.Sprintf("the slot %q at %s is not dropped, and PostgreSQL keeps WAL for it: "+
		"run SELECT pg_drop_replication_slot('%[1]s') unless another connector will continue from it", c.slot, c.address)
}

// topicOf returns a table's topic. Two tables can have the same.
func (c *connector) topicOf(t Table) string { return replaceInvalid(c.prefix+"."+t.String(), ".-") }

// matches reports whether the filters choose a table. They cannot leave out the signal table.
func (c *connector) matches(t Table) bool {
	return c.schemas.allows(t.Schema) && c.tables.allows(t.String()) && t.Name != postgres.OffsetsTable || c.isSignalTable(t)
}

// describePublication returns the publication. One that does not exist is for all tables if the mode asks for
// that, the user has the right, and no table's updates would fail.
func (c *connector) describePublication(ctx context.Context, catalog Catalog) (Publication, error) {
	p, err := catalog.Publication(ctx, c.viaRoot)
	if !p.Exists && c.publicationMode == "all_tables" && p.Superuser && p.WithoutIdentity == "" && p.HiddenIdentity == "" {
		p.AllTables = true
		for i := range p.Tables {
			p.Tables[i].Published = !p.Tables[i].Unlogged
		}
	}
	return p, err
}

// manages reports whether the connector adds tables to the publication.
func (c *connector) manages(p *Publication) bool {
	return !p.AllTables && (c.publicationMode == "filtered" || c.publicationMode == "all_tables" && (p.Ours || !p.Exists))
}

func (c *connector) skips(op string) bool { return slices.Contains(c.skipped, op) }
