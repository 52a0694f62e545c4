package browse

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
)

const (
	// window is how many offsets are read at a time in a backward scan.
	window = 1000
	// maxScanBytes bounds the values that one backward scan reads.
	maxScanBytes = 32 << 20
)

// Forward visits the records in [from, to), oldest first. Of a queue it visits only the unsettled ones.
func (l *Log) Forward(ctx context.Context, from, to record.Offset, fn inspect.Visitor) error {
	return inspect.Forward(ctx, l.queue(), from, to, fn)
}

// NewestFirst calls fn with the unsettled records below the given offset, newest first. It
// stops when fn returns false, when the record limit (the parameter most) is reached, or after
// maxScanBytes of values. It returns the offset reached, which is the log start offset if the
// scan is complete.
func (l *Log) NewestFirst(ctx context.Context, end record.Offset, most int, fn inspect.Visitor) (left record.Offset, err error) {
	type found struct {
		rec      record.Record
		appended int64
	}
	log, err := l.partition().Log()
	if err != nil {
		return end, err
	}
	end = min(end, log.LastStable())
	floor, bytes := log.LogStartOffset(), 0
	memory, held := listen.AnswerMemoryOf(ctx), 0
	defer func() { memory.Give(held) }()
	for end > floor && most > 0 && bytes < maxScanBytes {
		begin := max(end-window, floor)
		var some []found
		var noMemory error
		memory.Give(held)
		held = 0
		err := l.Forward(ctx, begin, end, func(rec *record.Record, appended int64) bool {
			noMemory = memory.Take(len(rec.Value))
			if noMemory != nil {
				return false
			}
			bytes, held = bytes+len(rec.Value), held+len(rec.Value)
			some = append(some, found{rec.Clone(), appended})
			return bytes < 2*maxScanBytes
		})
		if err = cmp.Or(err, noMemory); err != nil {
			return end, err
		}
		for _, x := range slices.Backward(some) {
			most--
			if !fn(&x.rec, x.appended) || most == 0 {
				return x.rec.Offset, nil
			}
		}
		end = begin
	}
	return end, nil
}

// One returns the record at an offset with its append time, or nil if there is none.
func (l *Log) One(ctx context.Context, at record.Offset) (rec *record.Record, appended int64, err error) {
	return inspect.One(ctx, l.queue(), at)
}

// InFlight reports for each offset whether a consumer holds its message.
func (l *Log) InFlight(ctx context.Context, offsets []record.Offset) ([]bool, error) {
	spans, err := inspect.InFlight(ctx, l.queue(), offsets)
	if err != nil {
		return nil, err
	}
	held := make([]bool, len(offsets))
	for i, at := range offsets {
		held[i] = queues.Covers(spans, at)
	}
	return held, nil
}

// OffsetAt returns the offset of the first record with a timestamp from the given time on, or else the log's end.
func (l *Log) OffsetAt(at time.Time) (record.Offset, error) {
	log, err := l.partition().Log()
	if err != nil {
		return 0, err
	}
	found, err := log.OffsetForTime(at.UnixMilli(), log.HighWatermark())
	if err != nil {
		return 0, fmt.Errorf("looking for the time: %w", err)
	}
	if found.Offset < 0 {
		return log.HighWatermark(), nil
	}
	return found.Offset, nil
}

// LastWritten returns when the newest record within LastBounds was appended, in ms since the Unix epoch, or 0.
func (l *Log) LastWritten() int64 {
	bounds := l.LastBounds()
	if at, err := l.queue().Last(bounds.Stable); err == nil && at < bounds.High {
		ms, _ := l.queue().AppendTime(at) // 0 says that the time is unknown
		return ms
	}
	return 0
}

// Skim visits the records from an offset on. It ends at an error, and where it would have to wait for the bucket.
func (l *Log) Skim(from record.Offset, fn func(*record.Record)) {
	l.skim(from, func(int) bool { return true }, fn)
}

// skim is Skim, but after each read it continues only if proceed, given the read's size, returns true.
func (l *Log) skim(from record.Offset, proceed func(bytes int) bool, fn func(*record.Record)) {
	r := l.queue().Browse(from)
	r.NoWait = true
	defer r.Close()
	for more, err := r.Fill(); more && err == nil; more, err = r.Fill() {
		bytes := r.Buffered()
		for rec := r.Take(); rec != nil; rec = r.Take() {
			fn(rec)
		}
		if !proceed(bytes) {
			return
		}
	}
}

// Census counts the oldest messages of a dead-letter queue.
type Census struct {
	// Read is the number of messages that were read. Truncated is set if a limit was reached.
	Read      int64
	Truncated bool
	// BySource counts the dead letters among them by the queue that they last came from.
	BySource map[string]int64
}

// TakeCensus skims a dead-letter queue until it has read about the given numbers of records or bytes.
func (l *Log) TakeCensus(maxRecords int64, maxBytes int) Census {
	c := Census{BySource: map[string]int64{}}
	l.skim(0, func(bytes int) bool {
		maxBytes -= bytes
		c.Truncated = c.Read >= maxRecords || maxBytes <= 0
		return !c.Truncated
	}, func(rec *record.Record) {
		c.Read++
		if path := PathOf(rec); len(path) > 0 {
			c.BySource[path[0].Queue]++
		}
	})
	return c
}
