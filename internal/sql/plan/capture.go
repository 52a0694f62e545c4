package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Capture names the table of a database that a captured table follows (ADR 93).
type Capture struct {
	Connector string `json:"connector"`
	// Table has the form SCHEMA.TABLE, without quotes.
	Table string `json:"table"`
}

// Clause returns the end of the statement that declares the table.
func (c *Capture) Clause() string {
	return "FROM CONNECTOR " + syntax.FormatName(c.Connector) + " TABLE " + syntax.QuoteString(c.Table)
}

// CaptureCatalog is a Catalog that has connectors.
type CaptureCatalog interface {
	// SourceTable returns the exact name of a connector, and the columns of one of its tables. declared says that the
	// statement lists the columns and marks the key. The table may then be nil, which leaves it to the query to check them.
	SourceTable(from *syntax.FromConnector, declared bool) (connector string, _ *feed.Table, _ error)
}

const captureProperties = "KAFKA_TOPIC PARTITIONS REPLICAS FORMAT KEY_FORMAT VALUE_FORMAT KEY_SCHEMA_FULL_NAME VALUE_SCHEMA_FULL_NAME "

// capture completes a captured table, which replaces old unless that is nil.
func (p *planner) capture(s *syntax.Create, old, r *Relation) error {
	catalog, ok := p.catalog.(CaptureCatalog)
	if !ok {
		return syntax.Errorf(s.From, "a captured table needs a server: declare the table over a topic instead")
	}
	if err := p.useLatest(s.From, "FROM CONNECTOR"); err != nil {
		return err
	}
	w, err := parseWith(s, s.With, captureProperties)
	if err != nil {
		return err
	}
	if err := p.addColumns(r, s.Columns); err != nil {
		return err
	}
	i := slices.IndexFunc(s.Columns, func(c syntax.ColumnDef) bool { return c.Role == syntax.HeaderColumn || c.Role == syntax.HeadersColumn })
	if i >= 0 {
		return syntax.Errorf(s.Columns[i].Name, "the rows of a captured table have no headers: remove the column")
	}
	connector, source, err := catalog.SourceTable(s.From, len(r.fields(PartKey)) > 0)
	if err != nil {
		return err
	}
	r.Derived, r.Captured = true, &Capture{Connector: connector, Table: s.From.Table}
	if source != nil {
		if err := p.takeColumns(r, source); err != nil {
			return syntax.Errorf(s.From, "%s cannot be captured: %v", s.From.Table, err)
		}
	}
	if err := p.chooseCaptureFormats(r, old, w); err != nil {
		return err
	}
	stage := &Stage{Capture: r.Captured, Columns: slices.Concat(r.fields(PartKey), r.fields(PartValue))}
	p.result.Subjects, p.result.Plan = subjectsOf(r), &Plan{
		Mode: Persistent, Stages: []*Stage{stage}, Sink: &Sink{Relation: r.Name, Topic: r.Topic, Table: true, Layout: r.Layout()},
		Settings: Settings{EveryChange: p.props.EveryChange, Idle: p.props.Idle},
	}
	if old != nil {
		if err := p.replaceCaptured(s, old, r); err != nil {
			return err
		}
	}
	return p.ensureTopic(r, w, Topic{})
}

