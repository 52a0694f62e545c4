package pgcdc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// This file is about replica identities: setting them, and those under which PostgreSQL refuses updates.

const identitySetting = "replica.identity.autoset.values"

// firstWithGenerated is the first server version that can publish stored generated columns. From it on, a table
// cannot be updated while its replica identity has a generated column that is not published.
const firstWithGenerated = 180000

// identityRule is an entry of replica.identity.autoset.values. Its identity has the form of Table.Identity.
type identityRule struct {
	tables   patterns
	identity string
}

func (c *connector) parseIdentities(config *plugin.Config) error {
	for _, entry := range config.List(identitySetting) {
		colon := strings.LastIndexByte(entry, ':')
		tables, err := parsePatterns(identitySetting, entry[:max(colon, 0)])
		if err != nil {
			return err
		}
		kind, index, _ := strings.Cut(strings.TrimSpace(entry[colon+1:]), " ")
		kind, index = strings.ToUpper(kind), strings.TrimSpace(index)
		if kind == "NOTHING" {
			return plugin.Invalid(identitySetting, "NOTHING would make every UPDATE and DELETE on a published table fail: use DEFAULT, FULL or INDEX NAME")
		}
		if tables == nil || !slices.Contains([]string{"DEFAULT", "FULL", "INDEX"}, kind) || (kind == "INDEX") != (index != "") {
			return plugin.Invalid(identitySetting, "must have the form SCHEMA.TABLE:FULL,SCHEMA.TABLE:DEFAULT,SCHEMA.TABLE:INDEX NAME")
		}
		c.identities = append(c.identities, identityRule{tables, strings.TrimSpace(kind + " " + index)})
	}
	return nil
}

// newIdentity returns the replica identity that a table is to get, or "" if it has it or none is asked for.
func (c *connector) newIdentity(t Table) string {
	i := slices.IndexFunc(c.identities, func(rule identityRule) bool { return rule.tables.match(t.String()) })
	if i < 0 || !c.matches(t) || t.Identity == "" || t.Identity == c.identities[i].identity {
		return ""
	}
	return c.identities[i].identity
}

// setIdentities gives tables the identities that the settings ask for, and reports whether it has changed any.
func (r *run) setIdentities(ctx context.Context, p *Publication) (changed bool, _ error) {
	for _, t := range p.Tables {
		if identity := r.newIdentity(t); identity != "" {
			if err := r.db.SetIdentity(ctx, t, identity); err != nil {
				return false, plugin.Temporary(fmt.Errorf("%s: give %q the replica identity %s: %w", identitySetting, t, identity, err))
			}
			changed = true
		}
	}
	return changed, nil
}

// leavesOf selects, as leaf, the table c or its partitions.
const leavesOf = `(SELECT c.oid UNION SELECT relid::oid FROM pg_partition_tree(CASE WHEN c.relkind = 'p' THEN c.oid END)) AS part (oid) JOIN pg_class leaf USING (oid)`

// identityOf is Table.Identity of the table c.
const identityOf = `(
  SELECT string_agg(DISTINCT CASE leaf.relreplident WHEN 'd' THEN 'DEFAULT' WHEN 'f' THEN 'FULL' ELSE concat('INDEX ',
    (SELECT x.relname FROM pg_index i JOIN pg_class x ON x.oid = i.indexrelid WHERE i.indrelid = leaf.oid AND i.indisreplident)) END, ',')
  FROM ` + leavesOf + ` WHERE leaf.relkind = 'r')`

