package kafka

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/record"
)

// Every format starts with an offset and a length, and has its magic byte at the same place.
const (
	prefixBytes = 12
	magicAt     = 16
)

// cut splits off the first batch or message of b. It returns nil if b ends inside it, as a
// response may.
func cut(b []byte) (first, rest []byte, err error) {
	if len(b) <= magicAt {
		return nil, nil, nil
	}
	n := int64(int32(binary.BigEndian.Uint32(b[8:]))) + prefixBytes
	switch {
	case n <= magicAt:
		return nil, nil, fmt.Errorf("%w: its length is %d", record.ErrCorrupt, n)
	case n > int64(len(b)):
		return nil, nil, nil
	}
	return b[:n], b[n:], nil
}

// wholeBatches checks the batches of a fetch at an offset, and returns them with the offset that
// follows. The result aliases b unless older formats were converted. A bad batch ends the result,
// and is an error once it comes first.
func wholeBatches(b []byte, offset record.Offset) (batches []byte, next record.Offset, err error) {
	var converted bool
	for next = offset; ; {
		var batch []byte
		var h record.Header
		start := b
		batch, b, err = cut(b)
		if batch == nil {
			break
		}
		old := batch[magicAt] < record.Magic
		if old {
			batch, err = convert(batch)
		}
		if err == nil {
			h, err = record.Validate(batch, record.Checks{})
		}
		if err == nil && (h.BaseOffset < 0 || h.LastOffset()+1 <= h.BaseOffset || len(batches) > 0 && h.BaseOffset < next) {
			err = fmt.Errorf("%w: it starts at offset %d", record.ErrInvalid, h.BaseOffset)
		}
		if err != nil {
			break
		}
		switch {
		case h.LastOffset() < next:
			continue
		case old || converted:
			if !converted {
				batches, converted = slices.Clone(batches), true
			}
			batches = append(batches, batch...)
		case len(batches) == 0:
			batches = start[:len(batch)]
		default:
			batches = batches[:len(batches)+len(batch)]
		}
		next = h.LastOffset() + 1
	}
	if err != nil && len(batches) == 0 {
		return nil, offset, fmt.Errorf("%w at offset %d: %w", source.ErrUnreadable, offset, err)
	}
	return batches, next, nil
}

// message is a message of format 0 or 1:
//
//	offset:8 length:4 crc:4 magic:1 attributes:1 [timestamp:8] keyLength:4 key valueLength:4 value
//
// The value of a compressed message is a sequence of messages, and its offset is that of the last.
type message struct {
	record.Record
	magic, attributes byte
}

// The bits of message.attributes, which mean the same in a batch.
const (
	codecBits     = 0x07
	appendTimeBit = 0x08
)

func parseMessage(b []byte) (m message, err error) {
	if len(b) < magicAt+2 || b[magicAt] >= record.Magic || crc32.ChecksumIEEE(b[magicAt:]) != binary.BigEndian.Uint32(b[prefixBytes:]) {
		return m, fmt.Errorf("%w: a message of an old format has a wrong checksum", record.ErrCorrupt)
	}
	m.Offset, m.Timestamp = record.Offset(binary.BigEndian.Uint64(b)), record.NoTimestamp
	m.magic, m.attributes, b = b[magicAt], b[magicAt+1], b[magicAt+2:]
	if m.magic == 1 && len(b) >= 8 {
		m.Timestamp, b = int64(binary.BigEndian.Uint64(b)), b[8:]
	}
	for _, field := range []*[]byte{&m.Key, &m.Value} {
		if len(b) < 4 || int(int32(binary.BigEndian.Uint32(b))) > len(b)-4 {
			return m, record.ErrTruncated
		}
		n := int(int32(binary.BigEndian.Uint32(b)))
		b = b[4:]
		if n >= 0 {
			*field, b = b[:n], b[n:]
		}
	}
	return m, nil
}

// convert returns a message of format 0 or 1 as a batch with the same offsets, timestamps and codec.
func convert(b []byte) ([]byte, error) {
	outer, err := parseMessage(b)
	if err != nil {
		return nil, err
	}
	codec, records := record.Codec(outer.attributes&codecBits), []record.Record{outer.Record}
	if codec != record.None {
		if records, err = outer.unwrap(codec); err != nil {
			return nil, err
		}
	}
	h := record.Template(codec)
	h.BaseOffset, h.Attributes = records[0].Offset, uint16(outer.attributes&(codecBits|appendTimeBit))
	var builder record.Builder
	builder.Reset(h)
	for _, r := range records {
		if err := builder.AddAt(r); err != nil {
			return nil, err
		}
	}
	return builder.Batch()
}

// unwrap returns the records of a compressed message, at least one.
func (m *message) unwrap(codec record.Codec) (records []record.Record, err error) {
	rest, err := record.Decompress(nil, codec, m.Value)
	if err != nil {
		return nil, err
	}
	for len(rest) > 0 || len(records) == 0 {
		var b []byte
		if b, rest, err = cut(rest); err != nil {
			return nil, err
		}
		inner, err := parseMessage(b)
		if err != nil {
			return nil, err
		}
		if m.attributes&appendTimeBit != 0 {
			inner.Timestamp = m.Timestamp
		}
		records = append(records, inner.Record)
	}
	if shift := m.Offset - records[len(records)-1].Offset; m.magic == 1 { // its inner offsets are relative
		for i := range records {
			records[i].Offset += shift
		}
	}
	return records, nil
}
