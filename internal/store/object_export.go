package store

import (
	"errors"
	"hash/crc32"
	"math"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/bucket"
	"github.com/polylog-mq/polylog/internal/store/segment"
)

// ErrNothingToExport reports that no whole batch lies in the range that Export was given.
var ErrNothingToExport = errors.New("no records to export")

// Export encodes the batches in [from, limit) of a partition as an object, up to about maxBytes
// but at least one. The object covers every offset from o.First to o.Last: o.First is from, or
// less if the first batch starts below from. The caller sets o.Key, and may pass the data to
// bucket.Recycle. Export reads the disk.
// Errors: ErrNothingToExport and those of Read.
func (s *Store) Export(p record.PartitionID, from, limit record.Offset, maxBytes int) (data []byte, o Object, err error) {
	maxBytes = min(maxBytes, maxObjectBytes)
	expected := min(s.bytesBetween(p, from, limit), maxBytes)
	w := newObjectWriter(p, from, objectBlockBytes, expected+expected/16)
	res := Result{own: true, upload: true}
	defer res.Release()
	for first := true; first || len(w.data) < maxBytes; first = false {
		res.Release()
		if err := s.Read(&res, p, from, limit, min(maxBytes-len(w.data), objectBlockBytes), true); err != nil {
			return nil, Object{}, err
		}
		if res.Next <= from {
			break
		}
		res.each(w.add)
		from = res.Next
	}
	return w.finish()
}

// bytesBetween returns an upper bound of the bytes that a partition has in [from, limit).
func (s *Store) bytesBetween(p record.PartitionID, from, limit record.Offset) (bytes int) {
	_, _, _ = s.search(p, from, limit, func(q *query) (Found, bool, error) { // the read reports any error
		for _, sp := range q.spans {
			bytes += int(sp.bytes)
		}
		return Found{}, false, nil
	})
	return bytes
}

// objectWriter encodes an object in memory.
type objectWriter struct {
	object     Object
	blockBytes int
	data       []byte
	table      objectTable

	// The open block starts at block.pos, and has these runs so far.
	block blockInfo
	runs  []Run
	err   error
}

func newObjectWriter(p record.PartitionID, first record.Offset, blockBytes, capacity int) *objectWriter {
	return &objectWriter{
		object: Object{Partition: p, First: first, MaxTime: math.MinInt64}, blockBytes: blockBytes, data: bucket.Buffer(capacity),
	}
}

// add appends the next batch of a read, which is in two parts; see Result.each. It reports
// whether the batch is well formed.
func (w *objectWriter) add(of *Run, head, rest []byte) bool {
	size := len(head) + len(rest)
	if len(w.data)-int(w.block.pos)+size > w.blockBytes {
		w.endBlock()
	}
	at := len(w.data)
	w.data = append(append(w.data, head...), rest...)
	h, err := record.Validate(w.data[at:], record.Checks{})
	if err != nil {
		w.err = errors.Join(ErrDamaged, err)
		return false
	}
	r := *of
	r.Base, r.Last, r.FirstID = h.BaseOffset, h.LastOffset(), of.IDOf(h.BaseOffset)
	r.Pos, r.Len, r.Flags = uint32(at)-w.block.pos, uint32(size), of.Flags&^segment.Shared
	r.MaxTimestamp = min(of.MaxTimestamp, h.MaxTimestamp)
	for o := r.Base; r.Flags&Control != 0 && o <= r.Last; o++ {
		w.table.markers = append(w.table.markers, o)
	}
	if n := len(w.runs); n > 0 && continuesRun(&w.runs[n-1], &r) {
		last := &w.runs[n-1]
		last.Last, last.Len, last.MaxTimestamp = r.Last, last.Len+r.Len, max(last.MaxTimestamp, r.MaxTimestamp)
	} else {
		w.runs = append(w.runs, r)
	}
	return true
}

// continuesRun reports whether one run can describe the records of two.
func continuesRun(a, b *Run) bool {
	return b.Base == a.Last+1 && b.FirstID == a.IDOf(b.Base) && b.Flags&ExplicitIDs == 0 &&
		a.Priority == b.Priority && a.Flags == b.Flags && a.Epoch == b.Epoch && a.LogTime == b.LogTime
}

// endBlock appends the open block's runs, and adds the block to the table.
func (w *objectWriter) endBlock() {
	if len(w.runs) == 0 {
		return
	}
	b, bodies, last := w.block, len(w.data), &w.runs[len(w.runs)-1]
	w.data = segment.AppendRuns(w.data, w.runs)
	b.size, b.crc = uint32(len(w.data))-b.pos, crc32.Checksum(w.data[b.pos:], castagnoli)
	b.runs, b.runBytes = uint32(len(w.runs)), uint32(len(w.data)-bodies)
	b.first, b.last, b.lastID, b.maxTime = w.runs[0].Base, last.Last, last.IDOf(last.Last), math.MinInt64
	for i := range w.runs {
		b.maxTime = max(b.maxTime, w.runs[i].MaxTimestamp)
		b.priorities |= priorityBit(w.runs[i].Priority)
	}
	o := &w.object
	o.First, o.Last, o.LastID, o.MaxTime = min(o.First, b.first), b.last, b.lastID, max(o.MaxTime, b.maxTime)
	w.table.blocks = append(w.table.blocks, b)
	w.block, w.runs = blockInfo{pos: uint32(len(w.data))}, w.runs[:0]
}

func (w *objectWriter) finish() ([]byte, Object, error) {
	if w.err != nil {
		return nil, Object{}, w.err
	}
	w.endBlock()
	if len(w.table.blocks) == 0 {
		return nil, Object{}, ErrNothingToExport
	}
	data := w.table.appendTo(w.data, &w.object)
	w.object.Size, w.object.HasMarkers = uint32(len(data)), len(w.table.markers) > 0
	return data, w.object, nil
}
