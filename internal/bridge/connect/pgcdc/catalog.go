package pgcdc

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// session implements Database with two connections: one for SQL, and one for replication.
type session struct {
	endpoint          postgres.Endpoint
	host              *plugin.Host
	parameters        map[string]string
	slot, publication string
	sql               *postgres.Conn
	// replication is nil until Server is called, and after Start has passed it to reader.
	replication *postgres.Conn
	version     int
	// exported names the snapshot of a slot that was just created, and exportedAt is its position.
	exported   string
	exportedAt LSN
	// visible is the last transaction of the stream that other sessions are known to see.
	visible uint32
	// builtIn has the types that cannot change.
	builtIn map[pgoutput.Column]*pgvalue.Type
	reader
}

func opener(config *plugin.Config, host *plugin.Host) Opener {
	return func(ctx context.Context, application string) (_ Database, err error) {
		s := &session{
			endpoint: postgres.Endpoint{
				Host: config.String("database.hostname"), Port: uint16(config.Int("database.port")), Database: config.String("database.dbname"),
				User: config.String("database.user"), Password: config.String("database.password"), SSLMode: config.String("database.sslmode"),
				RootCert: config.String("database.sslrootcert"), Cert: config.String("database.sslcert"), Key: config.String("database.sslkey"),
			},
			host:        host,
			slot:        config.String("slot.name"),
			publication: config.String("publication.name"),
			builtIn:     map[pgoutput.Column]*pgvalue.Type{},
			parameters: map[string]string{
				"application_name": application,
				// Other users' functions cannot replace those that the queries name, and a policy fails a
				// snapshot instead of hiding rows.
				"search_path": "pg_catalog", "row_security": "off", "jit": "off",
			},
		}
		maps.Copy(s.parameters, pgvalue.Session)
		if s.sql, err = s.connect(ctx, host, nil); err != nil {
			return nil, explainPooler(err)
		}
		return s, nil
	}
}

const connectDirectly = "a source cannot work through a connection pooler such as PgBouncer: set database.hostname and database.port to those of PostgreSQL itself"

// explainPooler adds advice to the error with which PgBouncer refuses the session's parameters.
func explainPooler(err error) error {
	const protocolViolation = "08P01"
	if postgres.Code(err) == protocolViolation && strings.Contains(err.Error(), "unsupported startup parameter") {
		return fmt.Errorf("%w; %s", err, connectDirectly)
	}
	return err
}

// Close implements Database.
func (s *session) Close() {
	s.Stop()
	s.replication.Close()
	s.sql.Close()
}

const serverQuery = `
SELECT current_setting('server_version_num'), current_setting('wal_level') = 'logical', pg_is_in_recovery(),
       current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots),
       has_database_privilege(current_database(), 'CREATE')`

// Server implements Catalog.
func (s *session) Server(ctx context.Context) (Server, error) {
	r, err := s.sql.Command(ctx, serverQuery, 5)
	if err != nil {
		return Server{}, err
	}
	server := Server{Version: int(r.Int(0)), Logical: r.Bool(1), Standby: r.Bool(2), FreeSlots: int(r.Int(3)), MayCreate: r.Bool(4)}
	s.version = server.Version
	server.ReplicationError = s.connectReplication(ctx)
	if s.replication == nil {
		return server, nil
	}
	if r, err = s.replication.Command(ctx, "IDENTIFY_SYSTEM", 3); err != nil {
		return server, err
	}
	if server.System, err = strconv.ParseUint(r[0], 10, 64); err != nil {
		return server, err
	}
	server.End = pgoutput.ParseLSN(r[2])
	server.Timelines, err = s.timelines(ctx, r[1])
	return server, err
}

func (s *session) connectReplication(ctx context.Context) (err error) {
	s.replication, err = s.connect(ctx, paced(s.host), map[string]string{"replication": "database"})
	return err
}

// sqlList names tables in SQL, without the tables that inherit from them.
func sqlList(tables ...Table) string {
	names := make([]string, len(tables))
	for i, t := range tables {
		names[i] = postgres.Quote(t.Schema, t.Name)
		if !t.Partitioned {
			names[i] = "ONLY " + names[i]
		}
	}
	return strings.Join(names, ", ")
}

// publishedQuery has a row with the keys attnames and rowfilter if the publication $2 has the table $1. It is
// JSON because PostgreSQL 14 has neither column.
const publishedQuery = `
SELECT to_jsonb(p) AS published FROM pg_publication_tables p, pg_class t JOIN pg_namespace n ON n.oid = t.relnamespace
WHERE t.oid = $1 AND p.pubname = $2 AND (p.schemaname, p.tablename) = (n.nspname, t.relname)`

