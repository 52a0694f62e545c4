package pgcdc

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// ourComment marks the publications that a connector has created.
const ourComment = "Polylog adds the tables that its connectors capture"

const publicationQuery = `
SELECT obj_description(oid, 'pg_publication') = $2, pg_has_role(pubowner, 'USAGE'), puballtables, pubviaroot,
       concat_ws(' ', CASE WHEN NOT pubinsert THEN 'c' END, CASE WHEN NOT pubupdate THEN 'u' END, CASE WHEN NOT pubdelete THEN 'd' END, CASE WHEN NOT pubtruncate THEN 't' END),
       concat_ws(' ', oid, xmin)
FROM pg_publication WHERE pubname = $1`

// lacksIdentity is true if publishing the table leaf makes its updates and deletes fail.
const lacksIdentity = `leaf.relkind = 'r' AND leaf.relreplident <> 'f' AND NOT EXISTS (
  SELECT FROM pg_index i WHERE i.indrelid = leaf.oid AND i.indisvalid AND i.indimmediate
    AND (leaf.relreplident = 'd' AND i.indisprimary OR leaf.relreplident = 'i' AND i.indisreplident))`

// databaseQuery also looks at the tables of extensions, which a publication for all tables has.
const databaseQuery = `
SELECT pg_snapshot_xmin(pg_current_snapshot())::xid, current_setting('is_superuser') = 'on',
       (SELECT min(leaf.oid::regclass::text) FROM pg_class leaf WHERE leaf.oid >= 16384 AND leaf.relpersistence = 'p' AND ` + lacksIdentity + `)`

// endQuery finds the next transaction id without using one up: age counts from it. A snapshot's xmax would not do,
// because running transactions can have later ids.
const endQuery = `SELECT CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() END, age($1::xid)`

const schemasQuery = `SELECT pn.xmin FROM pg_publication_namespace pn JOIN pg_publication p ON p.oid = pn.pnpubid WHERE p.pubname = $1`

// firstWithSchemas is the first server version that can publish schemas.
const firstWithSchemas = 150000

// attachments changes when the table c, or a partitioned table above it, is detached or attached.
const attachments = `(SELECT string_agg(i.xmin::text, ' ' ORDER BY i.inhrelid) FROM pg_partition_ancestors(c.oid) a JOIN pg_inherits i ON i.inhrelid = a.relid)`

// schemaMemberships changes when the schema of the table c or of an ancestor is published again, and when such
// a table returns to its schema. PostgreSQL 14 cannot publish schemas.
const schemaMemberships = `(
  SELECT string_agg(concat_ws(' ', pn.oid, d.xmin), ' ' ORDER BY d.objid)
  FROM (SELECT c.oid UNION SELECT relid::oid FROM pg_partition_ancestors(c.oid)) a (oid)
  JOIN pg_depend d ON d.classid = 'pg_class'::regclass AND d.objid = a.oid AND d.refclassid = 'pg_namespace'::regclass
  JOIN pg_publication_namespace pn ON pn.pnnspid = d.refobjid AND pn.pnpubid = p.oid)`

// schemaPublished is History.SchemaPublished of the table c.
const schemaPublished = `(SELECT pn.xmin FROM pg_publication_namespace pn WHERE pn.pnnspid = n.oid AND pn.pnpubid = p.oid)`

