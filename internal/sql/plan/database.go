package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Database is what PostgreSQL knows about a table's columns beyond their types here.
type Database struct {
	// Collation is "" if nothing is known.
	Collation expr.Collation `json:"collation,omitempty"`
	// Origins has those that are not empty, by the name of their column.
	Origins map[string]expr.Origin `json:"origins,omitempty"`
	// LacksRows and LacksColumns say that the source had a feed.Omission of that kind when it was captured.
	LacksRows    bool `json:"lacksRows,omitempty"`
	LacksColumns bool `json:"lacksColumns,omitempty"`
	// UnsignedZeros says that a DOUBLE of a computed table can be 0 where PostgreSQL has -0.
	UnsignedZeros bool `json:"unsignedZeros,omitempty"`
}

func (d *Database) add(column string, o expr.Origin) {
	if o == "" {
		return
	}
	if d.Origins == nil {
		d.Origins = map[string]expr.Origin{}
	}
	d.Origins[column] = o
}

// describeCaptured sets a captured table's semantics, and its Database unless source is nil. old may be nil.
func (p *planner) describeCaptured(r, old *Relation, source *feed.Table) error {
	if p.props.semantics == PostgresSemantics || p.props.semantics == "" && old.postgres() {
		r.Semantics, p.pg = PostgresSemantics, &expr.Postgres{Applies: true}
	}
	if err := p.checkPostgres(); err != nil || source == nil {
		if r.postgres() {
			return err
		}
		return nil
	}
	var truncated []string
	for _, c := range r.Columns {
		from := &source.Columns[sourceColumn(source, c.Name)]
		o := originOf(from, c)
		r.Database.add(c.Name, o)
		if o == expr.Micros {
			truncated = append(truncated, syntax.FormatName(c.Name))
		}
	}
	r.Database.Collation = collationOf(source.Collations)
	for _, o := range source.Omissions {
		r.Database.LacksRows = r.Database.LacksRows || o.Column == ""
		r.Database.LacksColumns = r.Database.LacksColumns || o.Column != ""
	}
	if r.postgres() && truncated != nil {
		p.warn(fmt.Sprintf("The times in %s lose their digits below a millisecond.", strings.Join(truncated, ", ")))
	}
	return nil
}

var textOrigins = map[string]expr.Origin{
	"text": "", "varchar": "", "uuid": expr.UUID, "json": expr.JSON, "jsonb": expr.JSON,
}

// originOf compares a source's column with the one that holds its values.
func originOf(from *feed.Column, c Column) expr.Origin {
	t, name, own := c.Type, strings.TrimSuffix(from.Type, "[]"), defaultTypes[from.Class]
	if t.Kind == types.Array {
		t = t.Elem
	} else if from.Array || name != from.Type {
		return expr.Opaque
	}
	isExact := t.Numeric() && t.Kind != types.Double && from.Class != feed.Float
	switch o, isText := textOrigins[name]; {
	case from.Nondeterministic:
		return expr.Opaque
	case isText:
		return o
	case from.Enum:
		return expr.Enum
	case name == "bpchar" && from.Length > 0:
		return expr.Padded + expr.Origin(strconv.Itoa(from.Length))
	case from.Class == feed.Numeric && t.Kind == types.Decimal && (from.Precision == 0 || from.Scale != t.Scale):
		return expr.Unscaled
	case from.Class == feed.Numeric && t.Kind == types.Decimal:
		return ""
	case isExact && !t.Equal(own):
		return expr.Retyped
	case !t.Equal(own):
		return expr.Opaque
	case name == "float4":
		return expr.Real
	case from.Scale > millisecondDigits && c.Part != PartKey: // a key with such digits fails the table's query
		return expr.Micros
	}
	return ""
}

// collationOf sums up the collations of a table's columns and of its database, as feed.Table.Collations names them.
func collationOf(names []string) (all expr.Collation) {
	for _, name := range names {
		c := expr.Locale
		switch language, _, _ := strings.Cut(name, "_"); {
		case name == "C" || name == "POSIX":
			c = expr.ASCII
		case strings.HasPrefix(name, "C."):
			c = expr.Unicode
		case slices.Contains([]string{"", "tr", "az"}, language): // the last two have a dotless i
			c = expr.OtherCollation
		}
		if c != cmp.Or(all, c) {
			return expr.OtherCollation
		}
		all = c
	}
	return all
}

// describeComputed sets the semantics and the Database of a relation that a query fills with the given columns.
func (p *planner) describeComputed(r *Relation, columns []output) {
	if p.pg == nil {
		return
	}
	r.Semantics, r.Database = when(p.pg.Applies, PostgresSemantics), Database{Collation: p.pg.Collation}
	for _, o := range columns {
		r.Database.add(o.name, p.columns[o.id].origin)
	}
}
