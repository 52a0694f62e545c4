package sql

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// Exported is a type, a stream, a table or a persistent query, as the statement that creates it.
type Exported struct {
	Statement string `json:"statement"`
	// Properties are those of the session that executes the statement.
	Properties map[string]string `json:"properties,omitempty"`
	// Owner is "" for what only administrators may change.
	Owner string `json:"owner,omitempty"`
	// OwnerDeleted says that Owner names a deleted user, and not the user who may have that name now.
	// The query does not run until an administrator names another owner.
	OwnerDeleted bool `json:"owner_deleted,omitempty"`
	Paused       bool `json:"paused,omitempty"`
	// Types has, as SQL, the named types of the query that were dropped or declared differently
	// since it was created.
	Types map[string]string `json:"types,omitempty"`
	// ValueColumns has, for each stream or table that has gained columns since the query was
	// created, the number of value columns that the query knows.
	ValueColumns map[string]int `json:"value_columns,omitempty"`
	// Written says that a query which is gone has written the stream's topic, so its partitions are not in time order.
	Written bool `json:"written,omitempty"`
	// Database is that of a declared or captured table. With it, an import needs no database.
	Database plan.Database `json:"database,omitzero"`
}

// Described is an exported statement with what it defines.
type Described struct {
	Exported
	// Name is that of the type, stream or table. For INSERT INTO, it is the target's.
	Name                      string
	IsType, IsTable, IsInsert bool
	// Stage is 0 for a type or a declaration. A query's is above those of the statements that it depends on.
	Stage int
	// Inputs has the topics that a query reads, except those of tables that have a query.
	Inputs []string
}

// Export returns a tenant's definitions at this node, each after those that it depends on. It
// checks no rights and does not block. It fails if this program cannot read one of them.
func (e *Engine) Export(tenant string) (all []Exported, _ error) {
	described, err := e.ExportDescribed(tenant)
	for i := range described {
		all = append(all, described[i].Exported)
	}
	return all, err
}

// ExportDescribed is Export with a description of each statement.
func (e *Engine) ExportDescribed(tenant string) (all []Described, _ error) {
	d, stages := e.definitions(tenant), map[string]int{}
	// missing has the streams and tables whose query has not been exported yet.
	missing := map[string]bool{}
	for _, q := range d.queries {
		if q.err != nil {
			return nil, q.err
		}
		if !q.spec.Insert {
			missing[q.spec.Plan.Sink.Relation] = true
		}
	}
	for _, r := range d.relations { // a declaration spells out its types, so it depends on nothing
		x := Exported{Owner: r.Owner, OwnerDeleted: r.OwnerDeleted}
		switch {
		case r.err != nil:
			return nil, r.err
		case r.named != nil:
			x.Statement = fmt.Sprintf("CREATE TYPE %s AS %s;", syntax.FormatName(r.Name), r.named)
			all = append(all, Described{Exported: x, Name: r.Name, IsType: true})
		case !missing[r.Name] && !r.builtIn():
			x.Statement, x.Written = declaration(r.declared), e.hadWriter(tenant, d, r.declared)
			x.Database = r.declared.Database
			all = append(all, Described{Exported: x, Name: r.Name, IsTable: r.declared.Table})
		}
	}
	for waiting := slices.Clone(d.queries); len(waiting) > 0; {
		i := max(0, slices.IndexFunc(waiting, func(q *storedQuery) bool { // queries have no cycles, so there is one
			return !(q.spec.Insert && missing[q.spec.Plan.Sink.Relation]) &&
				!slices.ContainsFunc(q.spec.Plan.Sources(), func(s *plan.Source) bool { return missing[s.Relation] })
		}))
		q := waiting[i]
		waiting = slices.Delete(waiting, i, i+1)
		delete(missing, q.spec.Plan.Sink.Relation)
		x := describeExport(q, stages)
		x.Exported = Exported{
			Statement: q.spec.Statement, Properties: q.spec.Plan.Pinned(q.spec.Properties, d.declared),
			Owner: q.Owner.Name, OwnerDeleted: q.Owner.Deleted,
			Paused: stateOf(q.Job) == Paused, Types: d.formerTypes(q), ValueColumns: d.knownColumns(q.spec.Plan),
		}
		if r := d.relation(x.Name); q.spec.Feed != nil && r != nil && r.declared != nil {
			x.Statement, x.Database = capturedDeclaration(r.declared), r.declared.Database
		}
		all = append(all, x)
	}
	return all, nil
}

// describeExport describes a query. stages has the Stage of each earlier query that creates a stream or table, and gets this one's.
func describeExport(q *storedQuery, stages map[string]int) Described {
	sink := q.spec.Plan.Sink
	x := Described{Name: sink.Relation, IsTable: sink.Table, IsInsert: q.spec.Insert, Stage: stages[sink.Relation] + 1}
	for _, s := range q.spec.Plan.Sources() {
		x.Stage = max(x.Stage, stages[s.Relation]+1)
		if !s.Table || stages[s.Relation] == 0 {
			x.Inputs = append(x.Inputs, s.Topic)
		}
	}
	if !x.IsInsert {
		stages[x.Name] = x.Stage
	}
	return x
}

