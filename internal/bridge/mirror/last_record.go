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
// If the copy has dropped that record, the timestamp of its batch stands in. If the source has, nothing can be
// compared, and the topic is marked as unverified.

// comparing reports whether the partition's next fetch is that of its last record.
func (p *partition) comparing() bool { return !p.compared && p.end > 0 && p.from == p.end }

// want returns the partition's part of the next fetch.
func (p *partition) want() source.Want {
	p.compared = !p.comparing()
	if !p.compared {
		return source.Want{Partition: p.at, Offset: p.end - 1, LastEpoch: source.NoEpoch}
	}
	return source.Want{Partition: p.at, Offset: p.from, LastEpoch: p.lastEpoch}
}

// compareLast handles the result of a fetch of the last record, and reports whether it has.
func (c *copier) compareLast(p *partition, f *source.Fetched) bool {
	last := lastRecord{offset: p.end - 1, timestamp: p.lastTimestamp}
	switch {
	case errors.Is(f.Err, source.ErrTruncated), f.Err == nil && f.High <= last.offset: // the next fetch judges that
		p.compared = true
		return true
	case f.Err != nil && !errors.Is(f.Err, source.ErrRemoved):
		return false
	case f.Err == nil && len(f.Batches) == 0 && f.Next <= last.offset: // other partitions have filled the response
		return true
	}
	last.batch = p.lastBatch()
	// Only records below the end can differ, and those that the source has removed leave the copy too.
	matters := max(f.Start, f.Consumed) < p.end || p.topic.Mirror.OwnRetention && p.logStart < p.end
	switch found := last.compare(f.Batches, p.topic.compacted()); {
	case found == different:
		c.stop(p, fmt.Errorf("partition %d: %w", p.Number(), last.mismatch()))
	case found == unknown && matters && !p.topic.Note.Unverified:
		c.markUnverified(p)
	default:
		p.compared = true
	}
	return true
}

// markUnverified logs that a partition continues without a comparison. If that fails, the comparison is repeated.
func (c *copier) markUnverified(p *partition) {
	note := p.topic.Note
	note.Unverified, p.busy = true, true
	p.topic.SetNote(c.broker, note, c.after(func(err error) {
		p.busy, p.compared = false, err == nil
		if err != nil {
			p.failed(c.env.Mono(), err)
			return
		}
		c.log().Warn("a mirror continues a topic whose last copied record it cannot compare with the source's",
			"topic", p.topic.Name, "partition", p.Number())
	}))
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

// likeness is the result of a comparison.
type likeness int

const (
	unknown likeness = iota
	same
	different
)

// lastRecord is what a copy knows about its last offset. batch is nil if the copy has dropped it.
type lastRecord struct {
	offset    record.Offset
	batch     []byte
	timestamp int64
}

func (l *lastRecord) mismatch() error {
	return fmt.Errorf("%w: it has another record at offset %d than the copy", source.ErrTruncated, l.offset)
}

// compare judges the batches that the source has returned for the offset.
func (l *lastRecord) compare(theirs []byte, compacted bool) (found likeness) {
	withRecord(l.offset, theirs, func(x record.Record) {
		withRecord(l.offset, l.batch, func(y record.Record) {
			found = different
			if x.Timestamp == y.Timestamp && bytes.Equal(x.Key, y.Key) && bytes.Equal(x.Value, y.Value) {
				found = same
			}
		})
	})
	h, err := record.ParseHeader(theirs)
	switch {
	case found != unknown || err != nil || h.LastOffset() != l.offset || l.timestamp <= 0:
		return found
	case h.MaxTimestamp == l.timestamp:
		return same
	case h.MaxTimestamp > l.timestamp && !compacted: // deleting records only lowers it, but compaction may join batches
		return different
	}
	return unknown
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
