package pgcdc

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

const (
	// oldestVersion is PostgreSQL 14, as in server_version_num.
	oldestVersion = 140000
	// maxTableProblems bounds the tables that a report names.
	maxTableProblems = 10
	// maxDescribedTables bounds the tables whose columns a validation looks at.
	maxDescribedTables = 100
	// retainedWarningBytes is how much log a slot may hold before the health check warns.
	retainedWarningBytes = 1 << 30

	inspectorName = "polylog inspection"
	noTables      = "no table is captured; a partitioned table is matched by the names of its partitions, unless publish.via.partition.root is set"
)

// Validate implements plugin.Connector.
func (c *connector) Validate(ctx context.Context) []plugin.Problem {
	db, err := c.open(ctx, inspectorName)
	if err != nil {
		return []plugin.Problem{plugin.Invalid(loginSetting(err), "%v", err)}
	}
	defer db.Close()
	problems, err := c.validate(ctx, db)
	if err != nil {
		problems = append(problems, plugin.Invalid("database.hostname", "%v", err))
	}
	return problems
}

// loginSetting returns the setting that most likely causes a failure to connect.
func loginSetting(err error) string {
	switch postgres.Code(err) {
	case "28P01":
		return "database.password"
	case "28000":
		return "database.user"
	case "3D000":
		return "database.dbname"
	}
	return "database.hostname"
}

func (c *connector) validate(ctx context.Context, db Database) ([]plugin.Problem, error) {
	server, err := db.Server(ctx)
	if err != nil {
		return nil, err
	}
	problems := serverProblems(server)
	if server.Version < oldestVersion {
		return problems, nil
	}
	slot, err := db.Slot(ctx)
	switch {
	case err != nil:
		return problems, err
	case slot == nil && server.FreeSlots <= 0:
		problems = append(problems, plugin.Invalid("slot.name", "the server has no free replication slot: drop one, or raise max_replication_slots"))
	case slot == nil:
	case c.slotProblem(slot) != "":
		problems = append(problems, plugin.Invalid("slot.name", "%s", c.slotProblem(slot)))
	case slot.Reader != 0: // which may be this connector, or the Debezium that it is to replace
		problems = append(problems, warning("slot.name", "%s", c.slotInUse(slot)))
	}
	p, err := db.Publication(ctx, c.viaRoot)
	if err != nil {
		return problems, err
	}
	if problem := c.publicationProblem(&p); problem != nil {
		return append(problems, *problem), nil //nolint:nilerr // a problem is a result of the validation
	}
	if !p.Exists && !server.MayCreate {
		problems = append(problems, plugin.Invalid("publication.name",
			"the user may not create the publication: create it yourself, or run GRANT CREATE ON DATABASE %s TO the user", postgres.Quote(c.database)))
	}
	return append(problems, c.validateTables(ctx, db, &p)...), nil
}

func (c *connector) validateTables(ctx context.Context, db Database, p *Publication) []plugin.Problem {
	var errs, warnings []plugin.Problem
	captured := 0
	for _, t := range p.Tables {
		if !c.matches(t) {
			continue
		}
		switch problem := c.tableProblem(p, t); {
		case problem == nil:
			if captured++; captured > maxDescribedTables {
				continue
			}
			more, err := c.columnProblems(ctx, db, t)
			if err != nil {
				return append(errs, plugin.Invalid("table.include.list", "%v", err))
			}
			warnings = append(warnings, more...)
		case !problem.Warning:
			errs = append(errs, *problem)
		case c.tables.include != nil:
			warnings = append(warnings, *problem)
		}
	}
	if captured == 0 && errs == nil {
		warnings = append(warnings, warning("table.include.list", noTables))
	}
	problems := append(errs, warnings...)
	return problems[:min(len(problems), maxTableProblems)]
}

func warning(setting, format string, args ...any) plugin.Problem {
	p := plugin.Invalid(setting, format, args...)
	p.Warning = true
	return p
}

func serverProblems(s Server) (problems []plugin.Problem) {
	add := func(failed bool, setting, format string, args ...any) {
		if failed {
			problems = append(problems, plugin.Invalid(setting, format, args...))
		}
	}
	add(s.Version < oldestVersion, "database.hostname", "the server is PostgreSQL %d: version 14 or later is needed", s.Version/10000)
	add(!s.Logical, "database.hostname", "the server's wal_level is not logical: run ALTER SYSTEM SET wal_level = logical, and restart it")
	add(s.Standby, "database.hostname", "the server is a standby: connect to the primary")
	add(s.ReplicationError != nil, "database.user", "no replication connection can be opened: %v; the user needs ALTER ROLE ... REPLICATION, "+
		"and the server room below max_wal_senders", s.ReplicationError)
	return problems
}

