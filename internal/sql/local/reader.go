package local

import (
	"encoding/binary"
	"math"
	"unsafe"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// partition is a source's partition or an inbox. Its methods are those of Topics.
type partition interface {
	bounds() (start, end record.Offset, err error)
	read(from record.Offset, maxBytes int, visit func(batch []byte) bool) (next record.Offset, err error)
}

// topicPartition is a source's partition.
type topicPartition struct {
	topics Topics
	topic  string
	number int
}

func (p topicPartition) bounds() (start, end record.Offset, err error) {
	return p.topics.Bounds(p.topic, p.number)
}

func (p topicPartition) read(from record.Offset, maxBytes int, visit func([]byte) bool) (record.Offset, error) {
	return p.topics.Read(p.topic, p.number, from, maxBytes, visit)
}

// reader implements exec.Input. It copies what it reads, decompressed, so that a step can end anywhere
// and the next one need not read or parse a batch again.
type reader struct {
	partition partition
	// until is the offset at which the input ends for this task, and committed is Next as of the last commit.
	until, committed record.Offset
	lost             int64
	// window holds the next records. Those before at are consumed.
	window []record.Record
	at     int
	// next is the offset from which the records after the window continue.
	next record.Offset
	// unparsed holds the batches after the window, and after is the offset that follows them.
	unparsed []unparsedBatch
	after    record.Offset
	buffer   []byte
}

// unparsedBatch is the rest of a batch: header.Count records in body.
type unparsedBatch struct {
	header  record.Header
	body    []byte
	damaged bool
}

// rewind goes back to the last commit.
func (c *reader) rewind() {
	c.window, c.at, c.unparsed, c.buffer, c.next = nil, 0, nil, nil, c.committed
}

// bufferBytes returns the memory of the reader's buffers.
func (c *reader) bufferBytes() int {
	return cap(c.buffer) + cap(c.window)*int(unsafe.Sizeof(record.Record{})) + cap(c.unparsed)*int(unsafe.Sizeof(unparsedBatch{}))
}

// freeBuffers frees the buffers if all their records are consumed.
func (c *reader) freeBuffers() {
	if c.at == len(c.window) && len(c.unparsed) == 0 {
		c.window, c.at, c.unparsed, c.buffer = nil, 0, nil, nil
	}
}

// Peek implements exec.Input.
func (c *reader) Peek(limit int) ([]record.Record, error) {
	for c.at == len(c.window) {
		c.window, c.at = c.window[:0], 0
		if len(c.unparsed) == 0 {
			if atEnd, err := c.read(); atEnd || err != nil {
				return nil, err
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
	}
	return c.window[c.at:min(len(c.window), c.at+limit)], nil
}

// Advance implements exec.Input.
func (c *reader) Advance(n int) { c.at += n }

// Next implements exec.Input.
func (c *reader) Next() record.Offset {
	if c.at < len(c.window) {
		return c.window[c.at].Offset
	}
	return c.next
}

// HighWatermark implements exec.Input.
func (c *reader) HighWatermark() record.Offset {
	_, end, err := c.partition.bounds()
	if err != nil {
		return math.MaxInt64
	}
	return end
}

// Lost implements exec.Input.
func (c *reader) Lost() int64 { return c.lost }

// TakeCompaction implements exec.Input. Only persistent queries report incidents.
func (*reader) TakeCompaction() exec.Compaction { return exec.Compaction{} }

// read fetches the next batches.
func (c *reader) read() (atEnd bool, err error) {
	start, end, err := c.partition.bounds()
	if err != nil {
		return false, err
	}
	start = min(start, c.until)
	if c.next < start {
		c.lost, c.next = c.lost+int64(start-c.next), start
	}
	if c.next >= min(end, c.until) {
		return true, nil
	}
	c.buffer = c.buffer[:0]
	c.after, err = c.partition.read(c.next, readBytes, c.keep)
	if err == nil && c.after <= c.next {
		err = exec.ErrNotYet
	}
	if err != nil {
		c.unparsed = nil
	}
	return false, err
}

// keep copies one batch, and reports whether there is room for another.
func (c *reader) keep(batch []byte) bool {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return true
	}
	start := len(c.buffer)
	c.buffer, err = h.Inflate(c.buffer, batch[record.HeaderSize:])
	c.unparsed = append(c.unparsed, unparsedBatch{header: h, body: c.buffer[start:], damaged: err != nil})
	return len(c.buffer) < readBytes
}

// parse moves records from b to the window until that is full, and reports whether b is used up.
func (c *reader) parse(b *unparsedBatch) bool {
	part, body := b.header, b.body
	if room := int32(types.BatchRows - len(c.window)); part.Count > room {
		part.Count, body = room, leadingRecords(body, int(room))
	}
	if b.damaged || part.Records(body, c.add) != nil {
		// The broker stores a batch without looking at its records, so a producer can cause this.
		_ = c.add(record.Record{Offset: part.LastOffset(), Timestamp: exec.DamagedTime})
		return true
	}
	b.header.Count, b.body = b.header.Count-part.Count, b.body[len(body):]
	return b.header.Count == 0
}

func (c *reader) add(r record.Record) error {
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
