package pgcdc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

// This file decides whether a table can have a feed, and with which columns.

// unfeedable says why a table can have no feed.
type unfeedable string

func (u unfeedable) Error() string { return string(u) }

// fedTable is a table with a feed, as the catalog has shown it.
type fedTable struct {
	Table
	// columns are those that the stream has. written and key index those that are in the feed, and in its key.
	columns      []Column
	written, key []int
	// shape changes when rows may have changed without events, or when the feed would have other columns.
	shape uint64
}

// DescribeTable implements plugin.Capturer.
func (c *connector) DescribeTable(ctx context.Context, name string) (*feed.Table, error) {
	db, err := c.open(ctx, inspectorName)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	if _, err := db.Server(ctx); err != nil { // the other queries depend on its version
		return nil, err
	}
	p, err := c.describePublication(ctx, db)
	if err != nil {
		return nil, err
	}
	t, err := c.findFedTable(ctx, db, &p, name)
	if err != nil {
		return nil, err
	}
	described, err := t.describe(ctx, db)
	if err == nil {
		described.Omissions = c.feedOmissions(&p, t.Table)
	}
	return described, err
}

// findFedTable returns the table with a name. The error may be an unfeedable.
func (c *connector) findFedTable(ctx context.Context, catalog Catalog, p *Publication, name string) (*fedTable, error) {
	i := slices.IndexFunc(p.Tables, func(t Table) bool { return t.String() == name })
	switch {
	case i < 0 && p.ViaRoot:
		return nil, unfeedable("the database has no such table: write SCHEMA.TABLE as PostgreSQL stores it, and for a partition name its root")
	case i < 0:
		return nil, unfeedable("the database has no such table: write SCHEMA.TABLE as PostgreSQL stores it; a partitioned table needs publish.via.partition.root")
	}
	t := p.Tables[i]
	if problem := c.feedProblem(p, t); problem != "" {
		return nil, unfeedable(problem)
	}
	return c.openFedTable(ctx, catalog, t)
}

// feedProblem says why the stream or a snapshot would lack some of a table's rows, or returns "".
func (c *connector) feedProblem(p *Publication, t Table) string {
	if !c.matches(t) {
		return "the connector's filters leave the table out: change table.include.list, or its other lists of tables and schemas"
	}
	if len(p.Omits) > 0 {
		return fmt.Sprintf("the publication %q leaves out some operations: set its parameter publish to 'insert, update, delete, truncate'", c.publication)
	}
	if problem := cmp.Or(c.publicationProblem(p), c.tableProblem(p, c.topicOwners(p), t)); problem != nil {
		return problem.Message
	}
	if !t.Readable {
		return "the user may not read all its rows: grant SELECT on it, USAGE on its schema, and BYPASSRLS if it has row security"
	}
	return joinProblems(partitionWarnings(p, t))
}

// openFedTable reads a table's columns and key. The error may be an unfeedable.
func (c *connector) openFedTable(ctx context.Context, catalog Catalog, name Table) (*fedTable, error) {
	d, err := catalog.Describe(ctx, name.OID)
	if err != nil {
		return nil, err
	}
	t := &fedTable{Table: name, columns: d.Columns, key: d.uniqueKey()}
	switch {
	case len(d.Columns) == 0 && d.Files == 0:
		return nil, plugin.Temporary(errors.New("a table was dropped while it was described"))
	case t.key == nil:
		return nil, unfeedable("the table has no key: give it a primary key that is not deferrable, or a REPLICA IDENTITY USING INDEX")
	case name.Partitioned:
		d.Files = 0 // a new partition changes it, and tracking.go compares each partition's file
	}
	shape := fmt.Append(nil, name.OID, d.Files, t.key)
	for i, column := range d.Columns {
		isWritten := c.columns.allows(name.String()+"."+column.Name) || slices.Contains(t.key, i)
		shape = fmt.Appendf(shape, " %d %q %d %d %t", column.Number, column.Name, column.Type, column.Modifier, isWritten)
		if isWritten {
			t.written = append(t.written, i)
		}
	}
	t.shape = xxhash.Sum64(shape)
	return t, nil
}

// uniqueKey returns the columns of a key that is unique at every moment, and that deletes carry, or nil.
func (d *Description) uniqueKey() []int {
	candidates := [][]string{d.PrimaryKey, d.IdentityKey}
	if slices.ContainsFunc(d.Indexes, func(index UniqueIndex) bool { return index.Primary && index.Deferrable }) {
		candidates = candidates[1:]
	}
	for _, names := range candidates {
		if key := d.indexes(names); key != nil && d.sendsOld(key) {
			return key
		}
	}
	return nil
}

// isSentAs reports whether the stream's changes have the table's columns, and still carry its old key.
func (t *fedTable) isSentAs(sent []pgoutput.Column) bool {
	return slices.EqualFunc(t.columns, sent, func(a Column, b pgoutput.Column) bool {
		return a.Name == b.Name && a.Type == b.Type && a.Modifier == b.Modifier
	}) && !slices.ContainsFunc(t.key, func(i int) bool { return t.columns[i].InIdentity && !sent[i].InIdentity })
}

// describe returns the table as its feed describes it.
func (t *fedTable) describe(ctx context.Context, catalog Catalog) (*feed.Table, error) {
	described := &feed.Table{}
	for _, i := range t.written {
		c := &t.columns[i]
		columnType, err := catalog.Type(ctx, c.Type, c.Modifier)
		if err != nil {
			return nil, err
		}
		described.Columns = append(described.Columns, feedColumn(c.Name, columnType))
	}
	for _, i := range t.key {
		described.Key = append(described.Key, slices.Index(t.written, i))
	}
	return described, nil
}

var feedClasses = map[string]feed.Class{
	"bool":        feed.Boolean,
	"int2":        feed.Int,
	"int4":        feed.Int,
	"int8":        feed.BigInt,
	"oid":         feed.BigInt,
	"float4":      feed.Float,
	"float8":      feed.Float,
	"numeric":     feed.Numeric,
	"bytea":       feed.Bytes,
	"date":        feed.Date,
	"time":        feed.Time,
	"timestamp":   feed.Timestamp,
	"timestamptz": feed.Timestamp,
}

func feedColumn(name string, t *pgvalue.Type) feed.Column {
	if t.Element != nil {
		c := feedColumn(name, t.Element)
		if c.Array || t.Element.Name == "box" { // their items are not separated by plain commas
			return feed.Column{Name: name, Type: c.Type + "[]", Class: feed.Text}
		}
		c.Type, c.Array = c.Type+"[]", true
		return c
	}
	c := feed.Column{Name: name, Type: cmp.Or(t.Name, "a user's type"), Class: cmp.Or(feedClasses[t.Name], feed.Text)}
	switch precision, scale, isFixed := pgvalue.NumericLimits(t.Modifier); {
	case c.Class == feed.Numeric && isFixed: // the scale may be negative, or above the precision
		c.Precision, c.Scale = max(precision-min(scale, 0), scale), max(scale, 0)
	case c.Class == feed.Time || c.Class == feed.Timestamp:
		const microseconds = 6
		c.Scale = int(t.Modifier)
		if c.Scale < 0 {
			c.Scale = microseconds
		}
	}
	return c
}
