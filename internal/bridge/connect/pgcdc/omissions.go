package pgcdc

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// A SELECT in PostgreSQL can show more of a table than its stream has: the rows of the tables that inherit from it, and
// generated columns. This file finds these omissions in the catalog, and words their warnings.

// childrenQuery pairs each table with its direct and indirect inheritance children. Only its own session sees a temporary one.
const childrenQuery = `
WITH RECURSIVE links AS (
  SELECT inhparent AS parent, inhrelid AS child FROM pg_inherits JOIN pg_class c ON c.oid = inhrelid
  WHERE NOT c.relispartition AND c.relpersistence <> 't'
), below AS (TABLE links UNION SELECT below.parent, links.child FROM below JOIN links ON links.parent = below.child)
SELECT parent, child, n.nspname, c.relname FROM below JOIN pg_class c ON c.oid = child JOIN pg_namespace n ON n.oid = c.relnamespace
ORDER BY n.nspname, c.relname`

// generatedQuery lists the generated columns that the publication $1 lacks, unless a column list has chosen the table's
// columns. $2 says that the server can publish stored ones; a publication that does not exist will then be created with them.
const generatedQuery = `
SELECT a.attrelid, a.attname, a.attgenerated = 's' AND $2
FROM pg_attrdef d JOIN pg_attribute a ON (a.attrelid, a.attnum) = (d.adrelid, d.adnum) LEFT JOIN pg_publication p ON p.pubname = $1
WHERE a.attgenerated <> '' AND NOT (a.attgenerated = 's' AND $2 AND coalesce(to_jsonb(p) ->> 'pubgencols', 's') = 's')
  AND NOT EXISTS (
    SELECT FROM pg_publication_rel r WHERE (r.prpubid, r.prrelid) = (p.oid, a.attrelid) AND to_jsonb(r) ->> 'prattrs' IS NOT NULL)
ORDER BY a.attnum`

// listOmissions sets Publication.Children and Publication.Generated.
func (s *session) listOmissions(ctx context.Context, p *Publication) error {
	p.Children, p.Generated = map[uint32][]Table{}, map[uint32][]GeneratedColumn{}
	rows, err := s.sql.Query(ctx, childrenQuery)
	if err != nil {
		return err
	}
	for _, r := range rows {
		parent := uint32(r.Int(0))
		p.Children[parent] = append(p.Children[parent], Table{OID: uint32(r.Int(1)), Schema: r[2], Name: r[3]})
	}
	rows, err = s.sql.Query(ctx, generatedQuery, s.publication, s.version >= firstWithGenerated)
	for _, r := range rows {
		table := uint32(r.Int(0))
		p.Generated[table] = append(p.Generated[table], GeneratedColumn{Name: r[1], Publishable: r.Bool(2)})
	}
	return err
}

// missingColumns describes the generated columns of a table that the filters choose and the stream lacks.
func (c *connector) missingColumns(p *Publication, t Table) (missing []feed.Omission) {
	for _, column := range p.Generated[t.OID] {
		if !c.columns.allows(t.String() + "." + column.Name) {
			continue
		}
		cure := "PostgreSQL sends only stored ones, and only from version 18 on: compute it in a query"
		if column.Publishable {
			cure = "the publication lacks it: run ALTER PUBLICATION " + postgres.Quote(c.publication) + " SET (publish_generated_columns = stored)"
		}
		leaveOut := "add it to column.exclude.list"
		if c.columns.include != nil {
			leaveOut = "remove it from column.include.list"
		}
		missing = append(missing, feed.Omission{
			Column: column.Name,
			Text:   fmt.Sprintf("the generated column %q of %q is not captured, because %s. To do without it, %s", column.Name, t, cure, leaveOut),
		})
	}
	return missing
}

// lacksChildren starts the warning about the inheritance children of a table.
func lacksChildren(t Table, children []Table) string {
	var names []string
	for _, child := range children[:min(len(children), maxTableProblems)] {
		names = append(names, strconv.Quote(child.String()))
	}
	if more := len(children) - maxTableProblems; more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return fmt.Sprintf("%q is captured without the rows of its inheritance children (%s), like SELECT FROM ONLY", t, strings.Join(names, ", "))
}

const captureChildrenInSQL = ": give each child a captured SQL table of its own, which needs a primary key"

// feedOmissions returns what the captured SQL table of a table lacks.
func (c *connector) feedOmissions(p *Publication, t Table) []feed.Omission {
	omissions := c.missingColumns(p, t)
	if children := p.Children[t.OID]; children != nil {
		omissions = append(omissions, feed.Omission{Text: lacksChildren(t, children) + captureChildrenInSQL})
	}
	return omissions
}

// omissionWarnings returns the warnings about what the captured tables lack. A child causes none if an exclude list names
// it, or if it is captured as its parent is: to a topic, and also to a SQL table if the parent has a feed.
func (c *connector) omissionWarnings(p *Publication, captured []Table, feeds []plugin.Feed) (warnings []plugin.Problem) {
	hasTopic, hasFeed := map[uint32]bool{}, map[string]bool{}
	for _, t := range captured {
		hasTopic[t.OID] = true
	}
	for _, f := range feeds {
		hasFeed[f.Table] = true
	}
	for _, t := range captured {
		for _, column := range c.missingColumns(p, t) {
			warnings = append(warnings, warning("column.exclude.list", "%s", column.Text))
		}
		missing := slices.DeleteFunc(slices.Clone(p.Children[t.OID]), func(child Table) bool {
			isExcluded := c.tables.exclude.match(child.String()) || c.schemas.exclude.match(child.Schema)
			return isExcluded || hasTopic[child.OID] && (hasFeed[child.String()] || !hasFeed[t.String()])
		})
		if len(missing) == 0 {
			continue
		}
		cure := ": capture each child to a topic of its own, which needs a primary key"
		if hasFeed[t.String()] {
			cure = captureChildrenInSQL
		}
		if slices.ContainsFunc(missing, func(child Table) bool { return !c.matches(child) }) {
			cure += " and an entry in the include list"
		} else if c.tables.include == nil {
			cure += ". To do without them, add them to table.exclude.list"
		}
		warnings = append(warnings, warning("table.include.list", "%s%s", lacksChildren(t, missing), cure))
	}
	return warnings
}

// findOmissions brings the status's warning about omissions up to date.
func (r *run) findOmissions(p *Publication, captured []Table) {
	var texts []string
	for _, problem := range r.omissionWarnings(p, captured, r.task.Feeds()) {
		texts = append(texts, problem.Message)
	}
	if fact := (plugin.Fact{Name: "omissions", Number: int64(len(texts)), Warning: joinProblems(texts)}); fact != r.omissions {
		r.omissions, r.warningsChanged = fact, true
	}
}
