package record

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
)

// Builder packs records into one batch. The zero value needs no Reset, and builds an
// uncompressed batch without a producer. A Builder can be reused for many batches and is not
// safe for concurrent use.
type Builder struct {
	header Header
	// batch holds space for the header, followed by the records.
	batch   []byte
	started bool
	// sum is the checksum of the records in b.batch[:b.summed], computed incrementally while
	// they are in the CPU cache.
	sum    uint32
	summed int
}

// Template returns the header to give to Reset for records that no idempotent
// producer sent.
func Template(c Codec) Header {
	return Header{
		Magic: Magic, Attributes: uint16(c), LastOffsetDelta: -1, Epoch: -1,
		ProducerID: NoProducer, ProducerEpoch: -1, BaseSequence: -1,
		BaseTimestamp: NoTimestamp, MaxTimestamp: NoTimestamp,
	}
}

// MarkerTemplate returns the header to give to Reset for the marker that ends a
// producer's transaction.
func MarkerTemplate(producer int64, epoch int16) Header {
	h := Template(None)
	h.Attributes |= attrTransactional | attrControl
	h.ProducerID, h.ProducerEpoch = producer, epoch
	return h
}

// Reset starts a new batch with the base offset, epoch, attributes and producer fields of h.
// The other fields are derived from the records.
func (b *Builder) Reset(h Header) {
	h.Magic, h.Count, h.LastOffsetDelta = Magic, 0, -1
	h.BaseTimestamp, h.MaxTimestamp = NoTimestamp, NoTimestamp
	b.header, b.started = h, true
	b.batch = append(b.batch[:0], make([]byte, HeaderSize)...)
	b.sum, b.summed = 0, HeaderSize
}

// Adopt makes an empty builder use and own buf. The next record's value may already be in buf,
// after enough space for the batch header and the record's key and lengths. Add then moves it
// into place, so a large value needs no second buffer.
func (b *Builder) Adopt(buf []byte) {
	b.begin()
	b.batch = append(buf[:0], b.batch...)
}

// Add appends a record at the next offset, whatever r.Offset says.
func (b *Builder) Add(r Record) {
	b.begin()
	b.add(r, b.header.LastOffsetDelta+1)
}

// AddAt appends a record at r.Offset, which must lie above that of the record
// before and less than MaxInt32 above the base offset: a batch that lost
// records to compaction has gaps.
func (b *Builder) AddAt(r Record) error {
	b.begin()
	delta := int64(r.Offset - b.header.BaseOffset)
	if delta <= int64(b.header.LastOffsetDelta) || delta > math.MaxInt32 {
		return fmt.Errorf("%w: offset %d after %d in a batch from %d",
			ErrInvalid, r.Offset, b.header.LastOffset(), b.header.BaseOffset)
	}
	b.add(r, int32(delta))
	return nil
}

func (b *Builder) begin() {
	if !b.started {
		b.Reset(Template(None))
	}
}

func (b *Builder) add(r Record, delta int32) {
	h := &b.header
	if h.Count == 0 {
		h.BaseTimestamp = r.Timestamp
	}
	h.MaxTimestamp = max(h.MaxTimestamp, r.Timestamp)
	h.Count++
	h.LastOffsetDelta = delta

	b.batch = appendRecord(b.batch, &r, r.Timestamp-h.BaseTimestamp, int64(delta))
	if len(b.batch)-b.summed >= sumStep && h.Codec() == None {
		b.sum = crc32.Update(b.sum, castagnoli, b.batch[b.summed:])
		b.summed = len(b.batch)
	}
}

// Count returns how many records the batch has.
func (b *Builder) Count() int { return int(b.header.Count) }

// Size returns the length of the batch in bytes if it were not compressed.
func (b *Builder) Size() int { return max(HeaderSize, len(b.batch)) }

// Batch returns the finished batch. An uncompressed one aliases the builder's buffer
// and is valid until Reset. More records may still be added.
func (b *Builder) Batch() ([]byte, error) {
	b.begin()
	if b.header.Codec() != None {
		return b.AppendTo(nil)
	}
	if err := b.header.head(b.batch); err != nil {
		return nil, err
	}
	sum := Combine(checksum(b.batch[:HeaderSize]), b.sum, b.summed-HeaderSize)
	binary.BigEndian.PutUint32(b.batch[posCRC:], crc32.Update(sum, castagnoli, b.batch[b.summed:]))
	return b.batch, nil
}

// AppendTo appends the finished batch to dst. The builder is unchanged, so the caller may add
// more records and build a longer batch.
func (b *Builder) AppendTo(dst []byte) ([]byte, error) {
	b.begin()
	if b.header.Codec() != None {
		return appendBatch(dst, b.header, b.header.Codec().DefaultLevel(), b.batch[HeaderSize:])
	}
	batch, err := b.Batch()
	return append(dst, batch...), err
}

// appendBatch appends a batch with header h and the records, compressing them
// with the header's codec at a level; it sets length and checksum.
func appendBatch(dst []byte, h Header, level int32, records []byte) ([]byte, error) {
	start := len(dst)
	dst = append(dst, make([]byte, HeaderSize)...)
	dst, err := CompressLevel(dst, h.Codec(), level, records)
	if err != nil {
		return dst[:start], err
	}
	if err := h.head(dst[start:]); err != nil {
		return dst[:start], err
	}
	binary.BigEndian.PutUint32(dst[start+posCRC:], checksum(dst[start:]))
	return dst, nil
}

// head writes the header, with the length but without the checksum, at the start of batch.
func (h Header) head(batch []byte) error {
	if len(batch)-lengthEnd > math.MaxInt32 {
		return fmt.Errorf("%w: %d bytes", ErrTooLarge, len(batch))
	}
	h.Length = int32(len(batch) - lengthEnd)
	h.put(batch)
	return nil
}

// Recompress appends a valid batch to dst with its records recompressed with another codec and
// level (see CompressLevel). Nothing else changes.
func Recompress(dst, batch []byte, to Codec, level int32) ([]byte, error) {
	h, err := one(batch)
	if err != nil {
		return dst, err
	}
	buf := getBuffer()
	defer putBuffer(buf)
	if *buf, err = Decompress((*buf)[:0], h.Codec(), batch[HeaderSize:]); err != nil {
		return dst, fmt.Errorf("decompressing %s records: %w", h.Codec(), err)
	}
	h.Attributes = h.Attributes&^attrCodec | uint16(to)
	return appendBatch(dst, h, level, *buf)
}
