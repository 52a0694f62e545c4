package pgcdc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// chunkRows is the limit of each query of a snapshot. With a limit the server reads the key's index
// instead of sorting the table. The rows are streamed, so the limit does not affect memory.
const chunkRows = 50_000

// writersQuery lists the transactions that may have written to the given tables or their partitions.
const writersQuery = `
SELECT DISTINCT virtualtransaction FROM pg_locks
WHERE locktype = 'relation' AND granted AND mode = 'RowExclusiveLock' AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
  AND (relation = ANY ($1::oid[]) OR pg_partition_root(relation)::oid = ANY ($1::oid[]))`

// prepareQuery finds the tables that were rewritten after the snapshot was taken, which would look
// empty. It also makes the operators of extensions' types visible, so that ">" agrees with ORDER BY.
const prepareQuery = `
SELECT (SELECT count(*) FROM pg_class WHERE (oid = ANY ($1::oid[]) OR relispartition AND pg_partition_root(oid)::oid = ANY ($1::oid[]))
          AND relfilenode <> pg_relation_filenode(oid)),
       set_config('search_path', (SELECT 'pg_catalog,' || string_agg(DISTINCT opcnamespace::regnamespace::text, ',') FROM pg_opclass), true)`

// BeginSnapshot implements Snapshots.
func (s *session) BeginSnapshot(ctx context.Context, tables []Table) error {
	oids := make([]string, len(tables))
	for i, t := range tables {
		oids[i] = fmt.Sprint(t.OID)
	}
	list := "{" + strings.Join(oids, ",") + "}"
	begin := "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;"
	if s.exported != "" {
		begin += "SET TRANSACTION SNAPSHOT " + literal(s.exported) + ";"
	} else if err := s.awaitWriters(ctx, list); err != nil {
		return err
	}
	s.exported = ""
	if err := s.sql.Run(ctx, begin+"LOCK TABLE "+sqlList(tables...)+" IN ACCESS SHARE MODE"); err != nil {
		return plugin.Temporary(fmt.Errorf("start a snapshot: %w", err)) // a table may just have been dropped
	}
	rows, err := s.sql.Query(ctx, prepareQuery, list)
	if err == nil && (len(rows) != 1 || rows[0].Int(0) > 0) {
		return plugin.Temporary(errors.New("a table was rewritten while the snapshot started"))
	}
	return err
}

// awaitWriters waits for the transactions that are writing to tables. Publishing a table does not
// wait for them, and what they wrote before it would be neither in the stream nor in the snapshot.
func (s *session) awaitWriters(ctx context.Context, tables string) error {
	poll := time.NewTicker(100 * time.Millisecond)
	defer poll.Stop()
	writers, err := s.sql.Query(ctx, writersQuery, tables)
	for err == nil && len(writers) > 0 {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-poll.C:
		}
		var current []postgres.Row
		current, err = s.sql.Query(ctx, writersQuery, tables)
		writers = slices.DeleteFunc(writers, func(w postgres.Row) bool {
			return !slices.ContainsFunc(current, func(c postgres.Row) bool { return c[0] == w[0] })
		})
	}
	return err
}

// Read implements Snapshots. The key's columns must be among the columns.
func (s *session) Read(ctx context.Context, table Table, columns, key, after []string, visit func(row [][]byte) error) error {
	filters, err := s.sql.Query(ctx, "SELECT published ->> 'rowfilter' FROM ("+publishedQuery+") p", table.OID, s.publication)
	if err != nil {
		return err
	}
	filter := "true"
	for _, r := range filters {
		filter = cmp.Or(r[0], filter) // the server has printed the expression, which can use only built-in functions
	}
	all := "SELECT " + postgres.QuoteAll(columns) + " FROM " + sqlList(table) + " WHERE (" + filter + ")"
	if key == nil {
		_, err := s.readRows(ctx, all, nil, visit)
		return err
	}
	var last [][]byte
	for _, value := range after {
		last = append(last, append([]byte{}, value...))
	}
	places := make([]string, len(key))
	for i := range key {
		places[i] = fmt.Sprint("$", i+1)
	}
	where := fmt.Sprintf(" AND (%s) > (%s)", postgres.QuoteAll(key), strings.Join(places, ", "))
	order := fmt.Sprintf(" ORDER BY %s LIMIT %d", postgres.QuoteAll(key), chunkRows)
	for {
		sql, seen := all+where+order, 0
		if last == nil {
			sql = all + order
		}
		n, err := s.readRows(ctx, sql, last, func(row [][]byte) error {
			if seen++; seen == chunkRows {
				last = nil
				for _, name := range key {
					last = append(last, append([]byte{}, row[slices.Index(columns, name)]...))
				}
			}
			return visit(row)
		})
		if err != nil || n < chunkRows {
			return err
		}
	}
}

// readRows runs a query and counts its rows. After an error the connection is unusable.
func (s *session) readRows(ctx context.Context, sql string, parameters [][]byte, visit func(row [][]byte) error) (n int, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	result := s.sql.Driver.ExecParams(ctx, sql, parameters, nil, nil, nil)
	for err == nil && result.NextRow() {
		n++
		err = visit(result.Values())
	}
	if err != nil {
		cancel() // or closing would read all other rows
		_, _ = result.Close()
		return n, err
	}
	_, err = result.Close()
	return n, postgres.Classify(err)
}

// EndSnapshot implements Snapshots.
func (s *session) EndSnapshot(ctx context.Context) error { return s.sql.Run(ctx, "COMMIT") }