// hidesIdentity is true if the replica identity of the table leaf has a generated column that the publication $1
// lacks. A publication that does not exist will be created with the stored ones.
const hidesIdentity = `leaf.relkind = 'r' AND current_setting('server_version_num')::int >= 180000 AND EXISTS (
  SELECT FROM pg_attribute a WHERE a.attrelid = leaf.oid AND a.attgenerated <> '' AND NOT a.attisdropped
    AND (a.attgenerated <> 's' OR EXISTS (
      SELECT FROM pg_publication pub WHERE pub.pubname = $1 AND to_jsonb(pub) ->> 'pubgencols' <> 's' AND NOT EXISTS (
        SELECT FROM pg_publication_rel r WHERE (r.prpubid, r.prrelid) = (pub.oid, leaf.oid) AND to_jsonb(r) ->> 'prattrs' IS NOT NULL)))
    AND (leaf.relreplident = 'f' OR EXISTS (
      SELECT FROM pg_index i WHERE i.indrelid = leaf.oid AND a.attnum = ANY ((i.indkey::int2[])[:i.indnkeyatts - 1])
        AND (leaf.relreplident = 'd' AND i.indisprimary OR leaf.relreplident = 'i' AND i.indisreplident))))`

// hiddenIdentitiesQuery lists the tables for which hidesIdentity holds, with the roots of those that are partitions.
const hiddenIdentitiesQuery = `
SELECT leaf.oid, pg_partition_root(leaf.oid)::oid, leaf.oid::regclass FROM pg_class leaf
WHERE leaf.oid >= 16384 AND leaf.relpersistence = 'p' AND ` + hidesIdentity + ` ORDER BY 1`

// findHiddenIdentities sets Publication.HiddenIdentity and Table.HidesIdentity.
func (s *session) findHiddenIdentities(ctx context.Context, p *Publication) error {
	if s.version < firstWithGenerated {
		return nil
	}
	rows, err := s.sql.Query(ctx, hiddenIdentitiesQuery, s.publication)
	for _, r := range rows {
		for i := range p.Tables {
			if t := &p.Tables[i]; t.OID == uint32(r.Int(0)) || t.OID == uint32(r.Int(1)) {
				t.HidesIdentity = true
			}
		}
		p.HiddenIdentity = r[2]
	}
	return err
}

// hiddenIdentityProblem describes a table for which hidesIdentity holds.
func (c *connector) hiddenIdentityProblem(table string) string {
	return fmt.Sprintf("the replica identity of %s has a generated column that the publication lacks, so publishing it makes every UPDATE and DELETE on it fail: "+
		"give it an identity without generated columns, or for stored ones run ALTER PUBLICATION %s SET (publish_generated_columns = stored)", table, postgres.Quote(c.publication))
}

// leavesQuery lists the table $2 or its partitions, and says whether each would refuse updates while it is published.
const leavesQuery = `
SELECT leaf.oid::regclass, (` + lacksIdentity + `) OR (` + hidesIdentity + `)
FROM pg_class c, LATERAL (SELECT leaf.* FROM ` + leavesOf + `) leaf WHERE c.oid = $2 AND leaf.relkind = 'r'`

// SetIdentity implements Catalog. The application's statements queue behind its request for a lock, so it waits only briefly.
func (s *session) SetIdentity(ctx context.Context, table Table, identity string) error {
	if index, isIndex := strings.CutPrefix(identity, "INDEX "); isIndex {
		identity = "USING INDEX " + postgres.Quote(index)
	}
	leaves, err := s.sql.Query(ctx, leavesQuery, s.publication, table.OID)
	if err != nil {
		return err
	}
	statements := []string{"BEGIN", "SET LOCAL lock_timeout = '2s'"}
	for _, leaf := range leaves {
		statements = append(statements, "ALTER TABLE ONLY "+leaf[0]+" REPLICA IDENTITY "+identity)
	}
	if err := s.sql.Run(ctx, strings.Join(statements, "; ")); err != nil {
		return err
	}
	if leaves, err = s.sql.Query(ctx, leavesQuery, s.publication, table.OID); err != nil {
		return err
	}
	if slices.ContainsFunc(leaves, func(leaf postgres.Row) bool { return leaf.Bool(1) }) {
		return errors.New("it would make every UPDATE and DELETE on the table fail, because the table has no such key, or has generated columns that are not published")
	}
	return s.sql.Run(ctx, "COMMIT")
}
