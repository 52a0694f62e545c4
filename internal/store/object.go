package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"sort"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/segment"
)

// This file has the format of a tiered object (docs/format/object.md):
//
//	+---------+---------+-----+---------+-------+--------+
//	| block 0 | block 1 | ... | block n | table | footer |
//	+---------+---------+-----+---------+-------+--------+
//
// A block holds whole batches and their runs, and can be read without any other block. The
// footer's checksum covers the table's, and the table holds the checksums of the blocks.

const (
	objectMagic       = "plogTIER"
	objectVersion     = 1
	objectFooterBytes = 48
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Object describes an object in the bucket, which holds one range of offsets of one partition.
type Object struct {
	Key       string
	Partition record.PartitionID
	// First and Last are the first and last offset that the object covers.
	First, Last record.Offset
	// MaxTime is the largest timestamp of its batches, in milliseconds since the Unix epoch.
	MaxTime int64
	// LastID is the entry id of its last record.
	LastID record.EntryID
	Size   uint32 // in bytes
	// HasMarkers is set if the object holds a transaction marker.
	HasMarkers bool
	// Owner describes the partition in errors. It may be nil.
	Owner Owner
}

// Owner describes a partition in the terms that its users know.
type Owner interface {
	// Describe names the topic or queue, and the partition's number.
	Describe() string
	// HowToDelete tells the operator how to delete the records below an offset.
	HowToDelete(below record.Offset) string
}

// damaged returns the error for an object that is wrong at a position.
func (o *Object) damaged(pos int64, format string, args ...any) error {
	e := &DamageError{Path: "the object " + o.Key, Offset: pos, Reason: fmt.Sprintf(format, args...), Hint: "put back an earlier version"}
	if o.Owner != nil {
		e.Path += " (" + o.Owner.Describe() + ")"
		e.Hint += ", or " + o.Owner.HowToDelete(o.Last+1)
	}
	return e
}

// objectTable is the decoded table of an object. It is immutable.
type objectTable struct {
	// blocks are in offset order. There is at least one.
	blocks []blockInfo
	// markers are the offsets of the transaction markers, ascending.
	markers []record.Offset
}

// blockInfo describes a block.
type blockInfo struct {
	pos, size, crc uint32
	// The block's runs take the last runBytes of the block.
	runs, runBytes uint32
	first, last    record.Offset
	maxTime        int64
	lastID         record.EntryID
	// priorities has the priorityBit of each of its runs.
	priorities uint64
}

func priorityBit(priority uint8) uint64 { return 1 << (priority % 64) }

// find returns the number of the first block that ends at or after an offset.
func (t *objectTable) find(o record.Offset) int {
	return sort.Search(len(t.blocks), func(i int) bool { return t.blocks[i].last >= o })
}

// appendTo appends the table and the footer to the blocks of an object.
func (t *objectTable) appendTo(dst []byte, o *Object) []byte {
	le, start := binary.LittleEndian, len(dst)
	dst = codec.AppendUvarint(dst, uint(len(t.blocks)))
	next := o.First
	for i := range t.blocks {
		b := &t.blocks[i]
		for _, v := range [...]uint64{
			uint64(b.size), uint64(b.crc), uint64(b.runs), uint64(b.runBytes), uint64(b.first - next), uint64(b.last - b.first),
			uint64(b.lastID.Time), b.lastID.Seq, b.priorities,
		} {
			dst = codec.AppendUvarint(dst, v)
		}
		dst, next = codec.AppendVarint(dst, b.maxTime), b.last+1
	}
	dst, next = codec.AppendUvarint(dst, uint(len(t.markers))), o.First
	for _, marker := range t.markers {
		dst, next = codec.AppendUvarint(dst, uint64(marker-next)), marker+1
	}
	end := len(dst)
	for _, v := range [...]uint64{uint64(o.Partition), uint64(o.First), uint64(o.Last)} {
		dst = le.AppendUint64(dst, v)
	}
	dst = le.AppendUint32(dst, uint32(end-start))
	dst = le.AppendUint32(dst, crc32.Checksum(dst[start:end], castagnoli))
	dst = le.AppendUint32(append(dst, objectMagic...), objectVersion)
	return le.AppendUint32(dst, crc32.Checksum(dst[end:], castagnoli))
}

// objectFooter is the decoded footer of an object.
type objectFooter struct {
	partition   record.PartitionID
	first, last record.Offset
	// The table starts at tablePos and ends where the footer starts.
	tablePos int64
	tableCRC uint32
}

// parseFooter decodes the footer at the end of tail, which holds the last bytes of the object.
// It uses only the object's key and size.
func (o *Object) parseFooter(tail []byte) (objectFooter, error) {
	le, at := binary.LittleEndian, int64(o.Size)-objectFooterBytes
	if len(tail) < objectFooterBytes {
		return objectFooter{}, o.damaged(0, "it is too short to have a footer")
	}
	b := tail[len(tail)-objectFooterBytes:]
	if string(b[32:40]) != objectMagic || crc32.Checksum(b[:44], castagnoli) != le.Uint32(b[44:]) {
		return objectFooter{}, o.damaged(at, "the checksum of the footer does not match")
	}
	if v := le.Uint32(b[40:]); v > objectVersion {
		return objectFooter{}, &NewerFormatError{Path: "the object " + o.Key, Found: int(v), Known: objectVersion}
	}
	f := objectFooter{
		partition: record.PartitionID(le.Uint64(b)), first: record.Offset(le.Uint64(b[8:])), last: record.Offset(le.Uint64(b[16:])),
		tablePos: at - int64(le.Uint32(b[24:])), tableCRC: le.Uint32(b[28:]),
	}
	if f.tablePos < 0 || f.first < 0 || f.last < f.first || f.last == math.MaxInt64 {
		return objectFooter{}, o.damaged(at, "the footer is malformed")
	}
	return f, nil
}

// readTable reads and checks the object's table. read returns exactly the object's bytes from a
// position to its end.
func (o *Object) readTable(read func(pos int64) ([]byte, error)) (*objectTable, error) {
	pos := max(int64(o.Size)-objectTailBytes, 0)
	tail, err := read(pos)
	if err != nil {
		return nil, err
	}
	f, err := o.parseFooter(tail)
	if err != nil {
		return nil, err
	}
	if f.partition != o.Partition || f.first != o.First || f.last != o.Last {
		return nil, o.damaged(int64(o.Size)-objectFooterBytes, "it has the content of another object, with offsets %d to %d", f.first, f.last)
	}
	if f.tablePos < pos {
		pos = f.tablePos
		if tail, err = read(pos); err != nil {
			return nil, err
		}
	}
	b := tail[f.tablePos-pos : len(tail)-objectFooterBytes]
	if crc32.Checksum(b, castagnoli) != f.tableCRC {
		return nil, o.damaged(f.tablePos, "the checksum of the table does not match")
	}
	t, err := decodeObjectTable(b, &f)
	if err != nil {
		return nil, o.damaged(f.tablePos, "the table is malformed: %v", err)
	}
	return t, nil
}

// blockInfoBytes is the size of the shortest encoding of a blockInfo.
const blockInfoBytes = 10

func decodeObjectTable(data []byte, f *objectFooter) (*objectTable, error) {
	r := codec.NewReader(data)
	// offset reads the distance from an offset to one that the object covers.
	offset := func(from record.Offset) record.Offset {
		if from > f.last {
			r.Fail("offset %d is beyond the object", from)
			return f.last
		}
		return from + record.Offset(r.Uvarint(uint64(f.last-from)))
	}
	t := &objectTable{blocks: make([]blockInfo, r.Count(math.MaxInt32, blockInfoBytes))}
	pos, next := int64(0), f.first
	for i := range t.blocks {
		b := &t.blocks[i]
		b.pos, b.size, b.crc = uint32(pos), uint32(r.Uvarint(uint64(f.tablePos-pos))), uint32(r.Uvarint(math.MaxUint32))
		b.runs, b.runBytes = uint32(r.Uvarint(uint64(b.size/record.HeaderSize))), uint32(r.Uvarint(uint64(b.size)))
		b.first = offset(next)
		b.last = offset(b.first)
		b.lastID = record.EntryID{Time: record.LogTime(r.Uvarint(math.MaxUint64)), Seq: r.Uvarint(math.MaxUint64)}
		b.priorities, b.maxTime = r.Uvarint(math.MaxUint64), r.Varint(math.MinInt64, math.MaxInt64)
		pos, next = pos+int64(b.size), b.last+1
	}
	if pos != f.tablePos || next != f.last+1 {
		r.Fail("its blocks end at position %d and offset %d", pos, next-1)
	}
	t.markers, next = make([]record.Offset, r.Count(int(pos/record.HeaderSize), 1)), f.first
	for i := range t.markers {
		t.markers[i] = offset(next)
		next = t.markers[i] + 1
	}
	return t, r.Close()
}

// objectBlock is a verified block. It is immutable.
type objectBlock struct {
	data []byte
	// runs are in offset order, and locate their bodies in data.
	runs []Run
}

// decodeBlock checks the bytes of a block, and retains them.
func (o *Object) decodeBlock(info *blockInfo, data []byte) (*objectBlock, error) {
	if len(data) != int(info.size) || crc32.Checksum(data, castagnoli) != info.crc {
		return nil, o.damaged(int64(info.pos), "the checksum of the block with offsets %d to %d does not match", info.first, info.last)
	}
	bodies := info.size - info.runBytes
	runs, ok := segment.DecodeRuns(data[bodies:], int(info.runs))
	b := &objectBlock{data: data[:bodies], runs: runs}
	if !ok || !b.wellFormed(o.Partition, info) {
		return nil, o.damaged(int64(info.pos), "the block with offsets %d to %d is malformed", info.first, info.last)
	}
	return b, nil
}

// wellFormed reports whether the runs follow each other and consist of batches with the runs'
// offsets. Readers of a block rely on it.
func (b *objectBlock) wellFormed(p record.PartitionID, info *blockInfo) bool {
	pos, next := 0, info.first
	for i := range b.runs {
		r := &b.runs[i]
		if r.Partition != p || r.Base < next || r.Last > info.last || int(r.Pos) != pos || int(r.Len) > len(b.data)-pos {
			return false
		}
		next = r.Base
		for body := b.body(r); len(body) > 0; {
			n, last, err := batchAt(body, next)
			if err != nil || n > len(body) || last < next || last > r.Last {
				return false
			}
			body, next = body[n:], last+1
		}
		pos += int(r.Len)
		if next != r.Last+1 {
			return false
		}
	}
	return pos == len(b.data) && next == info.last+1
}

func (b *objectBlock) body(r *Run) []byte { return b.data[r.Pos:][:r.Len] }

// runsFrom returns the runs that end at or after an offset.
func (b *objectBlock) runsFrom(o record.Offset) []Run {
	return b.runs[sort.Search(len(b.runs), func(i int) bool { return b.runs[i].Last >= o }):]
}

// batches calls yield with each batch of a run and its offsets, until yield returns false.
func (b *objectBlock) batches(r *Run, yield func(batch []byte, base, last record.Offset) bool) {
	for body, base := b.body(r), r.Base; len(body) > 0; {
		n, last, _ := batchAt(body, base) // the block is well formed
		if !yield(body[:n:n], base, last) {
			return
		}
		body, base = body[n:], last+1
	}
}

// walk checks every byte of the object, which data holds, and calls visit for each block.
func (o *Object) walk(data []byte, visit func(*blockInfo, *objectBlock)) (*objectTable, error) {
	if len(data) != int(o.Size) {
		return nil, o.damaged(int64(min(len(data), int(o.Size))), "it does not have its size of %d bytes", o.Size)
	}
	t, err := o.readTable(func(pos int64) ([]byte, error) { return data[pos:], nil })
	if err != nil {
		return nil, err
	}
	for i := range t.blocks {
		info := &t.blocks[i]
		b, err := o.decodeBlock(info, data[info.pos:][:info.size])
		if err != nil {
			return nil, err
		}
		for j := range b.runs {
			err = errors.Join(err, verifyRun(&b.runs[j], b.body(&b.runs[j])))
		}
		if err != nil {
			return nil, o.damaged(int64(info.pos), "%v", err)
		}
		visit(info, b)
	}
	return t, nil
}
