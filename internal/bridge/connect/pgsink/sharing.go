package pgsink

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// This file finds the tables that other sinks fill. A cascade must not change those either: their rows have their
// own events, which the other sink may not have written yet.

// offsetTablesQuery lists the schemas with a table of offsets that the user may read.
const offsetTablesQuery = `
SELECT n.nspname FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE c.relname = '` + postgres.OffsetsTable + `' AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT') ORDER BY 1`

// hiddenOffsetsQuery returns the schema of a table of offsets that the user may not read, and that a role keeps which may
// also write the table $1. Superusers may do all that, so one counts only as the owner of the offsets.
const hiddenOffsetsQuery = `
SELECT n.nspname FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE c.relname = '` + postgres.OffsetsTable + `' AND NOT (has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT')) AND EXISTS (
  SELECT FROM pg_catalog.pg_roles r WHERE (r.oid = c.relowner OR r.rolcanlogin AND NOT r.rolsuper)
    AND has_table_privilege(r.oid, c.oid, 'UPDATE') AND has_table_privilege(r.oid, $1::oid, 'INSERT, UPDATE'))
ORDER BY 1 LIMIT 1`

// fillsCondition says whether a row of offsets names a table. A row that an earlier release has written lacks
// the column tables, so its topic's name has to do.
const fillsCondition = `EXISTS (SELECT FROM %s AS o WHERE o.connector <> %s AND coalesce(
  nullif(to_jsonb(o) -> 'tables', 'null') ? %d::oid::regclass::text,
  o.next_offset > 0 AND lower(%s) IN (lower(o.topic), translate(lower(o.topic), '.', '_'), substring(lower(o.topic) FROM '[^.]*$'))))`

// describeSharing completes a table's cascades.
func (p *pool) describeSharing(ctx context.Context, conn *postgres.Conn, t *Table) error {
	if len(t.Cascades) == 0 {
		return nil
	}
	schemas, err := conn.Query(ctx, offsetTablesQuery)
	if err != nil {
		return err
	}
	for i := range t.Cascades {
		c, conditions := &t.Cascades[i], []string{"false"}
		for _, r := range schemas {
			conditions = append(conditions, fmt.Sprintf(fillsCondition, Name{r[0], postgres.OffsetsTable}.sql(),
				postgres.Literal(p.owner), c.OID, postgres.Literal(c.From.Table)))
		}
		c.SharedIf = "(" + strings.Join(conditions, " OR ") + ")"
		rows, err := conn.Query(ctx, "SELECT "+c.SharedIf)
		if err != nil {
			return err
		}
		c.Shared = rows[0].Bool(0)
		if rows, err = conn.Query(ctx, hiddenOffsetsQuery, c.OID); err != nil {
			return err
		} else if len(rows) > 0 {
			c.HiddenOffsets = Name{rows[0][0], postgres.OffsetsTable}
		}
	}
	return nil
}

// checkCascades warns if a change is a delete whose cascade cannot be guarded, because the user may not read a table.
func (o *orderedWriter) checkCascades(c *change) {
	if c.action != Delete || c.layout == nil || o.warnedOfCascade {
		return
	}
	for _, g := range c.layout.cascades {
		hidden := g.HiddenOffsets
		switch {
		case !c.layout.needsGuard(g, c.captured), g.isFilled() && g.isReadable():
			continue
		case g.isFilled():
			hidden = g.From
		case hidden == Name{}:
			continue
		}
		o.warnedOfCascade = true
		o.ordering.Warn(fmt.Errorf("a delete from %s may have cascaded to rows of %s that their source still has, because the sink's user may not read %s: "+
			"grant SELECT on it and USAGE on its schema, compare the rows with the source's, and restart this connector", c.layout.table.Name.sql(), g.From.sql(), hidden.sql()))
		return
	}
}

// locksOf returns commands that lock the rows whose deletes could cascade to another sink's table. A guard would not
// see a child that the other sink commits while the delete waits for its parent.
func locksOf(statements []*Statement) (locks []command) {
	for _, s := range statements {
		if slices.ContainsFunc(s.Guards, func(g Cascade) bool { return g.Shared }) {
			locks = append(locks, command{{Action: lock, Table: s.Table, Columns: s.Columns, Key: s.Key, Rows: s.Rows}})
		}
	}
	return locks
}

// tablesOf returns the OIDs of the tables that statements change, as the text of an array.
func tablesOf(statements []*Statement) string {
	var oids []string
	for _, s := range statements {
		oids = append(oids, fmt.Sprint(s.Table.OID))
	}
	return "{" + strings.Join(slices.Compact(oids), ",") + "}"
}
