package sql

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/cespare/xxhash/v2"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// A table skips a record whose key is missing, bad or misplaced. Its producer may have meant any row, so a copy
// keeps the problem, and every pull query reports it.

// applySkipped adds the problem of a skipped record to a copy, under the bytes of its key. A tombstone with the
// same bytes removes the problem, as compaction will remove the record, and is itself reported only once.
func (f *tableFeeder) applySkipped(c *store.Copy, partition int, r *record.Record, bad exec.Problem) {
	f.key = binary.BigEndian.AppendUint64(append(f.key[:0], skippedPrefix, byte(bad.Reason)), xxhash.Sum64(r.Key))
	if r.Key != nil && r.Value == nil {
		c.Apply(int64(r.Offset), f.key, nil)
		bad.Partition, bad.Offset = int32(partition), r.Offset
		f.skip(bad)
		return
	}
	f.value = codec.AppendBool(codec.AppendVarint(f.value[:0], r.Offset), bad.InKey)
	if bad.Err != nil {
		f.value = append(f.value, bad.Err.Error()...)
	}
	c.Apply(int64(r.Offset), f.key, f.value)
}

// reportSkipped calls t.skip for the skipped records that the topic still has, up to maxSkippedKeys of them.
func (t *tableRows) reportSkipped() error {
	left := maxSkippedKeys
	for i := 0; i < len(t.partitions) && left > 0; i++ {
		p := t.partitions[i]
		err := p.view.Scan([]byte{skippedPrefix}, nil, func(key, value []byte) bool {
			in := codec.NewReader(value)
			bad := exec.Problem{
				Reason:    exec.Counter(key[1]),
				Partition: int32(i),
				Offset:    record.Offset(in.Varint(0, math.MaxInt64)),
				InKey:     in.Bool(),
			}
			if bad.Offset < p.logStart {
				return true
			}
			if in.Len() > 0 {
				bad.Err = errors.New(string(value[len(value)-in.Len():]))
			}
			t.skip(bad)
			left--
			return left > 0
		})
		if err != nil {
			return unreadableCopy(err)
		}
	}
	return nil
}
