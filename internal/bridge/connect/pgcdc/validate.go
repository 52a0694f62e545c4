package pgcdc

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
	"github.com/polylog-mq/polylog/internal/lib/regex"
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
	case slot.Reader != 0 && !(owner{connector: c.id, job: math.MaxUint64}).succeeds(slot.Application):
		// It may be the Debezium that is to be replaced.
		problems = append(problems, warning("slot.name", "%s", c.slotInUse(slot)))
	}
	p, err := c.describePublication(ctx, db)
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
	for _, text := range c.publicationWarnings(&p) {
		problems = append(problems, warning("publication.name", "%s", text))
	}
	if c.signalTable != "" && !slices.ContainsFunc(p.Tables, c.isSignalTable) {
		problems = append(problems, warning(signalSetting, "the table does not exist: create it with the text columns id, type and data, and id as its primary key"))
	}
	if !p.Exists && c.publicationMode == "all_tables" {
		problems = append(problems, creationWarning(&p))
	}
	return append(problems, c.validateTables(ctx, db, &p)...), nil
}

func (c *connector) validateTables(ctx context.Context, db Database, p *Publication) []plugin.Problem {
	var errs, warnings []plugin.Problem
	var columns []string
	var captured []Table
	owners := c.topicOwners(p)
	for _, t := range p.Tables {
		if !c.matches(t) {
			continue
		}
		switch problem := c.tableProblem(p, owners, t); {
		case problem == nil:
			captured = append(captured, t)
			if len(captured) > maxDescribedTables {
				continue
			}
			d, err := db.Describe(ctx, t.OID)
			var more []plugin.Problem
			if err == nil {
				more, err = c.columnProblems(ctx, db, t, &d)
			}
			if err != nil {
				return append(errs, plugin.Invalid("table.include.list", "%v", err))
			}
			warnings = append(warnings, more...)
			for _, text := range partitionWarnings(p, t) {
				warnings = append(warnings, warning("table.include.list", "%s", text))
			}
			for _, column := range d.Columns {
				columns = append(columns, t.String()+"."+column.Name)
			}
			for _, column := range p.Generated[t.OID] {
				columns = append(columns, t.String()+"."+column.Name)
			}
		case !problem.Warning:
			errs = append(errs, *problem)
		case c.namesTables():
			warnings = append(warnings, *problem)
		}
	}
	warnings = append(warnings, c.omissionWarnings(p, captured, nil)...)
	if captured == nil && errs == nil {
		warnings = append(warnings, warning("table.include.list", noTables))
	} else if len(captured) <= maxDescribedTables {
		warnings = slices.Concat(c.columns.include.unmatched("column.include.list", columns),
			c.columns.exclude.unmatched("column.exclude.list", columns), warnings)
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
		"and the server room below max_wal_senders; %s", s.ReplicationError, connectDirectly)
	return problems
}

func (c *connector) publicationProblem(p *Publication) *plugin.Problem {
	if !p.Exists && c.publicationMode == "disabled" {
		return new(plugin.Invalid("publication.name",
			"the publication %q does not exist: create it, or change publication.autocreate.mode", c.publication))
	}
	return nil
}

// namesTables reports whether the user has listed tables or schemas, and so expects each to be captured.
func (c *connector) namesTables() bool { return c.tables.include != nil || c.schemas.include != nil }

// publicationWarnings says which operations the publication lacks, and which table it keeps from being updated.
func (c *connector) publicationWarnings(p *Publication) (warnings []string) {
	if omitted := slices.DeleteFunc(slices.Clone(p.Omits), c.skips); len(omitted) > 0 {
		warnings = append(warnings, fmt.Sprintf("the publication %q leaves out the operations %s (create, update, delete, truncate): "+
			"change its parameter publish, or add them to skipped.operations", c.publication, strings.Join(omitted, ",")))
	}
	if slices.Contains(p.Omits, "u") && slices.Contains(p.Omits, "d") {
		return warnings
	}
	if i := slices.IndexFunc(p.Tables, func(t Table) bool { return t.Published && t.HidesIdentity }); i >= 0 {
		warnings = append(warnings, c.hiddenIdentityProblem(postgres.Quote(p.Tables[i].Schema, p.Tables[i].Name)))
	}
	if p.AllTables && p.WithoutIdentity != "" {
		warnings = append(warnings, fmt.Sprintf("%s has no replica identity, so the publication %q for all tables makes every UPDATE and DELETE on it fail: "+
			"add a primary key, or run ALTER TABLE %[1]s REPLICA IDENTITY FULL", p.WithoutIdentity, c.publication))
	}
	return warnings
}

// creationWarning says what follows from the publication that the mode all_tables will create.
func creationWarning(p *Publication) plugin.Problem {
	const setting = "publication.autocreate.mode"
	if p.AllTables {
		return warning(setting, "the publication will be FOR ALL TABLES, so UPDATE and DELETE will fail on any table that is created in this database "+
			"without a primary key or another replica identity; the mode filtered avoids that")
	}
	reason := "only a superuser can publish all tables"
	if p.Superuser {
		reason = "publishing all tables would make every UPDATE and DELETE on " + cmp.Or(p.WithoutIdentity, p.HiddenIdentity) + " fail"
	}
	return warning(setting, "the publication will list its tables, because %s: a new table's changes are captured only from up to %v after its creation, "+
		"and earlier ones appear only as the rows of its snapshot", reason, idleEvery)
}

