package exec

import (
	"encoding/binary"
	"math"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// damagedTime is the timestamp of the record that stands for the unreadable rest of a batch.
const damagedTime = math.MinInt64

// cursor reads the records of one input. It copies what it reads, decompressed, so that a step can
// end anywhere and the next one need not read or parse a batch again.
type cursor struct {
	input int
	// until is the offset at which the input ends for this task.
	until record.Offset
	// window holds the next records. Those before at are done.
	window []record.Record
	at     int
	// next is the offset from which the records after the window continue.
	next record.Offset
	// unparsed holds the batches after the window, and after is the offset that follows them.
	unparsed []unparsedBatch
	after    record.Offset
	buffer   []byte
	// atEnd means that the last fill found nothing to read.
	atEnd bool
	// removed counts the offsets that the last fill skipped, because they were before the log start.
	removed int64
}

// unparsedBatch is the rest of a batch: header.Count records in body.
type unparsedBatch struct {
	header  record.Header
	body    []byte
	damaged bool
}

func newCursor(input int, from, until record.Offset) cursor {
	return cursor{input: input, next: from, after: from, until: until}
}

// seek moves a cursor that has not been filled.
func (c *cursor) seek(to record.Offset) { c.next, c.after = to, to }

// offset returns the offset from which a new owner of the task continues.
func (c *cursor) offset() record.Offset {
	if c.at < len(c.window) {
		return c.window[c.at].Offset
	}
	return c.next
}

// head returns the next record, or nil if the window is used up.
func (c *cursor) head() *record.Record {
	if c.at < len(c.window) {
		return &c.window[c.at]
	}
	return nil
}

// fill replaces a window that is used up, which invalidates its records. The new window may be empty
// although the input has more: see atEnd.
func (c *cursor) fill(env Env) error {
	c.removed = 0
	if c.at < len(c.window) {
		return nil
	}
	c.window, c.at, c.atEnd = c.window[:0], 0, false
	if len(c.unparsed) == 0 {
		if err := c.read(env); err != nil {
			return err
		}
	}
	for len(c.unparsed) > 0 && len(c.window) < types.BatchRows {
		if c.parse(&c.unparsed[0]) {
			c.unparsed = c.unparsed[1:]
		}
	}
	if len(c.unparsed) == 0 {
		c.next = max(c.next, min(c.after, c.until))
	}
	return nil
}

func (c *cursor) read(env Env) error {
	start, end, err := env.Bounds(c.input)
	if err != nil {
		return err
	}
	if start = min(start, c.until); c.next < start {
		c.removed, c.next = int64(start-c.next), start
	}
	c.after = c.next
	if c.next >= min(end, c.until) {
		c.atEnd = true
		if cap(c.buffer) > keptBufferBytes {
			c.buffer, c.window, c.unparsed = nil, nil, nil
		}
		return nil
	}
	c.buffer = c.buffer[:0]
	after, err := env.Read(c.input, c.next, readBytes, c.keep)
	if err == nil && after <= c.next {
		err = ErrNotYet
	}
	if err != nil {
		c.unparsed = nil
		return err
	}
	c.after = after
	return nil
}

// keep copies one batch, and reports whether there is room for another.
func (c *cursor) keep(batch []byte) bool {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return true
	}
	start, body, damaged := len(c.buffer), batch[record.HeaderSize:], false
	if codec := h.Codec(); codec == record.None {
		c.buffer = append(c.buffer, body...)
	} else if buffer, err := record.Decompress(c.buffer, codec, body); err == nil {
		c.buffer, h.Attributes = buffer, h.Attributes&^uint16(codec)
	} else {
		damaged = true
	}
	c.unparsed = append(c.unparsed, unparsedBatch{header: h, body: c.buffer[start:], damaged: damaged})
	return len(c.buffer) < readBytes
}

// parse moves records from b to the window until that is full, and reports whether b is used up.
func (c *cursor) parse(b *unparsedBatch) bool {
	part, body := b.header, b.body
	if room := int32(types.BatchRows - len(c.window)); part.Count > room {
		part.Count, body = room, leadingRecords(body, int(room))
	}
	if b.damaged || part.Records(body, c.add) != nil {
		// The broker stores a batch without looking at its records, so a producer can cause this.
		_ = c.add(record.Record{Offset: part.LastOffset(), Timestamp: damagedTime})
		return true
	}
	b.header.Count, b.body = b.header.Count-part.Count, b.body[len(body):]
	return b.header.Count == 0
}

func (c *cursor) add(r record.Record) error {
	if r.Offset >= c.next && r.Offset < c.until {
		c.window, c.next = append(c.window, r), r.Offset+1
	}
	return nil
}

// leadingRecords returns the bytes of the first n records, or all bytes if they are malformed.
func leadingRecords(body []byte, n int) []byte {
	at := 0
	for range n {
		size, width := binary.Varint(body[at:])
		if width <= 0 || size < 0 || size > int64(len(body)-at-width) {
			return body
		}
		at += width + int(size)
	}
	return body[:at]
}
