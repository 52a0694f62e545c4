package pgcdc

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/polylog-mq/polylog/internal/bridge/connect/pgoutput"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// slotQuery reads invalidation_reason through JSON, because only PostgreSQL 17 and later have that column, and
// likewise failover. A standby that copies slots has a physical slot, in which it holds back the catalog.
const slotQuery = `
SELECT s.plugin = 'pgoutput' AND s.database = current_database(), s.wal_status = 'lost' OR to_jsonb(s) ->> 'invalidation_reason' IS NOT NULL,
       s.confirmed_flush_lsn, CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_lsn() - s.restart_lsn END, s.active_pid, a.application_name,
       (to_jsonb(s) ->> 'failover')::bool AND current_setting('synchronized_standby_slots', true) = ''
         AND EXISTS (SELECT FROM pg_replication_slots WHERE slot_type = 'physical' AND catalog_xmin IS NOT NULL)
FROM pg_replication_slots s LEFT JOIN pg_stat_activity a ON a.pid = s.active_pid WHERE s.slot_name = $1`

// Slot implements Slots.
func (s *session) Slot(ctx context.Context) (*Slot, error) {
	rows, err := s.sql.Query(ctx, slotQuery, s.slot)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	r := rows[0]
	return &Slot{
		Usable:        r.Bool(0),
		Lost:          r.Bool(1),
		Confirmed:     pgoutput.ParseLSN(r[2]),
		RetainedBytes: r.Int(3),
		Reader:        int(r.Int(4)),
		Application:   r[5],
		Unguarded:     r.Bool(6),
	}, nil
}

// CreateSlot implements Slots.
func (s *session) CreateSlot(ctx context.Context) (LSN, error) {
	const firstWithFailover = 170000
	options := "EXPORT_SNAPSHOT"
	if s.version >= firstWithFailover {
		options = "(SNAPSHOT 'export', FAILOVER true)"
	}
	r, err := s.replication.Command(ctx, "CREATE_REPLICATION_SLOT "+postgres.Quote(s.slot)+" LOGICAL pgoutput "+options, 3)
	if err != nil {
		return 0, plugin.Temporary(fmt.Errorf("create the slot %q: %w", s.slot, err)) // a deposed task may have been faster
	}
	s.exported, s.exportedAt = r[2], pgoutput.ParseLSN(r[1])
	return s.exportedAt, nil
}

// Evict implements Slots.
func (s *session) Evict(ctx context.Context, slot *Slot) error {
	_, err := s.sql.Query(ctx, "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE pid = $1 AND application_name = $2", slot.Reader, slot.Application)
	return plugin.Temporary(err)
}

// Start implements Stream. The stream ends with the context.
func (s *session) Start(ctx context.Context, from LSN) error {
	if s.replication == nil { // the server streams only once on a connection
		if err := s.connectReplication(ctx); err != nil {
			return plugin.Temporary(err)
		}
	}
	// The driver would watch a context and set a deadline for each message.
	if err := s.replication.Driver.SyncConn(ctx); err != nil {
		return postgres.Classify(err)
	}
	hijacked, err := s.replication.Driver.Hijack()
	if err != nil {
		return postgres.Classify(err)
	}
	conn := hijacked.Conn
	s.replication = nil
	s.reader = reader{conn: conn, buf: make([]byte, 0, readBytes), stop: context.AfterFunc(ctx, func() { _ = conn.Close() })}
	command := fmt.Sprintf("START_REPLICATION SLOT %s LOGICAL %v (proto_version '1', publication_names %s)",
		postgres.Quote(s.slot), from, postgres.Literal(postgres.Quote(s.publication)))
	if err := s.send(&pgproto3.Query{String: command}); err != nil {
		return err
	}
	for {
		switch kind, _, err := s.next(postgres.StatementTimeout); {
		case err != nil:
			return err
		case kind == 0:
			return plugin.Temporary(errors.New("the database does not start the replication stream"))
		case kind == 'W': // CopyBothResponse
			return nil
		}
	}
}

const (
	readBytes   = 256 << 10
	headerBytes = 5
	sendTimeout = 30 * time.Second
)