// partitionWarnings names the partitions of a table whose changes are not in the stream.
func partitionWarnings(p *Publication, t Table) (warnings []string) {
	for _, part := range p.Partitions[t.OID] {
		if part.Unlogged {
			warnings = append(warnings,
				fmt.Sprintf("the partition %s is unlogged or foreign, so its changes cannot be captured", part.PartitionName))
		}
	}
	return warnings
}

// topicOwners returns the table that may write to each topic: a published one first, and then the oldest.
func (c *connector) topicOwners(p *Publication) map[string]Table {
	owners := map[string]Table{}
	for _, t := range p.Tables {
		if !c.matches(t) || t.Unlogged || !t.Published && !c.manages(p) {
			continue
		}
		topic := c.topicKey(t)
		if old, taken := owners[topic]; !taken || t.Published && !old.Published || t.Published == old.Published && t.OID < old.OID {
			owners[topic] = t
		}
	}
	return owners
}

// topicKey is equal for two tables whose topics cannot both exist: as in Kafka, '.' and '_' collide.
func (c *connector) topicKey(t Table) string { return strings.ReplaceAll(c.topicOf(t), ".", "_") }

// allTablesWait returns the error for a problem of a published table. The stream has that table's changes, which
// must be neither written wrongly nor dropped.
func allTablesWait(problem *plugin.Problem) error {
	return plugin.Temporary(fmt.Errorf("the changes of all tables wait, because %s", problem.Message))
}

// eventProblem returns a problem if a table's events would overwrite those of other rows: its key is deferrable,
// or its topic belongs to another table.
func (c *connector) eventProblem(p *Publication, owners map[string]Table, t Table) *plugin.Problem {
	if problem := c.treeKeyProblem(p, t); problem != nil {
		return problem
	}
	first, taken := owners[c.topicKey(t)]
	if !taken || first.OID == t.OID {
		return nil
	}
	clash := fmt.Sprintf("would share the topic %q with", c.topicOf(t))
	if c.topicOf(t) != c.topicOf(first) {
		clash = fmt.Sprintf("would have the topic %q, which differs only in '.' and '_' from that of", c.topicOf(t))
	}
	return new(plugin.Invalid("table.include.list", "%s %s %s: rename one of them, or capture it by a second connector with another topic.prefix",
		postgres.Quote(t.Schema, t.Name), clash, postgres.Quote(first.Schema, first.Name)))
}

// tableProblem returns why a table that matches the filters is not captured, or nil.
func (c *connector) tableProblem(p *Publication, owners map[string]Table, t Table) *plugin.Problem {
	const setting = "table.include.list"
	name := postgres.Quote(t.Schema, t.Name)
	switch problem := c.eventProblem(p, owners, t); {
	case t.Unlogged:
		return new(warning(setting, "%s is unlogged, so it cannot be captured: run ALTER TABLE %[1]s SET LOGGED, or leave it out", name))
	case !t.Published && !c.manages(p):
		return new(warning(setting, "%s is not captured until you run ALTER PUBLICATION %s ADD TABLE %[1]s", name, postgres.Quote(c.publication)))
	case problem != nil:
		return problem
	case c.newIdentity(t) != "" && !t.Owned:
		return new(plugin.Invalid(identitySetting, "only the owner of %s can set its replica identity: let the owner do it, or leave the table out", name))
	case !t.Published && t.HidesIdentity && c.newIdentity(t) == "":
		return new(plugin.Invalid(setting, "%s, or leave it out", c.hiddenIdentityProblem(name)))
	case !t.Published && !t.HasIdentity && c.newIdentity(t) == "":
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
func (c *connector) columnProblems(
	ctx context.Context, catalog Catalog, name Table, d *Description,
) (problems []plugin.Problem, err error) {
	t, err := c.newTable(ctx, catalog, name, d)
	if err != nil {
		return nil, err
	}
	problems = c.lossyColumns(t)
	if !d.sendsOld(t.key) {
		problems = append(problems, warning(keySetting, "deletes of %q will lack their key, unless the table gets REPLICA IDENTITY FULL", name))
	}
	if c.hasCustomKey(name) && c.keyIndex(name, d.Indexes).ID == 0 {
		problems = append(problems, warning(keySetting, "no unique index of NOT NULL columns backs the key of %q: "+
			"if two rows ever have the same key, a compacted topic or a sink that upserts loses one of them or both", name))
	}
	for _, custom := range c.keys {
		absent := func(e *regex.Expr) bool {
			return !slices.ContainsFunc(d.Columns, func(column Column) bool { return e.Match(column.Name) })
		}
		if custom.tables.match(name.String()) && slices.ContainsFunc(custom.columns, absent) {
			problems = append(problems, warning(keySetting, "names a column that %q does not have", name))
		}
	}
	return problems, nil
}

// slotProblem returns why no connector can read the slot, or "".
func (c *connector) slotProblem(slot *Slot) string {
	switch {
	case !slot.Usable:
		return fmt.Sprintf("the slot %q belongs to another database or output plug-in: choose another slot.name", c.slot)
	case slot.Lost:
		return fmt.Sprintf("the server has invalidated the slot %q, so changes are lost: drop the slot, and %s", c.slot, afterSlotGap)
	}
	return ""
}

func (c *connector) slotInUse(slot *Slot) string {
	return fmt.Sprintf("the slot %q is in use by process %d (%q): stop it, or choose another slot.name", c.slot, slot.Reader, slot.Application)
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
	return append([]plugin.Fact{retained}, c.failoverFacts(slot)...), nil
}