// knownColumns returns Exported.ValueColumns for a query.
func (d *definitions) knownColumns(p *plan.Plan) map[string]int {
	known := map[string]int{}
	add := func(name string, then plan.Layout) {
		if r := d.relation(name); r != nil && r.declared != nil && len(then.ValueColumns) < len(r.declared.Layout().ValueColumns) {
			known[name] = len(then.ValueColumns)
		}
	}
	for _, source := range p.Sources() {
		add(source.Relation, source.Layout)
	}
	add(p.Sink.Relation, p.Sink.Layout)
	if len(known) == 0 {
		return nil
	}
	return known
}

// withValueColumns returns a stream or table as it was when it had the given number of value
// columns. Columns are only ever added at the end.
func withValueColumns(r *plan.Relation, count int) *plan.Relation {
	earlier := *r
	for extra := len(r.Layout().ValueColumns) - max(count, 1); extra > 0; extra-- {
		last := len(earlier.Columns) - 1
		if earlier.Columns[last].Part != plan.PartValue || r.Timestamp != nil && r.Timestamp.Column == last {
			break
		}
		earlier.Columns = earlier.Columns[:last:last]
	}
	return &earlier
}

// formerTypes returns Exported.Types for a query.
func (d *definitions) formerTypes(q *storedQuery) map[string]string {
	former := maps.Clone(q.spec.Types)
	maps.DeleteFunc(former, func(name, then string) bool {
		r := d.byKey[relation.Key{IsType: true, Name: name}]
		return r != nil && r.named != nil && r.named.String() == then
	})
	return former
}

// declaration returns a statement that declares a stream or table as it is now. The original one
// would not do: it may have been altered, have lost its query, or have taken its columns from a schema.
func declaration(r *plan.Relation) string {
	var columns []string
	for _, c := range r.Columns {
		if c.Part == plan.PartKey && r.KeyFormat.SchemaID != 0 || c.Part == plan.PartValue && r.ValueFormat.SchemaID != 0 {
			continue // the id stands for these columns
		}
		role := map[plan.Part]string{
			plan.PartKey:     " KEY",
			plan.PartHeaders: " HEADERS",
			plan.PartHeader:  " HEADER(" + syntax.QuoteString(c.Header) + ")",
		}[c.Part]
		if c.Part == plan.PartKey && r.Table {
			role = " PRIMARY KEY"
		}
		columns = append(columns, syntax.FormatName(c.Name)+" "+c.Type.String()+role)
	}
	text := "CREATE "
	if r.ReadOnly {
		text += "SOURCE "
	}
	text += strings.ToUpper(r.Kind()) + " " + syntax.FormatName(r.Name)
	if len(columns) > 0 {
		text += " (" + strings.Join(columns, ", ") + ")"
	}
	return text + " WITH (" + strings.Join(withClause(r), ", ") + ");"
}

// withClause returns the properties of a declaration.
func withClause(r *plan.Relation) (with []string) {
	add := func(name, value string) {
		if value != "" {
			with = append(with, name+"="+syntax.QuoteString(value))
		}
	}
	addFormat := func(prefix string, s *format.Spec) {
		add(prefix+"FORMAT", string(s.Name))
		add(prefix+"DELIMITER", strings.NewReplacer(" ", "SPACE", "\t", "TAB").Replace(s.Delimiter))
		add(prefix+"PROTOBUF_NULLABLE_REPRESENTATION", string(s.Nullable))
		add(prefix+"SCHEMA_FULL_NAME", s.FullName)
		if s.SchemaID != 0 {
			with = append(with, fmt.Sprint(prefix, "SCHEMA_ID=", s.SchemaID))
		}
	}
	add("KAFKA_TOPIC", r.Topic)
	addFormat("KEY_", &r.KeyFormat)
	addFormat("VALUE_", &r.ValueFormat)
	if usual, _ := (format.Spec{Name: r.ValueFormat.Name}).WithWrapping(1, nil); r.ValueFormat.Unwrapped && !usual.Unwrapped {
		with = append(with, "WRAP_SINGLE_VALUE=false")
	}
	if len(r.Layout().KeyColumns) == 1 && !r.KeyFormat.Unwrapped && r.KeyFormat.Name.CanUnwrap() && r.KeyFormat.SchemaID == 0 {
		with = append(with, "WRAP_SINGLE_KEY=true")
	}
	add("SEMANTICS", r.Semantics)
	add("WINDOW_TYPE", string(r.KeyFormat.Window))
	if r.KeyFormat.WindowSize > 0 {
		add("WINDOW_SIZE", syntax.FormatDuration(time.Duration(r.KeyFormat.WindowSize)*time.Millisecond))
	}
	if t := r.Timestamp; t != nil {
		add("TIMESTAMP", syntax.FormatName(r.Columns[t.Column].Name))
		add("TIMESTAMP_FORMAT", t.Format)
	}
	return with
}
