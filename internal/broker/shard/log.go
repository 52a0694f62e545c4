package shard

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// Log reads the committed records of a partition at any node. Where the node has a replica, each
// method is Replica's. Elsewhere a read or search asks the shard's leader, and can also fail as
// Node.Query does. It then blocks even with Result.NoWait, which concerns only the bucket, so a Log
// must not be used on a shard's loop.
//
// The bounds never block and never go back. Those of a remote partition are the latest that the
// node has received: Partition.Log, each read and a Waiter renew them.
type Log Partition

// Log returns the partition's log, with Recent bounds. It blocks, and can fail as Node.Query does,
// only if the shard is remote.
func (p *Partition) Log() (*Log, error) {
	if p.shard.Remote() {
		if _, err := (*Log)(p).search(&searchQuery{by: searchNothing}); err != nil {
			return nil, err
		}
	}
	return (*Log)(p), nil
}

// LastLog is Log for a caller that accepts the bounds which this node has, however old.
func (p *Partition) LastLog() (*Log, error) {
	if atomicptr.Load(&p.remote.bounds) != nil {
		return (*Log)(p), nil
	}
	return p.Log()
}

// dropped reports whether a read has failed because the replica is gone, so that the leader must be asked.
func dropped(err error) bool { return err != nil && errors.Is(err, errMoved) }

// Partition returns the handle of the partition.
func (l *Log) Partition() *Partition { return (*Partition)(l) }

// Bounds returns the ends and the size of the log.
func (l *Log) Bounds() Bounds {
	b, _ := l.Partition().LastBounds()
	return b
}

// LogStartOffset is like Replica.LogStartOffset.
func (l *Log) LogStartOffset() record.Offset {
	if r := l.Partition().Replica(); r != nil {
		return r.LogStartOffset()
	}
	return l.Bounds().Start
}

// LastStable is like Replica.LastStable.
func (l *Log) LastStable() record.Offset {
	if r := l.Partition().Replica(); r != nil {
		return r.LastStable()
	}
	return l.Bounds().Stable
}

// HighWatermark is like Replica.HighWatermark.
func (l *Log) HighWatermark() record.Offset {
	if r := l.Partition().Replica(); r != nil {
		return r.HighWatermark()
	}
	return l.Bounds().High
}

// Read is Replica.Read with minOne. It also returns the aborted transactions among the batches, so
// limit must not exceed LastStable. Of dst's options, a remote read knows NoWait and MaxBatch.
func (l *Log) Read(dst *Result, from, limit record.Offset, maxBytes int) ([]topic.Aborted, error) {
	if r := l.Partition().Replica(); r != nil {
		if aborted, err := r.readCommitted(dst, from, limit, maxBytes); !dropped(err) {
			return aborted, err
		}
	}
	q := &recordsQuery{
		id:       l.id,
		from:     from,
		limit:    limit,
		maxBytes: min(maxBytes, maxRemoteReadBytes),
		maxBatch: dst.MaxBatch,
		noWait:   dst.NoWait,
	}
	if err := l.shard.node.AwaitQuery(l.shard.id, q, Recent); err != nil {
		return nil, err
	}
	l.Partition().noteBounds(q.bounds)
	if q.err == nil {
		q.addTo(dst)
	}
	return q.aborted, q.err
}

func (p *Replica) readCommitted(dst *Result, from, limit record.Offset, maxBytes int) ([]topic.Aborted, error) {
	if err := p.Read(dst, from, limit, maxBytes, true); err != nil {
		return nil, err
	}
	return p.Aborted(nil, from, min(dst.Next, limit)), nil
}

// Entries is like Replica.Entries.
func (l *Log) Entries(
	res *Result, from, limit record.Offset, maxBytes int, fn func(id record.EntryID, r *record.Record) error,
) (record.Offset, error) {
	if r := l.Partition().Replica(); r != nil {
		if next, err := r.Entries(res, from, limit, maxBytes, fn); !dropped(err) {
			return next, err
		}
	}
	aborted, err := l.Read(res, from, limit, maxBytes)
	if err != nil {
		return from, err
	}
	return res.Next, l.Partition().visitEntries(res, from, aborted, fn)
}

// View is like Replica.View. The view of a remote partition holds nothing back: it loses the
// entries that are trimmed or deleted while it is in use.
func (l *Log) View() LogView {
	if r := l.Partition().Replica(); r != nil {
		return r.View()
	}
	b := l.Bounds()
	return LogView{Start: b.Start, End: b.Stable, part: l.Partition()}
}

// remoteEntries is LogView.Entries for a remote partition.
func (v *LogView) remoteEntries(
	res *Result, from record.Offset, maxBytes int, fn func(id record.EntryID, r *record.Record) error,
) (record.Offset, error) {
	l := (*Log)(v.part)
	next, err := l.Entries(res, from, v.End, maxBytes, fn)
	if start := l.LogStartOffset(); errors.Is(err, topic.ErrOffsetOutOfRange) && start > from {
		return min(start, v.End), nil
	}
	return next, err
}

// FindID is like Replica.FindID.
func (l *Log) FindID(id record.EntryID, limit record.Offset) (record.Offset, error) {
	if r := l.Partition().Replica(); r != nil {
		if o, err := r.FindID(id, limit); !dropped(err) {
			return o, err
		}
	}
	found, err := l.search(&searchQuery{by: searchID, entry: id, limit: limit})
	return found.Offset, err
}

