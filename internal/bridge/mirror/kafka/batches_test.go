package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/record"
)

// oldMessage returns a message without a key. In format 1 its timestamp is 100 + offset.
func oldMessage(magic, attributes byte, offset uint64, value []byte) []byte {
	body := []byte{magic, attributes}
	if magic == 1 {
		body = binary.BigEndian.AppendUint64(body, 100+offset)
	}
	body = append(binary.BigEndian.AppendUint32(append(body, 0xff, 0xff, 0xff, 0xff), uint32(len(value))), value...)
	b := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, offset), uint32(len(body)+4))
	return append(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(body)), body...)
}

// wrapper returns a compressed message that holds "a" and "b" with the given inner offsets.
func wrapper(magic, attributes byte, offset, a, b uint64) []byte {
	value, _ := record.Compress(nil, record.Gzip, slices.Concat(oldMessage(magic, 0, a, []byte("a")), oldMessage(magic, 0, b, []byte("b"))))
	return oldMessage(magic, attributes|byte(record.Gzip), offset, value)
}

func newBatch(offset record.Offset) []byte {
	var b record.Builder
	b.Add(record.Record{Timestamp: 5, Value: []byte("n")})
	batch, _ := b.Batch()
	record.SetBaseOffset(batch, offset)
	return batch
}

var responses = []struct {
	name     string
	response []byte
	offset   record.Offset
	// want lists each record as offset, timestamp and value, and then the next offset.
	want string
}{
	{"a gap and a cut batch", slices.Concat(newBatch(3), newBatch(7), newBatch(8)[:40]), 2, "3 5 n, 7 5 n, 8"},
	{"a batch before the offset", slices.Concat(newBatch(3), newBatch(4)), 4, "4 5 n, 5"},
	{"a damaged second batch", slices.Concat(newBatch(3), newBatch(4)[:62], make([]byte, 20)), 3, "3 5 n, 4"},
	{"all formats", slices.Concat(newBatch(0), oldMessage(0, 0, 1, []byte("x")), oldMessage(1, 0, 2, []byte("y")), newBatch(3)), 0, "0 5 n, 1 -1 x, 2 102 y, 3 5 n, 4"},
	{"absolute inner offsets", wrapper(0, 0, 9, 6, 9), 6, "6 -1 a, 9 -1 b, 10"},
	{"relative inner offsets", wrapper(1, 0, 9, 0, 2), 7, "7 100 a, 9 102 b, 10"},
	{"log append time", wrapper(1, appendTimeBit, 9, 0, 1), 8, "8 109 a, 9 109 b, 10"},
}

func TestWholeBatches(t *testing.T) {
	for _, c := range responses {
		batches, next, err := wholeBatches(c.response, c.offset)
		got := ""
		err = errors.Join(err, record.Walk(batches, func(batch []byte, _ record.Header) error {
			return record.Records(batch, func(r record.Record) error {
				got += fmt.Sprintf("%d %d %s, ", r.Offset, r.Timestamp, r.Value)
				return nil
			})
		}))
		got += fmt.Sprint(next)
		if err != nil || got != c.want {
			t.Errorf("%s: got %q and %v, want %q", c.name, got, err, c.want)
		}
	}
}

func TestDamagedFirstBatchIsUnreadable(t *testing.T) {
	for _, b := range [][]byte{newBatch(0), oldMessage(1, 0, 0, []byte("x"))} {
		b[len(b)-1] ^= 1
		if _, _, err := wholeBatches(b, 0); !errors.Is(err, source.ErrUnreadable) {
			t.Errorf("format %d: %v", b[magicAt], err)
		}
	}
}

// Whatever a source sends, the result holds only valid batches with rising offsets.
func FuzzWholeBatches(f *testing.F) {
	for _, c := range responses {
		f.Add(c.response, uint16(c.offset))
	}
	f.Fuzz(func(t *testing.T, response []byte, offset uint16) {
		batches, next, _ := wholeBatches(response, record.Offset(offset))
		var end record.Offset
		err := record.Walk(batches, func(batch []byte, h record.Header) error {
			if h.BaseOffset < end {
				t.Errorf("a batch at %d follows the end %d", h.BaseOffset, end)
			}
			end = h.LastOffset() + 1
			_, err := record.Validate(batch, record.Checks{})
			return err
		})
		if err != nil || next != max(end, record.Offset(offset)) {
			t.Errorf("the batches end at %d, and the next offset is %d: %v", end, next, err)
		}
	})
}
