package pgsink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// pool implements Database with a bounded number of connections. Each call is one transaction, and
// leaves no state in the session, so a transaction pooler may stand in between.
type pool struct {
	endpoint *postgres.Endpoint
	host     *plugin.Host
	owner    string
	offsets  Name
	// lacksFingerprints says that the table of offsets has only the columns of earlier releases, and cannot get the others.
	lacksFingerprints atomic.Bool
	// places has an entry for each connection that may be opened: nil, or an idle connection.
	places chan *postgres.Conn
}

func newPool(endpoint *postgres.Endpoint, host *plugin.Host, owner, schema string, size int) *pool {
	const maxConnections = 64
	p := &pool{
		endpoint: endpoint,
		host:     host,
		owner:    owner,
		offsets:  Name{schema, postgres.OffsetsTable},
		places:   make(chan *postgres.Conn, min(max(size, 1), maxConnections)),
	}
	for range cap(p.places) {
		p.places <- nil
	}
	return p
}

// Close implements Database. It waits for the calls in progress.
func (p *pool) Close() error {
	for range cap(p.places) {
		(<-p.places).Close()
	}
	return nil
}

// begin starts a transaction that cannot keep its locks for long if this node dies or freezes.
const begin = "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = '10s'; SET LOCAL statement_timeout = '50s'"

func (p *pool) transact(ctx context.Context, work func(*postgres.Conn) error) (err error) {
	var conn *postgres.Conn
	select {
	case conn = <-p.places:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { p.places <- conn }()
	// The server may have closed an idle connection.
	if conn == nil || conn.Run(ctx, begin) != nil {
		conn.Close()
		if conn, err = p.endpoint.Connect(ctx, p.host, map[string]string{"application_name": "polylog sink"}); err != nil {
			return err
		}
		err = conn.Run(ctx, begin)
	}
	if err == nil {
		err = work(conn)
	}
	if err == nil {
		err = conn.Run(ctx, "COMMIT")
	}
	if err != nil && (plugin.IsTemporary(err) || conn.Run(ctx, "ROLLBACK") != nil) {
		conn.Close()
		conn = nil
	}
	return err
}

const rightsQuery = `
SELECT CASE WHEN t IS NOT NULL THEN (SELECT bool_and(has_table_privilege(t, r)) FROM unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) r)
            ELSE (SELECT has_schema_privilege(oid, 'CREATE') FROM pg_catalog.pg_namespace WHERE nspname = coalesce(nullif($2, ''), current_schema())) END,
       current_setting('transaction_read_only')::bool
FROM to_regclass($1) t`

// Check implements Database.
func (p *pool) Check(ctx context.Context) error {
	return p.transact(ctx, func(conn *postgres.Conn) error {
		rows, err := conn.Query(ctx, rightsQuery, p.offsets.sql(), p.offsets.Schema)
		switch {
		case err != nil:
			return err
		case len(rows) != 1 || !rows[0].Bool(0):
			return fmt.Errorf("the user can neither create nor write the table %s, which holds the offsets: grant CREATE on its schema", p.offsets.sql())
		case rows[0].Bool(1):
			return errors.New("the server is read-only: connect to the primary")
		}
		return nil
	})
}

// exists reports whether a table exists. If not, no other task creates it until this transaction ends.
func exists(ctx context.Context, conn *postgres.Conn, name Name) (bool, error) {
	if _, err := conn.Query(ctx, "SELECT pg_advisory_xact_lock(hashtext('polylog'), hashtext($1))", name.Table); err != nil {
		return false, err
	}
	// Unlike to_regclass, a query of the catalog sees at once what the lock's last holder has created.
	rows, err := conn.Query(ctx, "SELECT FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace "+
		"WHERE c.relname = $1 AND (n.nspname = $2 OR $2 = '' AND n.nspname = ANY (current_schemas(false)))", name.Table, name.Schema)
	return len(rows) > 0, err
}

// Write implements Database.
func (p *pool) Write(ctx context.Context, owner string, moves []Move, statements []*Statement) error {
	// The parameters are built first, so that the transaction is not idle meanwhile.
	commands := commandsOf(statements)
	batch := batchOf(commands)
	tables, written, locks := askVersions(batch, statements), tablesOf(statements), locksOf(statements)
	err := p.transact(ctx, func(conn *postgres.Conn) error {
		for i := range moves {
			if err := p.move(ctx, conn, owner, &moves[i], written); err != nil {
				return err
			}
		}
		ctx, cancel := context.WithTimeout(ctx, postgres.StatementTimeout)
		defer cancel()
		if locks != nil {
			if err := conn.Driver.ExecBatch(ctx, batchOf(locks)).Close(); err != nil {
				return postgres.Classify(err)
			}
		}
		results, err := conn.Driver.ExecBatch(ctx, batch).ReadAll()
		done := len(slices.DeleteFunc(results, func(r *pgconn.Result) bool { return r.Err != nil }))
		if postgres.Code(err) != "" && done < len(commands) && len(commands[done]) == 1 {
			return commands[done][0].failure(postgres.Classify(err))
		} else if err != nil {
			return postgres.Classify(err)
		}
		return checkResults(results, commands, tables)
	})
	if postgres.RefusesData(err) {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return err
}