// columnsQuery has each column's place in the primary key and in the index of the replica identity,
// counted from 1. An index may include columns that are not part of its key. $3 says that the server can publish
// generated columns: older ones list them as published nevertheless.
const columnsQuery = `
SELECT a.attname, a.atttypid, a.atttypmod, a.attnotnull, CASE WHEN a.attgenerated = '' THEN pg_get_expr(d.adbin, d.adrelid) END, c.relreplident,
       a.attgenerated <> '' AND NOT (a.attgenerated = 's' AND $3) OR NOT (SELECT published -> 'attnames' FROM (` + publishedQuery + `) p) ? a.attname,
       (SELECT array_position((indkey::int2[])[:indnkeyatts - 1], a.attnum) FROM pg_index WHERE indrelid = c.oid AND indisprimary),
       (SELECT array_position((indkey::int2[])[:indnkeyatts - 1], a.attnum) FROM pg_index WHERE indrelid = c.oid AND indisreplident),
       a.attnum, array_to_string(a.attmissingval, ''), a.atthasmissing, a.attgenerated <> '' OR a.attidentity <> '',
       coalesce((SELECT sum(pg_relation_filenode(relid)::bigint) FROM pg_partition_tree($1::oid::regclass)), c.relfilenode::bigint)
FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid LEFT JOIN pg_attrdef d ON (d.adrelid, d.adnum) = (c.oid, a.attnum)
WHERE c.oid = $1 AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum`

// alteringQuery has a row while a transaction that may have altered a table, or for the table 0 any
// transaction, still holds its locks. The row says whether the database counts this session as a
// synchronous standby.
const alteringQuery = `
WITH locks AS MATERIALIZED (SELECT * FROM pg_locks WHERE granted)
SELECT EXISTS (SELECT FROM pg_stat_replication WHERE application_name = current_setting('application_name') AND sync_state IN ('sync', 'quorum'))
FROM locks x JOIN locks t USING (virtualtransaction)
WHERE x.transactionid = $1::xid AND ($2::oid = 0 OR t.relation = $2 AND t.mode = 'AccessExclusiveLock')`

// awaitVisible waits until the catalog shows what the transaction that is being streamed has done to a
// table, or for the table 0 until all its work is visible. The server streams a commit before other sessions
// see it, and long before if it waits for a standby.
func (s *session) awaitVisible(ctx context.Context, table uint32) error {
	const interval, attempts = 20 * time.Millisecond, 500
	poll := time.NewTicker(interval)
	defer poll.Stop()
	for attempt := 1; s.message.Xid != 0; attempt++ {
		rows, err := s.sql.Query(ctx, alteringQuery, s.message.Xid, table)
		switch {
		case err != nil || len(rows) == 0:
			return err
		case attempt < attempts:
		case rows[0].Bool(0):
			return nil // the commit may be waiting for this session's confirmation
		default:
			return plugin.Temporary(fmt.Errorf("the transaction %d is in the stream, but its commit has not ended: check the database's synchronous standbys", s.message.Xid))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-poll.C:
		}
	}
	return nil
}

// Describe implements Catalog.
func (s *session) Describe(ctx context.Context, table uint32) (d Description, err error) {
	if err := s.awaitVisible(ctx, table); err != nil {
		return d, err
	}
	indexes, err := s.uniqueIndexes(ctx, table)
	if err != nil {
		return d, err
	}
	d.Indexes = indexes[table]
	rows, err := s.sql.Query(ctx, columnsQuery, table, s.publication, s.version >= firstWithGenerated)
	for _, r := range rows {
		identity := r[5]
		d.Files = uint32(r.Int(13))
		c := Column{NotNull: r.Bool(3), Default: r[4], Column: pgoutput.Column{
			Name: r[0], Type: uint32(r.Int(1)), Modifier: int32(r.Int(2)),
			InIdentity: identity == "f" || identity == "d" && r[7] != "" || identity == "i" && r[8] != "",
		}, Number: int(r.Int(9)), Initial: r[10], HasInitial: r.Bool(11), Computed: r.Bool(12)}
		d.FullIdentity = identity == "f"
		if !r.Bool(6) {
			d.Columns = append(d.Columns, c)
		}
	}
	key := func(place int) (names []string) {
		inKey := slices.DeleteFunc(slices.Clone(rows), func(r postgres.Row) bool { return r[place] == "" })
		slices.SortFunc(inKey, func(a, b postgres.Row) int { return cmp.Compare(a.Int(place), b.Int(place)) })
		for _, r := range inKey {
			names = append(names, r[0])
		}
		return names
	}
	d.PrimaryKey, d.IdentityKey = key(7), key(8)
	return d, err
}

const writtenQuery = `SELECT bool_or(pg_relation_size(leaf.oid) > 0) FROM pg_class c, LATERAL ` + leavesOf + ` WHERE c.oid = $1`

// Written implements Catalog.
func (s *session) Written(ctx context.Context, table uint32) (bool, error) {
	rows, err := s.sql.Query(ctx, writtenQuery, table)
	if err != nil || len(rows) == 0 {
		return false, plugin.Temporary(err) // the table may just have been dropped
	}
	return rows[0].Bool(0), nil
}

// Type implements Catalog.
func (s *session) Type(ctx context.Context, oid uint32, modifier int32) (*pgvalue.Type, error) {
	const firstUserOID = 16384
	key := pgoutput.Column{Type: oid, Modifier: modifier}
	if t := s.builtIn[key]; t != nil {
		return t, nil
	}
	t, _, err := s.sql.Type(ctx, oid, modifier)
	if err == nil && oid < firstUserOID {
		s.builtIn[key] = t
	}
	return t, err
}