// tablesQuery lists the tables that are not temporary, but for those of the system and of extensions. The two %s stand
// for schemaPublished and schemaMemberships. A partitioned table has a replica identity if all its partitions have one.
//
// A new row filter or column list replaces the row in pg_publication_rel. A table with such a row cannot be made
// unlogged, so its storage says nothing. A table's type is updated when the table is renamed or moved, and its
// system columns never are.
const tablesQuery = `
SELECT c.oid, n.nspname, c.relname, c.relkind = 'p',
       (n.nspname, c.relname) IN (SELECT schemaname, tablename FROM pg_publication_tables WHERE pubname = $1),
       NOT EXISTS (
         SELECT FROM ` + leavesOf + ` WHERE ` + lacksIdentity + `),
       has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT') AND NOT row_security_active(c.oid),
       pg_has_role(c.relowner, 'USAGE'), c.relpersistence = 'u', c.relispartition,
       %s,
       CASE WHEN NOT p.puballtables THEN concat_ws(' ', listed.oid, %s, CASE WHEN listed.oid IS NULL THEN ` + attachments + ` END,
         (SELECT string_agg(r.oid::text, ' ' ORDER BY r.oid) FROM pg_partition_ancestors(c.oid) a
          JOIN pg_publication_rel r ON r.prrelid = a.relid AND r.prpubid = p.oid AND r.prrelid <> c.oid)) END,
       (SELECT t.xmin FROM pg_type t, pg_attribute a WHERE t.oid = c.reltype AND (a.attrelid, a.attnum) = (c.oid, -1)
          AND t.xmin = a.xmin AND t.cmin = a.cmin AND c.relfilenode = c.oid AND age(n.xmin) >= age(t.xmin)),
       CASE WHEN listed.oid IS NULL THEN c.relfilenode END, CASE WHEN listed.oid IS NULL THEN c.reltoastrelid END, c.xmin, ` + identityOf + `
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
LEFT JOIN pg_publication p ON p.pubname = $1 LEFT JOIN pg_publication_rel listed ON (listed.prrelid, listed.prpubid) = (c.oid, p.oid)
WHERE c.relpersistence <> 't' AND c.oid >= 16384 AND n.nspname <> 'information_schema'
  AND CASE WHEN $2 THEN c.relkind IN ('r', 'p') AND NOT c.relispartition ELSE c.relkind = 'r' END
  AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e')
ORDER BY n.nspname, c.relname`

// partitionsQuery finds native partitions by a column that is as old as the system columns: attaching and detaching
// update every other column.
const partitionsQuery = `
SELECT pg_partition_root(c.oid)::oid, c.oid, c.oid::regclass, c.relpersistence = 'u' OR c.relkind = 'f', ` + attachments + `, c.relfilenode, c.xmin,
       (SELECT xmin FROM pg_inherits WHERE inhrelid = c.oid),
       NOT EXISTS (
         SELECT FROM pg_partition_ancestors(c.oid) up JOIN pg_inherits i ON i.inhrelid = up.relid WHERE NOT EXISTS (
           SELECT FROM pg_attribute a JOIN pg_attribute s ON s.attrelid = a.attrelid AND s.attnum = -1
           WHERE a.attrelid = i.inhrelid AND a.attinhcount > 0 AND a.xmin = s.xmin AND a.cmin = s.cmin AND a.xmin = i.xmin))
FROM pg_class c WHERE c.relispartition AND c.relkind IN ('r', 'f') ORDER BY c.oid`

// Publication implements Catalog.
func (s *session) Publication(ctx context.Context, viaRoot bool) (Publication, error) {
	p := Publication{ViaRoot: viaRoot}
	database, err := s.sql.Command(ctx, databaseQuery, 3)
	if err != nil {
		return p, err
	}
	rows, err := s.sql.Query(ctx, publicationQuery, s.publication, ourComment)
	if err != nil {
		return p, err
	}
	for _, r := range rows {
		p = Publication{
			Exists:    true,
			Ours:      r.Bool(0),
			Owned:     r.Bool(1),
			AllTables: r.Bool(2),
			ViaRoot:   r.Bool(3),
			Omits:     strings.Fields(r[4]),
			Version:   r[5],
		}
	}
	p.Horizon, p.Superuser, p.WithoutIdentity = uint32(database.Int(0)), database.Bool(1), database[2]
	err = s.listTables(ctx, &p)
	if err == nil && p.ViaRoot {
		err = s.listPartitions(ctx, &p)
	}
	if err == nil {
		err = s.findHiddenIdentities(ctx, &p)
	}
	if err == nil {
		err = s.listOmissions(ctx, &p)
	}
	if err == nil {
		p.Indexes, err = s.uniqueIndexes(ctx, 0)
	}
	if err != nil {
		return p, plugin.Temporary(err) // a table may have been dropped during the query
	}
	rows, err = s.sql.Query(ctx, endQuery, p.Horizon)
	for _, r := range rows {
		p.End, p.Unstarted = pgoutput.ParseLSN(r[0]), p.Horizon+uint32(r.Int(1))
	}
	return p, err
}

