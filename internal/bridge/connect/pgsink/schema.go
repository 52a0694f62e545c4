package pgsink

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// This file has the pool's methods that read and change the definitions of tables.

// versionQuery returns Table.Version. It covers all that the other queries read of the table $1.
const versionQuery = `
SELECT md5(concat(t::oid,
  (SELECT string_agg(concat_ws(' ', attname, atttypid, atttypmod, attgenerated), ',' ORDER BY attnum) FROM pg_catalog.pg_attribute WHERE attrelid = t AND attnum > 0),
  (SELECT string_agg(oid::text, ',' ORDER BY oid) FROM pg_catalog.pg_trigger WHERE tgrelid = t AND tgconstraint <> 0),
  (SELECT string_agg(oid::text, ',' ORDER BY oid) FROM pg_catalog.pg_class WHERE relname = '` + postgres.OffsetsTable + `')))
FROM to_regclass($1) t`

const columnsQuery = `
SELECT attname, atttypid, atttypmod, attgenerated <> '' FROM pg_catalog.pg_attribute
WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped ORDER BY attnum`

const linksQuery = `
SELECT t::oid, EXISTS (SELECT FROM pg_catalog.pg_constraint WHERE contype = 'f' AND conrelid = t),
       EXISTS (SELECT FROM pg_catalog.pg_constraint WHERE confrelid = t)
FROM to_regclass($1) t`

// referencesQuery has a row for each foreign key that acts on a delete from the table $1.
const referencesQuery = `
SELECT has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'), n.nspname, c.relname,
       (SELECT string_agg(format('child.%I = parent.%I', a.attname, b.attname), ' AND ') FROM unnest(k.conkey, k.confkey) AS pair (child, parent)
        JOIN pg_catalog.pg_attribute a ON (a.attrelid, a.attnum) = (k.conrelid, pair.child)
        JOIN pg_catalog.pg_attribute b ON (b.attrelid, b.attnum) = (k.confrelid, pair.parent)), c.oid
FROM to_regclass($1) t JOIN pg_catalog.pg_constraint k ON k.confrelid = t AND k.confdeltype IN ('c', 'n', 'd')
JOIN pg_catalog.pg_class c ON c.oid = k.conrelid JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace ORDER BY k.oid`

// Describe implements Database. It reads the version first, so that a change in between makes the result look outdated.
func (p *pool) Describe(ctx context.Context, name Name) (t *Table, err error) {
	err = p.transact(ctx, func(conn *postgres.Conn) error {
		version, err := conn.Query(ctx, versionQuery, name.sql())
		if err != nil {
			return err
		}
		rows, err := conn.Query(ctx, columnsQuery, name.sql())
		if err != nil || len(rows) == 0 {
			return err
		}
		t = &Table{Name: name, Version: version[0][0], Columns: make([]Column, len(rows))}
		for i, r := range rows {
			c := &t.Columns[i]
			c.Name, c.Generated = r[0], r.Bool(3)
			if c.Type, c.Cast, err = conn.Type(ctx, uint32(r.Int(1)), int32(r.Int(2))); err != nil {
				return err
			} else if c.Cast == "money" {
				c.Cast = "numeric" // the text of money depends on the locale
			}
		}
		if err := describeLinks(ctx, conn, t); err != nil {
			return err
		}
		return p.describeSharing(ctx, conn, t)
	})
	return t, err
}

// describeLinks adds a table's foreign keys.
func describeLinks(ctx context.Context, conn *postgres.Conn, t *Table) error {
	rows, err := conn.Query(ctx, linksQuery, t.Name.sql())
	if err != nil {
		return err
	}
	t.OID, t.Referenced = uint32(rows[0].Int(0)), rows[0].Bool(2)
	t.Linked = rows[0].Bool(1) || t.Referenced
	rows, err = conn.Query(ctx, referencesQuery, t.Name.sql())
	for _, r := range rows {
		c := Cascade{From: Name{r[1], r[2]}, OID: uint32(r.Int(4))}
		if r.Bool(0) {
			c.Match = r[3]
		}
		t.Cascades = append(t.Cascades, c)
	}
	return err
}

// askVersions adds to a batch a query for the version of each table that its statements write, and returns those
// tables. The statements have locked the tables by then, so no change can follow before the commit.
func askVersions(batch *pgconn.Batch, statements []*Statement) (tables []*Table) {
	for _, s := range statements {
		if !slices.Contains(tables, s.Table) {
			tables = append(tables, s.Table)
			batch.ExecParams(versionQuery, [][]byte{[]byte(s.Table.Name.sql())}, nil, nil, nil)
		}
	}
	return tables
}

// checkResults judges the results of commands, which are followed by those of askVersions.
func checkResults(results []*pgconn.Result, commands []command, tables []*Table) error {
	for i, t := range tables {
		if rows := results[len(commands)+i].Rows; len(rows) != 1 || string(rows[0][0]) != t.Version {
			return ErrAltered
		}
	}
	for i, c := range commands {
		if rows := results[i].Rows; len(rows) > 0 {
			return c.refusal(rows[0])
		}
	}
	return nil
}

// Extend implements Database.
func (p *pool) Extend(ctx context.Context, name Name, columns []NewColumn, key []string) error {
	return p.transact(ctx, func(conn *postgres.Conn) error {
		found, err := exists(ctx, conn, name)
		if err != nil {
			return err
		}
		var parts []string
		for _, c := range columns {
			definition := postgres.Quote(c.Name) + " " + c.Type
			if c.Default != nil {
				definition += " DEFAULT " + postgres.Literal(string(c.Default))
			}
			switch {
			case found:
				parts = append(parts, "ADD COLUMN IF NOT EXISTS "+definition)
			case c.NotNull:
				parts = append(parts, definition+" NOT NULL")
			default:
				parts = append(parts, definition)
			}
		}
		if found {
			return conn.Run(ctx, "ALTER TABLE "+name.sql()+" "+strings.Join(parts, ", "))
		}
		if key != nil {
			parts = append(parts, "PRIMARY KEY ("+postgres.QuoteAll(key)+")")
		}
		return conn.Run(ctx, "CREATE TABLE "+name.sql()+" ("+strings.Join(parts, ", ")+")")
	})
}

// AllowNull implements Database.
func (p *pool) AllowNull(ctx context.Context, name Name, column string) error {
	return p.transact(ctx, func(conn *postgres.Conn) error {
		return conn.Run(ctx, "ALTER TABLE "+name.sql()+" ALTER COLUMN "+postgres.Quote(column)+" DROP NOT NULL")
	})
}
