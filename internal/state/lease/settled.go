package lease

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// SettledPage returns the key of the checkpoint page that tells whether the record at o is
// settled. The page need not exist. Keys sort by partition, then offset.
func SettledPage(id record.PartitionID, o record.Offset) []byte {
	return pageKey{pageChunk, id, chunkOf(o)}.appendKey(nil)
}

// ReadSettled calls yield with the settled records of a checkpoint page, in order. Pages do not
// list records below the first unsettled offset. Its error wraps codec.ErrMalformed.
func ReadSettled(key, value []byte, yield func(id record.PartitionID, first, last record.Offset)) error {
	k, ok := parseKey(key)
	r := &reader{codec.NewReader(value)}
	if v := r.Byte(); v != pageVersion || !ok || k.kind != pageChunk {
		r.Fail("version %d of a page, or its key", v)
	}
	c := r.container()
	if err := r.Close(); err != nil {
		return fmt.Errorf("page %q of the lease sets: %w", key, err)
	}
	at := record.Offset(k.chunk) << chunkBits
	c.settled.each(func(x span) { yield(k.id, at+record.Offset(x.lo), at+record.Offset(x.hi)) })
	return nil
}

// SettledAbove returns how many records above the first unsettled offset are settled.
func (s *Set) SettledAbove() int64 { return s.settled }
