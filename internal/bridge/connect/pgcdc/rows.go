package pgcdc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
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
func (s *session) BeginSnapshot(ctx context.Context, tables []Table) (LSN, error) {
	oids := make([]string, len(tables))
	for i, t := range tables {
		oids[i] = fmt.Sprint(t.OID)
	}
	list := "{" + strings.Join(oids, ",") + "}"
	begin := "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;"
	isExported := s.exported != ""
	if isExported {
		begin += "SET TRANSACTION SNAPSHOT " + postgres.Literal(s.exported) + ";"
	} else if err := s.awaitWriters(ctx, list); err != nil {
		return 0, err
	}
	s.exported = ""
	if err := s.sql.Run(ctx, begin+"LOCK TABLE "+sqlList(tables...)+" IN ACCESS SHARE MODE"); err != nil {
		return 0, plugin.Temporary(fmt.Errorf("start a snapshot: %w", err)) // a table may just have been dropped
	}
	rows, err := s.sql.Query(ctx, prepareQuery, list)
	if err != nil {
		return 0, err
	}
	if len(rows) != 1 || rows[0].Int(0) > 0 {
		return 0, plugin.Temporary(errors.New("a table was rewritten while the snapshot started"))
	}
	if isExported {
		return s.exportedAt, nil
	}
	if s.replication == nil { // a stream has taken it
		if err := s.connectReplication(ctx); err != nil {
			return 0, plugin.Temporary(err)
		}
	}
	return reachableEnd(ctx, s.replication)
}

// shownQuery cuts the transaction ids to the 32 bits that the stream has.
const shownQuery = `
SELECT pg_snapshot_xmax(s)::xid, (SELECT string_agg(running::xid::text, ' ') FROM pg_snapshot_xip(s) running) FROM pg_current_snapshot() s`

// Shown implements Snapshots.
func (s *session) Shown(ctx context.Context) (Shown, error) {
	r, err := s.sql.Command(ctx, shownQuery, 2)
	if err != nil {
		return Shown{}, err
	}
	shown, running := Shown{Next: uint32(r.Int(0)), Running: map[uint32]bool{}}, postgres.Row(strings.Fields(r[1]))
	for i := range running {
		shown.Running[uint32(running.Int(i))] = true
	}
	return shown, nil
}

// End implements Catalog. Joins call it often, so it writes nothing if the whole log is flushed.
func (s *session) End(ctx context.Context) (LSN, error) {
	ends, err := s.sql.Command(ctx, "SELECT pg_current_wal_insert_lsn(), pg_current_wal_flush_lsn()", 2)
	if err != nil {
		return 0, err
	}
	end := pgoutput.ParseLSN(ends[0])
	if end > pgoutput.ParseLSN(ends[1]) {
		_, err = reachableEnd(ctx, s.sql)
	}
	return end, err
}