func (c *connector) publicationProblem(p *Publication) *plugin.Problem {
	if !p.Exists && c.publicationMode == "disabled" {
		return new(plugin.Invalid("publication.name", "the publication %q does not exist: create it, or change publication.autocreate.mode", c.publication))
	}
	return nil
}

// tableProblem returns why a table that matches the filters is not captured, or nil.
func (c *connector) tableProblem(p *Publication, t Table) *plugin.Problem {
	const setting = "table.include.list"
	name := postgres.Quote(t.Schema, t.Name)
	switch {
	case !t.Published && !c.manages(p):
		return new(warning(setting, "%s is not captured until you run ALTER PUBLICATION %s ADD TABLE %[1]s", name, postgres.Quote(c.publication)))
	case !t.Published && !t.HasIdentity:
		return new(plugin.Invalid(setting, "%s has no replica identity, so publishing it would make every UPDATE and DELETE on it fail: "+
			"add a primary key, run ALTER TABLE %[1]s REPLICA IDENTITY FULL, or leave it out", name))
	case !t.Published && (!t.Owned || p.Exists && !p.Owned):
		return new(plugin.Invalid(setting, "only the owner of both %s and the publication %s can publish the table: "+
			"let the owner add it, or leave it out", name, postgres.Quote(c.publication)))
	case !t.Readable && c.snapshots:
		return new(plugin.Invalid(setting, "the user may not read all rows of %s: grant SELECT on it, USAGE on its schema, "+
			"and BYPASSRLS if it has row security", name))
	}
	return nil
}

// columnProblems returns warnings about a captured table.
func (c *connector) columnProblems(ctx context.Context, catalog Catalog, name Table) (problems []plugin.Problem, err error) {
	d, err := catalog.Describe(ctx, name.OID)
	if err != nil {
		return nil, err
	}
	t, err := c.newTable(ctx, catalog, name, &d)
	if err != nil {
		return nil, err
	}
	var unknown []string
	for i, column := range t.columns {
		if !slices.Contains(t.fields, i) && c.columns.allows(name.String()+"."+column.name) {
			unknown = append(unknown, postgres.Quote(column.name))
		}
	}
	if unknown != nil {
		problems = append(problems, warning("include.unknown.datatypes", "these columns of %q have types without a mapping, and are left out: %s", name, strings.Join(unknown, ", ")))
	}
	if !d.sendsOld(t.key) {
		problems = append(problems, warning("message.key.columns", "deletes of %q will lack their key, unless the table gets REPLICA IDENTITY FULL", name))
	}
	return problems, nil
}

// slotProblem returns why no connector can read the slot, or "".
func (c *connector) slotProblem(slot *Slot) string {
	switch {
	case !slot.Usable:
		return fmt.Sprintf("the slot %q belongs to another database or output plug-in: choose another slot.name", c.slot)
	case slot.Lost:
		return fmt.Sprintf("the server has invalidated the slot %q, so changes are lost: drop the slot, %s", c.slot, startOver)
	}
	return ""
}

func (c *connector) slotInUse(slot *Slot) string {
	return fmt.Sprintf("the slot %q is in use by process %d (%q): unless that is this connector, stop it or choose another slot.name", c.slot, slot.Reader, slot.Application)
}

// Inspect implements plugin.Inspector.
func (c *connector) Inspect(ctx context.Context) ([]plugin.Fact, error) {
	db, err := c.open(ctx, inspectorName)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	slot, err := db.Slot(ctx)
	if err != nil || slot == nil {
		return nil, err
	}
	retained := plugin.Fact{Name: "retained_wal_bytes", Number: slot.RetainedBytes, Warning: c.slotProblem(slot)}
	if retained.Warning == "" && slot.RetainedBytes >= retainedWarningBytes {
		retained.Warning = fmt.Sprintf("the slot %q makes PostgreSQL keep %d MiB of WAL: let the connector catch up, "+
			"or run SELECT pg_drop_replication_slot('%[1]s') if it is no longer needed", c.slot, slot.RetainedBytes>>20)
	}
	return []plugin.Fact{retained}, nil
}