// takeColumns gives a table the source's columns if it has none, and the source's key if it has none. It then
// checks them as the query will.
func (p *planner) takeColumns(r *Relation, source *feed.Table) error {
	for _, o := range source.Omissions {
		isOmitted := func(c Column) bool { return strings.EqualFold(c.Name, o.Column) && sourceColumn(source, c.Name) < 0 }
		if o.Column == "" || len(r.Columns) == 0 {
			p.warn("The table differs from its source: " + o.Text + ".")
		} else if slices.ContainsFunc(r.Columns, isOmitted) {
			return errors.New(o.Text + ", and remove it from the statement")
		}
	}
	if len(r.Columns) == 0 {
		for i := range source.Columns {
			c, err := p.defaultColumn(&source.Columns[i], slices.Contains(source.Key, i))
			if err != nil {
				return err
			}
			if problem := columnProblem(r, c, syntax.ValueColumn); problem != "" {
				return fmt.Errorf("its column %q has the name of another column or of a pseudo-column: list the other columns after the table's name", source.Columns[i].Name)
			}
			r.Columns = append(r.Columns, c)
		}
	}
	if len(r.fields(PartKey)) == 0 {
		var keys []Column
		for _, key := range source.Key {
			if i := slices.IndexFunc(r.Columns, func(c Column) bool { return sourceColumn(source, c.Name) == key }); i >= 0 {
				keys = append(keys, Column{Name: r.Columns[i].Name, Type: r.Columns[i].Type, Part: PartKey})
				r.Columns = slices.Delete(r.Columns, i, i+1)
			}
		}
		r.Columns = append(keys, r.Columns...)
	}
	_, err := BindColumns(r.Layout(), source)
	return err
}

var defaultTypes = map[feed.Class]*types.Type{
	feed.Boolean:   types.BooleanType,
	feed.Int:       types.IntType,
	feed.BigInt:    types.BigIntType,
	feed.Float:     types.DoubleType,
	feed.Bytes:     types.BytesType,
	feed.Date:      types.DateType,
	feed.Time:      types.TimeType,
	feed.Timestamp: types.TimestampType,
}

// defaultColumn returns the value column for a column of the source. A name that PostgreSQL takes without quotes needs
// none here either.
func (p *planner) defaultColumn(from *feed.Column, inKey bool) (Column, error) {
	const millisecondDigits = 3
	c := Column{Name: from.Name, Type: cmp.Or(defaultTypes[from.Class], types.StringType), Part: PartValue}
	if upper := strings.ToUpper(c.Name); strings.ToLower(upper) == c.Name {
		c.Name = upper
	}
	switch {
	case from.Class == feed.Numeric && (from.Precision == 0 || from.Precision > types.MaxPrecision):
		return c, fmt.Errorf("its column %q is a numeric without a scale: list the columns after the table's name, as in (%s DECIMAL(38, 10), ...)",
			from.Name, syntax.FormatName(c.Name))
	case from.Class == feed.Numeric:
		c.Type = types.DecimalOf(from.Precision, from.Scale)
	case inKey && from.Scale > millisecondDigits:
		c.Type = types.StringType
		p.warn(fmt.Sprintf("The key column %s is a STRING, because two keys could differ by less than a millisecond. "+
			"If none has such digits, you can list the columns, and give it another type.", syntax.FormatName(c.Name)))
	}
	if from.Array {
		c.Type = types.ArrayOf(c.Type)
	}
	return c, nil
}

// sourceColumn returns the position of the source's column with a name, or else of the only one with that name in another
// case, or -1.
func sourceColumn(source *feed.Table, name string) int {
	found, others := -1, 0
	for i := range source.Columns {
		if source.Columns[i].Name == name {
			return i
		} else if strings.EqualFold(source.Columns[i].Name, name) {
			found, others = i, others+1
		}
	}
	if others != 1 {
		return -1
	}
	return found
}

// BindColumns returns the position in a feed's rows of each key column and then of each value column of a captured table. It
// fails if one is missing or cannot hold any of its values, or if the keys differ.
func BindColumns(declared Layout, source *feed.Table) (positions []int, _ error) {
	fields := slices.Concat(declared.KeyColumns, declared.ValueColumns)
	for n, f := range fields {
		i := sourceColumn(source, f.Name)
		switch {
		case i < 0:
			return nil, fmt.Errorf("it has no column %s, or the connector or the publication leaves that out", syntax.FormatName(f.Name))
		case slices.ContainsFunc(fields[:n], func(o types.Field) bool { return strings.EqualFold(o.Name, f.Name) }):
			return nil, fmt.Errorf("two columns are named %s, apart from their case: list the columns after the table's name, with one of them", syntax.FormatName(f.Name))
		case !canHold(f.Type, &source.Columns[i]):
			return nil, fmt.Errorf("its column %q has the type %s, which %s cannot hold", source.Columns[i].Name, source.Columns[i].Type, f.Type)
		}
		positions = append(positions, i)
	}
	if !slices.Equal(slices.Sorted(slices.Values(positions[:len(declared.KeyColumns)])), slices.Sorted(slices.Values(source.Key))) {
		return nil, errors.New("its key is (" + joinTexts(source.Key, func(i int) string { return source.Columns[i].Name }) +
			"), so the table must have these columns, and no others in its key")
	}
	return positions, nil
}

