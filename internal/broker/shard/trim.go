package shard

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// DeleteRecordsExactly is DeleteRecords that keeps Replica.RemovedEnd exact, wherever the offset lies. It first reads
// the log right below the offset, so it may block, and must not be used on a shard's loop.
func (p *Partition) DeleteRecordsExactly(client Client, before record.Offset, done func(logStart record.Offset, err error)) {
	if before > (*Log)(p).LastStable() { // other nodes may have applied more
		if err := p.shard.node.awaitBarrier(p.shard.id); err != nil {
			done(-1, err)
			return
		}
	}
	c := &topic.DeleteRecords{Partition: p.id, Before: before}
	if before > 0 {
		if log, err := p.Log(); err == nil && before <= log.LastStable() {
			c.Gaps = log.gapsBelow(before)
		}
	}
	p.deleteRecords(client, c, done)
}

// gapsBelow returns how many offsets right below end hold no entry. A deletion must work whatever the log holds, and
// without the bucket, so the search stops at an error, and after gapSearchOffsets.
func (l *Log) gapsBelow(end record.Offset) int64 {
	lowest := max(l.LogStartOffset(), end-gapSearchOffsets)
	to := end
	for width := record.Offset(1); to > lowest; width *= 2 {
		from := max(to-width, lowest)
		after, err := l.afterLastEntry(from, to)
		if err != nil {
			break
		}
		to = after
		if after > from {
			break
		}
	}
	return int64(end - to)
}

// afterLastEntry returns the offset after the last entry in [from, to), or from if there is none.
func (l *Log) afterLastEntry(from, to record.Offset) (record.Offset, error) {
	var res Result
	defer res.Release()
	after, limit := from, l.LastStable() // a read omits a batch that crosses its limit
	for from < to {
		res.Release()
		res.NoWait = true
		next, err := l.Entries(&res, from, limit, gapSearchBytes, func(_ record.EntryID, r *record.Record) error {
			if r.Offset >= to {
				return record.SkipRest
			}
			after = r.Offset + 1
			return nil
		})
		if err != nil {
			return 0, err
		}
		if next <= from { // nothing is known of the rest
			return to, nil
		}
		from = next
	}
	return after, nil
}