// reader is the replication connection while it streams.
type reader struct {
	conn net.Conn
	stop func() bool
	// interrupted is nil without an Interrupter.
	interrupted *atomic.Bool
	// buf[start:] has been read from the network, and not yet been returned.
	buf     []byte
	start   int
	message pgoutput.Message
}

// Stop implements Stream.
func (r *reader) Stop() {
	if r.conn != nil {
		r.stop()
		_ = r.conn.Close()
	}
	*r = reader{}
}

func (r *reader) send(m pgproto3.FrontendMessage) error {
	encoded, err := m.Encode(nil)
	if err == nil {
		err = r.conn.SetWriteDeadline(time.Now().Add(sendTimeout))
	}
	if err == nil {
		_, err = r.conn.Write(encoded)
	}
	return streamError(err)
}

func streamError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("read the replication slot: %w", postgres.Classify(err))
}

// Confirm implements Stream.
func (r *reader) Confirm(upTo LSN, askReply bool) error {
	return r.send(&pgproto3.CopyData{Data: pgoutput.AppendStatus(nil, upTo, time.Now(), askReply)})
}

// Receive implements Stream.
func (r *reader) Receive(wait time.Duration) (*pgoutput.Message, error) {
	for {
		switch kind, body, err := r.next(wait); {
		case err != nil || kind == 0:
			return nil, err
		case kind == 'd':
			return &r.message, r.message.Decode(body)
		case kind == 'c' || kind == 'C': // CopyDone or CommandComplete
			return nil, streamError(errors.New("the database is shutting down"))
		}
	}
}

// Interrupter implements Stream.
func (r *reader) Interrupter() func() {
	conn, interrupted := r.conn, new(atomic.Bool)
	r.interrupted = interrupted
	return func() {
		interrupted.Store(true)              // for a read that is about to set its own deadline
		_ = conn.SetReadDeadline(time.Now()) // it fails only after Stop
	}
}

// next returns a message of the wire protocol, or the kind 0 if none is complete within the given time.
func (r *reader) next(wait time.Duration) (kind byte, body []byte, err error) {
	for {
		unread, size := r.buf[r.start:], headerBytes
		if len(unread) >= headerBytes {
			length := binary.BigEndian.Uint32(unread[1:])
			if length > postgres.MaxMessageBytes {
				return 0, nil, postgres.ErrRowTooLarge
			}
			size = max(size, 1+int(length))
		}
		if len(unread) >= size {
			r.start += size
			kind, body = unread[0], unread[headerBytes:size]
			if kind == 'E' {
				return 0, nil, serverError(body)
			}
			return kind, body, nil
		}
		if wait <= 0 {
			return 0, nil, nil
		}
		if err := r.fill(size, wait); errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, nil, nil
		} else if err != nil {
			return 0, nil, streamError(err)
		}
	}
}

// fill makes room for a message of the given size, and reads once.
func (r *reader) fill(size int, wait time.Duration) error {
	unread := r.buf[r.start:]
	if room := max(size, readBytes); room != cap(r.buf) {
		r.buf = append(make([]byte, 0, room), unread...)
	} else if r.start > 0 {
		r.buf = append(r.buf[:0], unread...)
	}
	r.start = 0
	if err := r.conn.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return err
	}
	if r.interrupted != nil && r.interrupted.Swap(false) {
		return os.ErrDeadlineExceeded
	}
	n, err := r.conn.Read(r.buf[len(r.buf):cap(r.buf)])
	r.buf = r.buf[:len(r.buf)+n]
	if n > 0 {
		return nil
	}
	return err
}

func serverError(body []byte) error {
	var response pgproto3.ErrorResponse
	if err := response.Decode(body); err != nil {
		return streamError(err)
	}
	err := streamError(pgconn.ErrorResponseToPgError(&response))
	if response.Code == "42704" && strings.Contains(response.Message, "publication") {
		return fmt.Errorf("%w; the publication must be older than the slot's position: drop the slot, and %s", err, afterSlotGap)
	}
	return err
}
