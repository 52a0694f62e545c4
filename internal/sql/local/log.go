package local

import (
	"slices"
	"sort"

	"github.com/polylog-mq/polylog/internal/record"
)

// memoryLog is a partition in memory: an inbox, or a partition of a sandbox's topic.
type memoryLog struct {
	start, end record.Offset
	batches    []storedBatch
	bytes      int
}

type storedBatch struct {
	data []byte
	// next is the offset after the batch.
	next record.Offset
}

// append copies the builder's records to the end of the log, and empties the builder.
func (l *memoryLog) append(b *record.Builder) error {
	if b.Count() == 0 {
		return nil
	}
	data, err := b.AppendTo(nil)
	if err != nil {
		return err
	}
	record.SetBaseOffset(data, l.end)
	l.end, l.bytes = l.end+record.Offset(b.Count()), l.bytes+len(data)
	l.batches = append(l.batches, storedBatch{data: data, next: l.end})
	b.Reset(record.Template(record.None))
	return nil
}

// find returns the position of the batch that holds an offset.
func (l *memoryLog) find(offset record.Offset) int {
	return sort.Search(len(l.batches), func(i int) bool { return l.batches[i].next > offset })
}

func (l *memoryLog) bounds() (start, end record.Offset, err error) { return l.start, l.end, nil }

func (l *memoryLog) read(from record.Offset, maxBytes int, visit func(batch []byte) bool) (next record.Offset, err error) {
	next = from
	for _, b := range l.batches[l.find(from):] {
		next, maxBytes = b.next, maxBytes-len(b.data)
		if !visit(b.data) || maxBytes <= 0 {
			break
		}
	}
	return next, nil
}

// trim moves the log start offset forward.
func (l *memoryLog) trim(to record.Offset) {
	n := l.find(to)
	for _, b := range l.batches[:n] {
		l.bytes -= len(b.data)
	}
	l.start, l.batches = max(l.start, to), slices.Delete(l.batches, 0, n)
}
