package sql

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
	"unsafe"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Printer is a running PRINT. It is used like Rows.
type Printer struct {
	// ID can be passed to Session.CloseQuery.
	ID    string
	Topic string

	running *running
	keys    keyPrinter
	// offsets has the next offset to read in each partition, and turn the partition that is read next.
	offsets []record.Offset
	turn    int
	// One record in interval is printed. skip counts down to the next one, and left to the LIMIT.
	interval, skip, left int64
	batch                []Printed
	bytes                int
}

// Printed is a record as PRINT shows it.
type Printed struct {
	Partition int32
	Offset    record.Offset
	// Timestamp is in ms since 1970.
	Timestamp int64
	// Key and Value are text: JSON for a record with a registered schema, the bytes themselves if
	// they are text, hexadecimal after "0x" if they are not, and "<null>" for null. A key may also be a
	// number, and have a window: "[key@start/end]", where the end is "-" except in a session.
	Key, Value string
	// KeyFormat and ValueFormat name what Key and Value were read as: "AVRO", "PROTOBUF", "JSON_SR",
	// "JSON", "KAFKA_STRING" or "BYTES", and "" for null. A key also has those like "KAFKA_INT" and "SESSION(JSON)".
	KeyFormat, ValueFormat string
}

// String returns the record as one line: "rowtime: ..., key: ..., value: ..., partition: ...".
func (p *Printed) String() string {
	line := fmt.Sprintf("rowtime: %s Z, key: %s, value: %s, partition: %d",
		time.UnixMilli(p.Timestamp).UTC().Format("2006/01/02 15:04:05.000"), p.Key, p.Value, p.Partition)
	return strings.NewReplacer("\n", `\n`, "\r", `\r`).Replace(line)
}

