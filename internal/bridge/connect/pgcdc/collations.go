package pgcdc

import (
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
)

// collationsQuery has a row for the database, and one for each column of the table $1 that has another collation. The
// locale is empty unless it is the C library's, and the same for order and case. Rows are read as JSON because
// PostgreSQL 14 has no datlocprovider.
const collationsQuery = `
SELECT '', CASE WHEN coalesce(to_jsonb(d) ->> 'datlocprovider', 'c') = 'c' AND datcollate = datctype THEN datcollate::text END, true
FROM pg_database d WHERE datname = current_database()
UNION ALL
SELECT a.attname::text, CASE WHEN c.collprovider = 'c' AND c.collcollate = c.collctype THEN c.collcollate::text END, c.collisdeterministic
FROM pg_attribute a JOIN pg_collation c ON c.oid = a.attcollation
WHERE a.attrelid = $1 AND a.attnum > 0 AND NOT a.attisdropped AND c.collprovider <> 'd'`

// collator is a Database that knows how it compares text.
type collator interface {
	addCollations(ctx context.Context, table uint32, described *feed.Table) error
}

// addCollations sets feed.Table.Collations and feed.Column.Nondeterministic.
func (s *session) addCollations(ctx context.Context, table uint32, described *feed.Table) error {
	rows, err := s.sql.Query(ctx, collationsQuery, table)
	for _, r := range rows {
		i := slices.IndexFunc(described.Columns, func(c feed.Column) bool { return c.Name == r[0] })
		if i >= 0 {
			described.Columns[i].Nondeterministic = !r.Bool(2)
		}
		if i >= 0 || r[0] == "" {
			described.Collations = append(described.Collations, r[1])
		}
	}
	return err
}
