package mirror

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// A source that was restored from a backup uses its leader epochs again, so they do not show that its
// log has changed. Before a copier continues after an interruption, it therefore fetches the last
// copied record once more, and compares it. Batches cannot be compared, since compaction rewrites them.

// comparing reports whether the partition's next fetch is that of its last record.
func (p *partition) comparing() bool { return !p.compared && p.end > p.logStart && p.from == p.end }

// want returns the partition's part of the next fetch.
func (p *partition) want() source.Want {
	if p.compared = !p.comparing(); !p.compared {
		return source.Want{Partition: p.at, Offset: p.end - 1, LastEpoch: source.NoEpoch}
	}
	return source.Want{Partition: p.at, Offset: p.from, LastEpoch: p.lastEpoch}
}

// compareLast handles the result of a fetch of the last record, and reports whether it has.
func (c *copier) compareLast(p *partition, f *source.Fetched) bool {
	last := p.end - 1
	switch {
	case errors.Is(f.Err, source.ErrRemoved), errors.Is(f.Err, source.ErrTruncated): // the next fetch judges that
		p.compared = true
	case f.Err != nil:
		return false
	case len(f.Batches) == 0: // if the source has the offset, other partitions have filled the response
		p.compared = f.High <= last || f.Next > last
	case differAt(last, f.Batches, p.lastBatch()):
		c.stop(p, fmt.Errorf("partition %d: %w: it has another record at offset %d than the copy", p.Number(), source.ErrTruncated, last))
	default:
		p.compared = true
	}
	return true
}

// lastBatch returns the last batch of the copy, or nil if this node's disk no longer has it.
func (p *partition) lastBatch() []byte {
	res := shard.Result{NoWait: true}
	defer res.Release()
	if p.LastReplica().Read(&res, p.end-1, p.end, 1, true) != nil {
		return nil
	}
	return bytes.Join(res.Buffers, nil)
}

// differAt reports whether the first batches of two reads both have a record at an offset, and these differ.
func differAt(o record.Offset, a, b []byte) (differ bool) {
	withRecord(o, a, func(x record.Record) {
		withRecord(o, b, func(y record.Record) {
			differ = x.Timestamp != y.Timestamp || !bytes.Equal(x.Key, y.Key) || !bytes.Equal(x.Value, y.Value)
		})
	})
	return differ
}

// withRecord passes use the record at an offset, if the first of the batches has one that can be read.
func withRecord(o record.Offset, batches []byte, use func(record.Record)) {
	_ = record.Walk(batches, func(batch []byte, _ record.Header) error {
		_ = record.Records(batch, func(r record.Record) error {
			if r.Offset == o {
				use(r)
			}
			return nil
		})
		return record.SkipRest
	})
}
