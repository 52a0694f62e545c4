package postgres

import (
	"context"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
)

// typeQuery describes one type. Its name counts only if PostgreSQL or an extension has defined it.
const typeQuery = `
SELECT CASE WHEN t.typnamespace = 'pg_catalog'::pg_catalog.regnamespace OR EXISTS (
         SELECT FROM pg_catalog.pg_depend d
         WHERE d.classid = 'pg_catalog.pg_type'::pg_catalog.regclass AND d.objid = t.oid AND d.deptype = 'e') THEN t.typname END,
       pg_catalog.format_type(t.oid, -1), t.typtype, t.typbasetype, t.typtypmod, CASE WHEN t.typlen = -1 AND t.typcategory = 'A' THEN t.typelem END,
       e.enumlabel, e.oid IS NOT NULL
FROM pg_catalog.pg_type t LEFT JOIN pg_catalog.pg_enum e ON e.enumtypid = t.oid
WHERE t.oid = $1 ORDER BY e.enumsortorder`

// Type describes a column's type, and returns its name in SQL, without a length or precision. For a
// domain both are those of its base type. A type that has been dropped is taken for text.
func (c *Conn) Type(ctx context.Context, oid uint32, modifier int32) (t *pgvalue.Type, sql string, err error) {
	rows, err := c.Query(ctx, typeQuery, oid)
	if err != nil || len(rows) == 0 {
		return &pgvalue.Type{Name: "text"}, "text", err
	}
	r := rows[0]
	switch kind := r[2]; {
	case kind == "d":
		return c.Type(ctx, uint32(r.Int(3)), int32(r.Int(4)))
	case kind == "e":
		t = &pgvalue.Type{IsEnum: true}
		for _, label := range rows {
			if label.Bool(7) {
				t.Labels = append(t.Labels, label[6])
			}
		}
		return t, r[1], nil
	case r.Int(5) != 0:
		element, sql, err := c.Type(ctx, uint32(r.Int(5)), modifier)
		return &pgvalue.Type{Element: element}, sql + "[]", err
	}
	return &pgvalue.Type{Name: r[0], Modifier: modifier}, r[1], nil
}