func (s *session) listTables(ctx context.Context, p *Publication) error {
	published, memberships := "NULL", "NULL"
	if s.version >= firstWithSchemas {
		published, memberships = schemaPublished, schemaMemberships
		schemas, err := s.sql.Query(ctx, schemasQuery, s.publication)
		if err != nil {
			return err
		}
		for _, r := range schemas {
			p.SchemasPublished = append(p.SchemasPublished, uint32(r.Int(0)))
		}
	}
	rows, err := s.sql.Query(ctx, fmt.Sprintf(tablesQuery, published, memberships), s.publication, p.ViaRoot)
	for _, r := range rows {
		p.Tables = append(p.Tables, Table{
			OID:         uint32(r.Int(0)),
			Schema:      r[1],
			Name:        r[2],
			Partitioned: r.Bool(3),
			Published:   r.Bool(4),
			HasIdentity: r.Bool(5),
			Readable:    r.Bool(6),
			Owned:       r.Bool(7),
			Unlogged:    r.Bool(8),
			IsPartition: r.Bool(9),
			Identity:    r[16],
			History: History{
				SchemaPublished: uint32(r.Int(10)), Membership: r[11], Created: uint32(r.Int(12)),
				Storage: Storage{File: uint32(r.Int(13)), Toast: uint32(r.Int(14)), ChangedBy: uint32(r.Int(15))},
			},
		})
	}
	return err
}

// listPartitions leaves out the TOAST tables: the TRUNCATE of a partition keeps its own, but is not published.
func (s *session) listPartitions(ctx context.Context, p *Publication) error {
	roots := map[uint32]Table{}
	for _, t := range p.Tables {
		if t.Partitioned {
			roots[t.OID] = t
		}
	}
	rows, err := s.sql.Query(ctx, partitionsQuery)
	p.Partitions = map[uint32][]Table{}
	for _, r := range rows {
		if t, isListed := roots[uint32(r.Int(0))]; isListed {
			t.Partition, t.PartitionName, t.Unlogged = uint32(r.Int(1)), r[2], r.Bool(3)
			t.History = History{
				Membership: r[4],
				Attached:   uint32(r.Int(7)),
				Native:     r.Bool(8),
				Storage:    Storage{File: uint32(r.Int(5)), ChangedBy: uint32(r.Int(6))},
			}
			p.Partitions[t.OID] = append(p.Partitions[t.OID], t)
		}
	}
	return err
}

// Publish implements Catalog.
func (s *session) Publish(ctx context.Context, p Publication, tables []Table) error {
	name, sql := postgres.Quote(s.publication), ""
	if !p.Exists {
		sql = "CREATE PUBLICATION " + name
		if p.AllTables {
			sql += " FOR ALL TABLES"
		}
		sql += " WITH (publish_via_partition_root = " + strconv.FormatBool(p.ViaRoot)
		if s.version >= firstWithGenerated {
			sql += ", publish_generated_columns = stored"
		}
		sql += "); COMMENT ON PUBLICATION " + name + " IS '" + ourComment + "';"
	}
	if len(tables) > 0 {
		sql += "ALTER PUBLICATION " + name + " ADD TABLE " + sqlList(tables...)
	}
	// Another connector may share the publication, and a table may just have been dropped.
	return plugin.Temporary(s.sql.Run(ctx, sql))
}
