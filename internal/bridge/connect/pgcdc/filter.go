package pgcdc

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/regex"
)

// patterns are regular expressions that match whole names, in any case.
type patterns []*regex.Expr

// parsePatterns reads expressions that are separated by commas. "\," is a comma within one.
func parsePatterns(setting, list string) (p patterns, err error) {
	const escapedComma = "\x00"
	for text := range strings.SplitSeq(strings.ReplaceAll(list, `\,`, escapedComma), ",") {
		text = strings.TrimSpace(text)
		if text == "" {
			continue
		}
		expr, err := regex.Compile("(?is)^(?:" + strings.ReplaceAll(text, escapedComma, ",") + ")$")
		if err != nil {
			return nil, plugin.Invalid(setting, "item %d is not a valid regular expression", len(p)+1)
		}
		p = append(p, expr)
	}
	return p, nil
}

func (p patterns) match(name string) bool {
	return slices.ContainsFunc(p, func(e *regex.Expr) bool { return e.Match(name) })
}

// unmatched returns a warning for each expression that matches none of the captured columns.
func (p patterns) unmatched(setting string, columns []string) (warnings []plugin.Problem) {
	for i, e := range p {
		if !slices.ContainsFunc(columns, e.Match) {
			warnings = append(warnings, warning(setting, "item %d matches no column of a captured table: write SCHEMA.TABLE.COLUMN", i+1))
		}
	}
	return warnings
}

// filter is a pair of settings KIND.include.list and KIND.exclude.list.
type filter struct{ include, exclude patterns }

func (f *filter) parse(config *plugin.Config, kind string) (err error) {
	include, exclude := kind+".include.list", kind+".exclude.list"
	if f.include, err = parsePatterns(include, config.String(include)); err != nil {
		return err
	}
	f.exclude, err = parsePatterns(exclude, config.String(exclude))
	if err == nil && f.include != nil && f.exclude != nil {
		return plugin.Invalid(exclude, "cannot be used together with %s", include)
	}
	return err
}

func (f *filter) allows(name string) bool {
	return (f.include == nil || f.include.match(name)) && !f.exclude.match(name)
}

// customKey is an entry of message.key.columns.
type customKey struct{ tables, columns patterns }

func (c *connector) parseKeys(config *plugin.Config) (err error) {
	const setting = keySetting
	for entry := range strings.SplitSeq(config.String(setting), ";") {
		if strings.TrimSpace(entry) == "" {
			continue
		}
		colon := strings.LastIndexByte(entry, ':')
		var key customKey
		if key.tables, err = parsePatterns(setting, entry[:max(colon, 0)]); err != nil {
			return err
		}
		if key.columns, err = parsePatterns(setting, entry[colon+1:]); err != nil {
			return err
		}
		if key.tables == nil || key.columns == nil {
			return plugin.Invalid(setting, "must have the form SCHEMA.TABLE:COLUMN,COLUMN;...")
		}
		c.keys = append(c.keys, key)
	}
	return nil
}

// keyOf returns the indexes of the columns of a table's key in events.
func (c *connector) keyOf(t Table, d *Description) (key []int) {
	for _, custom := range c.keys {
		if !custom.tables.match(t.String()) {
			continue
		}
		for _, pattern := range custom.columns {
			for i, column := range d.Columns {
				if pattern.Match(column.Name) && !slices.Contains(key, i) {
					key = append(key, i)
				}
			}
		}
	}
	if key != nil {
		return key
	}
	// A delete carries only the replica identity, so the key must be within it. The keys in the catalog
	// are today's, and may not fit an older change.
	candidates := [][]string{d.PrimaryKey, d.IdentityKey}
	if slices.ContainsFunc(d.Indexes, func(index UniqueIndex) bool { return index.Primary && index.Deferrable }) {
		slices.Reverse(candidates)
	}
	for _, names := range candidates {
		key = d.indexes(names)
		if key != nil && d.sendsOld(key) {
			return key
		}
	}
	key = nil
	for i, column := range d.Columns {
		if column.InIdentity && !d.FullIdentity {
			key = append(key, i)
		}
	}
	return key
}

// indexes returns the positions of columns, or nil if one is missing.
func (d *Description) indexes(names []string) (found []int) {
	for _, name := range names {
		i := slices.IndexFunc(d.Columns, func(c Column) bool { return c.Name == name })
		if i < 0 {
			return nil
		}
		found = append(found, i)
	}
	return found
}

// sendsOld reports whether a delete carries the values of the given columns. That counts as true
// for a table without a replica identity, which has no deletes while it is published.
func (d *Description) sendsOld(columns []int) bool {
	return d.FullIdentity || !slices.ContainsFunc(d.Columns, func(c Column) bool { return c.InIdentity }) ||
		!slices.ContainsFunc(columns, func(i int) bool { return !d.Columns[i].InIdentity })
}