// canHold reports whether a type can hold values of a source's column. Whether it holds a given one is up to the query.
func canHold(t *types.Type, from *feed.Column) bool {
	if from.Array && t.Kind == types.Array {
		t = t.Elem
	} else if from.Array && t.Kind != types.String {
		return false
	}
	switch from.Class {
	case feed.Int, feed.BigInt, feed.Float, feed.Numeric:
		return t.Kind == types.String || t.Numeric()
	case feed.Date, feed.Timestamp:
		return t.Kind == types.String || t.Kind == types.Date || t.Kind == types.Timestamp
	default:
		return t.Kind == types.String || t.Equal(defaultTypes[from.Class])
	}
}

// chooseCaptureFormats sets a table's topic and formats. What WITH leaves out is as in old, which may be nil.
func (p *planner) chooseCaptureFormats(r, old *Relation, w *with) error {
	r.Topic, r.KeyFormat, r.ValueFormat = cmp.Or(w.topic, p.props.topicPrefix+r.Name), w.key, w.value
	key, value := format.Spec{Name: format.JSON}, format.Spec{Name: format.JSON}
	if old != nil {
		r.Topic, key, value = cmp.Or(w.topic, old.Topic), old.KeyFormat, old.ValueFormat
	}
	r.KeyFormat.Name, r.KeyFormat.FullName = cmp.Or(w.key.Name, key.Name), cmp.Or(w.key.FullName, key.FullName)
	r.ValueFormat.Name, r.ValueFormat.FullName = cmp.Or(w.value.Name, value.Name), cmp.Or(w.value.FullName, value.FullName)
	exact := []format.Name{format.JSON, format.JSONSR, format.Avro}
	if !slices.Contains(exact, r.ValueFormat.Name) || !slices.Contains(exact, r.KeyFormat.Name) && r.KeyFormat.Name != format.Kafka {
		return syntax.Errorf(w, "a captured table needs a format that keeps every value, also NULL: use JSON, JSON_SR or AVRO, or KAFKA for the key")
	}
	p.props.wrapSingleValue = nil // a single value that is NULL must not become a tombstone
	return p.completeFormats(r, w)
}

// replaceCaptured checks CREATE OR REPLACE. The query keeps its rows, and compares them with a new snapshot.
func (p *planner) replaceCaptured(s *syntax.Create, old, r *Relation) error {
	changed := ""
	switch {
	case old.Captured == nil:
		changed = "where the rows come from"
	case old.Captured.Connector != r.Captured.Connector:
		changed = "the connector"
	case old.Topic != r.Topic:
		changed = "the topic"
	case !keepsKeyBytes(old, r):
		changed = "the key columns"
	case old.KeyFormat != r.KeyFormat || old.ValueFormat != r.ValueFormat:
		changed = "the formats"
	}
	if changed != "" {
		return syntax.Errorf(s.Name, "CREATE OR REPLACE cannot change %s: drop the %s %s and create it again",
			changed, old.Kind(), syntax.FormatName(old.Name))
	}
	for _, q := range p.catalog.Queries() {
		if q.fills(r.Name) {
			p.result.Replaces = q.ID
			p.result.Plan.Stages[0].Reconciles = q.Plan.Reconciles() // it may still be loading its topic
		}
	}
	return p.findDependents(s, r)
}