// FindIDOrEarlier is like Replica.FindIDOrEarlier.
func (l *Log) FindIDOrEarlier(id record.EntryID, limit record.Offset) (record.Offset, error) {
	if r := l.Partition().Replica(); r != nil {
		if o, err := r.FindIDOrEarlier(id, limit); !dropped(err) {
			return o, err
		}
	}
	found, err := l.search(&searchQuery{by: searchID, entry: id, limit: limit, noWait: true})
	return found.Offset, err
}

// OffsetForTime is like Replica.OffsetForTime.
func (l *Log) OffsetForTime(ts int64, limit record.Offset) (TimeOffset, error) {
	if r := l.Partition().Replica(); r != nil {
		if found, err := r.OffsetForTime(ts, limit); !dropped(err) {
			return found, err
		}
	}
	return l.search(&searchQuery{by: searchTime, time: ts, limit: limit})
}

// TryOffsetForTime is like Replica.TryOffsetForTime.
func (l *Log) TryOffsetForTime(ts int64, limit record.Offset) (TimeOffset, error) {
	if r := l.Partition().Replica(); r != nil {
		if found, err := r.TryOffsetForTime(ts, limit); !dropped(err) {
			return found, err
		}
	}
	return l.search(&searchQuery{by: searchTime, time: ts, limit: limit, noWait: true})
}

func (l *Log) search(q *searchQuery) (TimeOffset, error) {
	q.id = l.id
	if err := l.shard.node.AwaitQuery(l.shard.id, q, Recent); err != nil {
		return TimeOffset{Offset: -1, Timestamp: -1, Epoch: -1}, err
	}
	l.Partition().noteBounds(q.bounds)
	return q.found, nil
}

// EntryCount counts the entries of a partition: its records below LastStable that are committed and
// not deleted.
type EntryCount struct {
	// Start, End and Gaps are those of topic.Entries, and Len is the number of entries.
	Start, End record.Offset
	Gaps, Len  int64
	// Transactional means that the partition has, or is known to have had, offsets that hold no entry
	// because of a transaction.
	Transactional bool
	// CompactedBelow is the offset below which compaction may have removed records, even if it has been switched off
	// since. They still count as entries here, because each replica compacts in its own time.
	CompactedBelow record.Offset
	// From has the number of entries at and above each offset of CountRequest.From.
	From []int64
	// Kept is the offset from which CountRequest.Keep entries remain, or all if there are fewer.
	Kept record.Offset
	// Exclude is the next command that logs the partition's gaps, nil if all are logged or
	// CountRequest.Exclude is not set. Logged means that an earlier one has been applied.
	Exclude *topic.Exclude
	Logged  bool
}

// Compacted reports whether the count may include records that compaction has removed.
func (c *EntryCount) Compacted() bool { return c.CompactedBelow > c.Start }

// CountRequest asks for the optional parts of an EntryCount.
type CountRequest struct {
	From []record.Offset
	// Keep may be nil. A negative number counts as 0.
	Keep *int64
	// Exclude asks for EntryCount.Exclude in place of Len, From and Kept.
	Exclude bool
}

// CountEntries counts the partition's entries, at any node. It calls prepare, unless that is nil,
// before it can block. Errors are those of Replica.CountEntries and Node.Query.
func (p *Partition) CountEntries(request CountRequest, prepare func()) (EntryCount, error) {
	if prepare == nil {
		prepare = func() {}
	}
	if r := p.Replica(); r != nil {
		if c, err := r.count(&request, prepare); !dropped(err) {
			return c, err
		}
	}
	prepare()
	q := &countQuery{id: p.id, request: request}
	err := p.shard.node.AwaitQuery(p.shard.id, q, Recent)
	return q.count, err
}

func (p *Replica) count(request *CountRequest, prepare func()) (EntryCount, error) {
	logged := p.LoggedGaps()
	e, err := p.CountEntriesAfter(prepare)
	if err != nil {
		return EntryCount{}, err
	}
	c := EntryCount{Start: e.Start, End: e.End, Gaps: e.Gaps, Transactional: e.Gaps > 0 || p.InOpenTransaction(), Logged: logged != nil}
	c.CompactedBelow = p.CompactedBelow()
	if request.Exclude {
		c.Exclude = e.Exclusion(logged)
		return c, nil
	}
	c.Len = e.Len()
	for _, o := range request.From {
		c.From = append(c.From, e.From(o))
	}
	if request.Keep != nil {
		c.Kept = e.Skip(e.Start, max(c.Len-max(*request.Keep, 0), 0))
	}
	return c, nil
}

// addTo adds the batches of a reply to dst, which then refers to the message.
func (q *recordsQuery) addTo(dst *store.Result) {
	dst.Mark() // so that no later read extends an earlier buffer
	for i := range q.runs {
		r := &q.runs[i]
		r.Partition, r.Len = q.id, uint32(len(r.batches))
		dst.Runs, dst.Buffers, dst.Size = append(dst.Runs, r.Run), append(dst.Buffers, r.batches), dst.Size+len(r.batches)
	}
	dst.Next, dst.More, dst.Oversize = q.next, q.more, q.oversize
}