// reachableEnd returns an LSN after all commits so far, which the stream reaches without further writes. The connection
// must be outside a transaction.
func reachableEnd(ctx context.Context, conn *postgres.Conn) (LSN, error) {
	// The stream ends where the log is flushed. A transaction with an id writes a commit, which the server soon flushes.
	end, err := conn.Command(ctx, "SELECT pg_current_wal_insert_lsn(), pg_current_xact_id()", 1)
	if err != nil {
		return 0, err
	}
	return pgoutput.ParseLSN(end[0]), nil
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
	from, err := s.rowsOf(ctx, table)
	if err != nil {
		return err
	}
	all := "SELECT " + postgres.QuoteAll(columns) + from + " AND (" + filter + ")"
	if key == nil {
		_, err := s.readRows(ctx, all, nil, visit)
		return err
	}
	var last [][]byte
	for _, value := range after {
		last = append(last, append([]byte{}, value...))
	}
	where := fmt.Sprintf(" AND (%s) > (%s)", postgres.QuoteAll(key), places(len(key)))
	order := fmt.Sprintf(" ORDER BY %s LIMIT %d", postgres.QuoteAll(key), chunkRows)
	for {
		sql, seen := all+where+order, 0
		if last == nil {
			sql = all + order
		}
		n, err := s.readRows(ctx, sql, last, func(row [][]byte) error {
			seen++
			if seen == chunkRows {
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

// places returns a list of n parameters.
func places(n int) string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprint("$", i+1)
	}
	return strings.Join(list, ", ")
}

// readableQuery has a row with a table's name in SQL if the user may read all of it.
const readableQuery = `
SELECT CASE WHEN relkind = 'r' THEN 'ONLY ' ELSE '' END || oid::regclass FROM pg_class
WHERE oid = $1 AND has_schema_privilege(relnamespace, 'USAGE') AND has_table_privilege(oid, 'SELECT') AND NOT row_security_active(oid)`

// rowsOf returns the clauses FROM and WHERE for the rows of a table or a partition. A user who may read only
// the partitioned table has to scan all of that.
func (s *session) rowsOf(ctx context.Context, t Table) (string, error) {
	if t.Partition == 0 {
		return " FROM " + sqlList(t) + " WHERE true", nil
	}
	from := sqlList(t)
	names, err := s.sql.Query(ctx, readableQuery, t.Partition)
	for _, name := range names {
		from = name[0]
	}
	return fmt.Sprintf(" FROM %s WHERE tableoid = %d::oid", from, t.Partition), err
}

// sampleQuery ignores the cmin of a row with an xmax, which may have overwritten it.
const sampleQuery = `
SELECT bool_or(age(r.writer) > age($1::xid)), bool_or(r.writer = c.xmin AND r.deleter = 0 AND r.command::text::bigint <= c.cmin::text::bigint)
FROM (SELECT xmin AS writer, xmax AS deleter, cmin AS command %s LIMIT %d) r, pg_class c WHERE c.oid = $2`

// Sample implements Snapshots.
func (s *session) Sample(ctx context.Context, table Table, xid uint32) (Sample, error) {
	from, err := s.rowsOf(ctx, table)
	if err != nil {
		return Sample{}, err
	}
	rows, err := s.sql.Query(ctx, fmt.Sprintf(sampleQuery, from, chunkRows), xid, cmp.Or(table.Partition, table.OID))
	if err != nil || len(rows) == 0 {
		return Sample{}, plugin.Temporary(err) // the table may just have been dropped
	}
	return Sample{Older: rows[0].Bool(0), Copied: rows[0].Bool(1)}, nil
}

// oldestQuery prefers the earlier of two rows of one transaction, which a rewrite has written before any insert.
const oldestQuery = `
SELECT value IS NULL, value FROM (SELECT %s AS value, age(xmin), row_number() OVER () FROM %s LIMIT %d) first ORDER BY age DESC, row_number LIMIT 1`

// Oldest implements Snapshots.
func (s *session) Oldest(ctx context.Context, table uint32, column string) (text []byte, known bool, _ error) {
	rows, err := s.sql.Query(ctx, readableQuery, table)
	if err == nil && len(rows) > 0 {
		rows, err = s.sql.Query(ctx, fmt.Sprintf(oldestQuery, postgres.Quote(column), rows[0][0], chunkRows))
	}
	switch {
	case plugin.IsTemporary(err):
		return nil, false, err
	case len(rows) == 0: // also after any other error, which is about a right or a name
		return nil, false, nil
	case rows[0].Bool(0):
		return nil, true, nil
	}
	return append([]byte{}, rows[0][1]...), true, nil
}

// Lookup implements Snapshots.
func (s *session) Lookup(ctx context.Context, table uint32, columns, key []string, values [][]byte) (found [][]byte, err error) {
	if s.visible != s.message.Xid {
		if err := s.awaitVisible(ctx, 0); err != nil {
			return nil, err
		}
		s.visible = s.message.Xid
	}
	names, err := s.sql.Query(ctx, readableQuery, table)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, postgres.StatementTimeout)
	defer cancel()
	sql := fmt.Sprintf("SELECT %s FROM %s WHERE (%s) = (%s)",
		postgres.QuoteAll(columns), names[0][0], postgres.QuoteAll(key), places(len(key)))
	_, err = s.readRows(ctx, sql, values, func(row [][]byte) error {
		for _, value := range row {
			found = append(found, slices.Clone(value))
		}
		return nil
	})
	if strings.HasPrefix(postgres.Code(err), "42") || postgres.RefusesData(err) || len(found) != len(columns) && err == nil {
		return nil, nil // the table has been altered since the change, or the row is gone
	}
	return found, err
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