// Print starts a PRINT, as Query starts a SELECT. The caller must call Printer.Close.
func (s *Session) Print(ctx context.Context, statement Statement) (*Printer, error) {
	p := &Printer{}
	if err := s.attempt(statement.Text, func() error { return p.open(ctx, s, statement) }); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

func (p *Printer) open(ctx context.Context, s *Session, statement Statement) error {
	tree, ok := statement.Tree.(*syntax.Print)
	if !ok {
		return errorf(Invalid, statement.Tree, "the statement is not a PRINT")
	}
	if err := s.authorize(access.Consume, tree.Topic); err != nil {
		return err
	}
	b := s.engine.broker
	found, err := b.Lookup(func() bool { return b.Metadata.TopicOf(s.tenant, tree.Topic) != nil })
	if err != nil {
		return err
	} else if !found {
		return errorf(NotFound, tree, "there is no topic %s; SHOW TOPICS lists them, and their case matters", syntax.QuoteString(tree.Topic))
	}
	if p.running, err = s.start(ctx, Query{Text: statement.Text}, 0, []string{tree.Topic}, false); err != nil {
		return err
	}
	p.ID, p.Topic, p.interval, p.left = p.running.info.ID, tree.Topic, tree.Interval, math.MaxInt64
	if tree.Limit != nil {
		p.left = *tree.Limit
	}
	p.keys, err = newKeyPrinter(s.engine.definitions(s.tenant), p.Topic, p.running.logs)
	for l := p.running.logs; !tree.FromBeginning && len(p.offsets) < l.partitions && err == nil; {
		var end record.Offset
		err = p.running.retry(func() (err error) {
			_, end, err = l.Bounds(p.Topic, len(p.offsets))
			return err
		})
		p.offsets = append(p.offsets, end)
	}
	return err
}

// step reads once from the next partition that has records.
func (p *Printer) step(now int64) (local.Status, error) {
	l, status := p.running.logs, local.Status{WakeAt: exec.Never}
	partitions, err := l.Partitions(p.Topic)
	if err != nil {
		return status, err
	}
	p.offsets = append(p.offsets, make([]record.Offset, partitions-len(p.offsets))...)
	for i := 0; i < partitions && !status.More && p.left > 0; i++ {
		status.More, err = p.read(p.turn)
		if errors.Is(err, exec.ErrNotYet) {
			status.WakeAt = now + retryInterval.Milliseconds()
		} else if err != nil {
			return status, err
		}
		p.turn = (p.turn + 1) % partitions
	}
	if p.left <= 0 {
		return local.Status{Done: true, LimitReached: true}, nil
	}
	return status, nil
}

// read prints the next records of a partition, and reports whether it has advanced.
func (p *Printer) read(partition int) (advanced bool, err error) {
	l := p.running.logs
	start, end, err := l.Bounds(p.Topic, partition)
	from := max(start, p.offsets[partition])
	if err != nil || from >= end {
		return false, err
	}
	next, err := l.readRecords(p.Topic, partition, from, func(r *record.Record) bool {
		return p.left > 0 && p.bytes < batchBytes && p.add(partition, r)
	})
	if err == nil && next <= from {
		err = exec.ErrNotYet
	}
	if err != nil {
		return false, err
	}
	p.offsets[partition] = next
	return true, nil
}

// add prints or skips a record. It returns false if the record's schema must first be looked up.
func (p *Printer) add(partition int, r *record.Record) bool {
	if p.skip > 0 {
		p.skip--
		return true
	}
	l, out := p.running.logs, Printed{Partition: int32(partition), Offset: r.Offset, Timestamp: r.Timestamp}
	keyID, _ := r.Headers.Get(schema.KeyIDHeader)
	valueID, _ := r.Headers.Get(schema.ValueIDHeader)
	out.Key, out.KeyFormat = p.keys.printable(keyID, r.Key)
	out.Value, out.ValueFormat = printable(l, valueID, r.Value)
	if l.schemasWanted {
		return false
	}
	p.batch, p.bytes = append(p.batch, out), p.bytes+int(unsafe.Sizeof(out))+len(out.Key)+len(out.Value)
	p.skip, p.left = p.interval-1, p.left-1
	return true
}

// printable returns a key or a value as text, and the name of its format.
func printable(schemas format.Schemas, idHeader, data []byte) (text, formatName string) {
	if data == nil {
		return "<null>", ""
	}
	if ref, payload, found := schema.CutRef(idHeader, data); found {
		if c, err := schemas.Schema(ref); err == nil {
			if decoded, err := c.Decode(payload); err == nil {
				return string(decoded), string(format.OfSchema(c))
			}
		}
	}
	text = string(data)
	switch {
	case !utf8.Valid(data) || strings.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }):
		return "0x" + hex.EncodeToString(data), bytesFormat
	case json.Valid(data):
		return text, string(format.JSON)
	}
	return text, "KAFKA_STRING"
}

func (p *Printer) buffered() (rows, bytes int) { return len(p.batch), p.bytes }

func (p *Printer) heldBytes() int { return p.bytes }

func (*Printer) freeBuffers() {}

func (*Printer) progress() (exec.Counters, int64) { return exec.Counters{}, 0 }

// Next waits for at least one record, and returns false when the PRINT has ended.
func (p *Printer) Next() bool {
	p.batch, p.bytes = nil, 0
	if p.running.next(p) {
		return true
	}
	p.batch = nil
	p.Close()
	return false
}

// Output returns the means to account for the encoded records.
func (p *Printer) Output() Output { return Output{p.running} }

// Batch returns the records that Next has found. The slice is valid until the next call of Next.
func (p *Printer) Batch() []Printed { return p.batch }

// Err returns the error that has ended the PRINT, or nil.
func (p *Printer) Err() error { return p.running.err }

// End says why the PRINT has ended without an error.
func (p *Printer) End() End { return p.running.end }

// Close ends the PRINT. It may be called more than once.
func (p *Printer) Close() {
	if p.running != nil {
		p.running.close()
	}
}
