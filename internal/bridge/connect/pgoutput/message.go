package pgoutput

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// LSN is a position in the write-ahead log.
type LSN uint64

// String returns the LSN as PostgreSQL writes it.
func (l LSN) String() string { return fmt.Sprintf("%X/%X", uint32(l>>32), uint32(l)) }

// ParseLSN is the inverse of LSN.String. It returns 0, which is no valid LSN, for any other text.
func ParseLSN(text string) LSN {
	var high, low uint32
	if _, err := fmt.Sscanf(text, "%X/%X", &high, &low); err != nil {
		return 0
	}
	return LSN(high)<<32 | LSN(low)
}

// Kind is the kind of a message.
type Kind byte

// The kinds. Messages of other kinds carry nothing that a connector needs.
const (
	Keepalive Kind = 'k'
	Begin     Kind = 'B'
	Commit    Kind = 'C'
	Origin    Kind = 'O'
	Relation  Kind = 'R'
	Insert    Kind = 'I'
	Update    Kind = 'U'
	Delete    Kind = 'D'
	Truncate  Kind = 'T'
)

// Message is a message of any kind. Only the fields of its kind are valid.
type Message struct {
	Kind Kind
	// LSN is the position of a change, the start of the commit record for Begin, its end for Commit,
	// how far the server has read for Keepalive, and the commit's position at the origin for Origin.
	LSN LSN
	// Xid and Time, the commit's time in microseconds since 1970, belong to Begin.
	Xid  uint32
	Time int64
	// ReplyWanted belongs to Keepalive.
	ReplyWanted bool
	// Table is the OID of the table of a Relation, Insert, Update or Delete. Tables are those of a Truncate.
	Table  uint32
	Tables []uint32
	// Schema, Name and Columns belong to Relation, and Name also to Origin. FullIdentity says that
	// the table's replica identity is the whole row.
	Schema, Name string
	Columns      []Column
	FullIdentity bool
	// Old and New are the rows of a change, and empty if absent. Unless OldIsFull, the columns of Old
	// that are not in the replica identity are null.
	Old, New  []Cell
	OldIsFull bool
}

// Column is a column of a Relation.
type Column struct {
	Name string
	// Type is the OID of the type, and Modifier its length or precision as in pg_attribute.atttypmod.
	Type       uint32
	Modifier   int32
	InIdentity bool
}

// Cell is a column's value in one row.
type Cell struct {
	// Text is nil for NULL, and if the value is Unchanged: stored out of line, and not sent again.
	Text      []byte
	Unchanged bool
}

// epoch is PostgreSQL's zero of time, in microseconds since 1970.
const epoch = 946_684_800_000_000

var errMalformed = errors.New("a message of the replication stream is malformed")

// Decode replaces the message with the contents of a CopyData message. The cells point into b.
func (m *Message) Decode(b []byte) error {
	r := reader{b: b}
	switch r.byte() {
	case 'k':
		m.Kind, m.LSN = Keepalive, LSN(r.uint64())
		r.uint64() // the server's clock
		m.ReplyWanted = r.byte() == 1
	case 'w':
		m.LSN = LSN(r.uint64())
		r.take(16) // the end of the log, and the server's clock
		m.Kind = Kind(r.byte())
		m.decodeBody(&r)
	default:
		return errMalformed
	}
	if r.failed {
		return errMalformed
	}
	return nil
}

func (m *Message) decodeBody(r *reader) {
	switch m.Kind {
	case Begin:
		m.LSN, m.Time, m.Xid = LSN(r.uint64()), int64(r.uint64())+epoch, r.uint32()
	case Commit:
		r.take(9) // flags, and the start of the commit record
		m.LSN = LSN(r.uint64())
	case Origin:
		m.LSN, m.Name = LSN(r.uint64()), r.string()
	case Relation:
		m.Table, m.Schema, m.Name, m.FullIdentity, m.Columns = r.uint32(), r.string(), r.string(), r.byte() == 'f', nil
		for n := r.uint16(); n > 0 && !r.failed; n-- {
			m.Columns = append(m.Columns, Column{InIdentity: r.byte()&1 == 1, Name: r.string(), Type: r.uint32(), Modifier: int32(r.uint32())})
		}
	case Insert, Update, Delete:
		m.decodeChange(r)
	case Truncate:
		n := r.uint32()
		r.byte() // CASCADE and RESTART IDENTITY
		for m.Tables = m.Tables[:0]; n > 0 && !r.failed; n-- {
			m.Tables = append(m.Tables, r.uint32())
		}
	case Keepalive:
		r.failed = true
	}
}

func (m *Message) decodeChange(r *reader) {
	m.Table, m.Old, m.New = r.uint32(), m.Old[:0], m.New[:0]
	tag := r.byte()
	m.OldIsFull = tag == 'O'
	if m.Kind != Insert && (tag == 'K' || tag == 'O') {
		m.Old = r.row(m.Old)
		if m.Kind == Delete {
			return
		}
		tag = r.byte()
	}
	if tag != 'N' || m.Kind == Delete {
		r.failed = true
	}
	m.New = r.row(m.New)
}

// AppendStatus appends the contents of a standby status update. The server then frees the log before
// confirmed. With askReply it answers with a Keepalive.
func AppendStatus(dst []byte, confirmed LSN, now time.Time, askReply bool) []byte {
	dst = append(dst, 'r')
	for range 3 { // written, flushed and applied
		dst = binary.BigEndian.AppendUint64(dst, uint64(confirmed))
	}
	dst = binary.BigEndian.AppendUint64(dst, uint64(now.UnixMicro()-epoch))
	if askReply {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// reader reads big-endian fields. Past the end it returns zeros and sets failed.
type reader struct {
	b      []byte
	failed bool
}

var zeros [16]byte

func (r *reader) take(n int) []byte {
	if n < 0 || n > len(r.b) {
		r.b, r.failed = nil, true
		return zeros[:]
	}
	taken := r.b[:n:n]
	r.b = r.b[n:]
	return taken
}

func (r *reader) byte() byte     { return r.take(1)[0] }
func (r *reader) uint16() uint16 { return binary.BigEndian.Uint16(r.take(2)) }
func (r *reader) uint32() uint32 { return binary.BigEndian.Uint32(r.take(4)) }
func (r *reader) uint64() uint64 { return binary.BigEndian.Uint64(r.take(8)) }

func (r *reader) string() string {
	s := string(r.take(bytes.IndexByte(r.b, 0)))
	r.byte()
	return s
}

func (r *reader) row(cells []Cell) []Cell {
	for n := r.uint16(); n > 0 && !r.failed; n-- {
		switch r.byte() {
		case 'n':
			cells = append(cells, Cell{})
		case 'u':
			cells = append(cells, Cell{Unchanged: true})
		case 't':
			cells = append(cells, Cell{Text: r.take(int(int32(r.uint32())))})
		default:
			r.failed = true
		}
	}
	return cells
}
