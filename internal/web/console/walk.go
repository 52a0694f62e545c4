package console

import (
	"cmp"
	"context"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
)

// window is how many offsets are read at a time in a backward scan.
const window = 1000

// waiting returns the offset ranges of the unsettled records in [from, to). For a stream, or a
// topic that is not declared as a queue, it returns the whole range.
func waiting(ctx context.Context, q *queues.Queue, from, to record.Offset) ([]queues.Span, error) {
	if q.IsStream() || q.Definition() == nil {
		return []queues.Span{{First: from, Last: to - 1}}, nil
	}
	return broker.AwaitValueContext(ctx, func(done func([]queues.Span, error)) { q.Waiting(from, to, done) })
}

// forward calls fn with the unsettled records in [from, to), in order, until it returns false.
// A record's bytes are valid only during the call.
func forward(ctx context.Context, q *queues.Queue, from, to record.Offset, fn func(rec *record.Record, appended int64) bool) error {
	for from = max(from, q.Partition().LogStartOffset()); from < to; {
		end := min(to, from+1<<16)
		spans, err := waiting(ctx, q, from, end)
		if err != nil {
			return err
		}
		if on, err := among(ctx, q, spans, fn); err != nil || !on {
			return err
		}
		from = end
	}
	return nil
}

// among is like forward for the records in the given spans. It also reads the gaps between
// them, and reports whether fn wants more.
func among(ctx context.Context, q *queues.Queue, spans []queues.Span, fn func(*record.Record, int64) bool) (on bool, err error) {
	if len(spans) == 0 {
		return true, nil
	}
	r := q.Browse(spans[0].First)
	defer r.Close()
	memory, room := listen.AnswerMemoryOf(ctx), 0
	defer func() { memory.Give(room) }()
	for need := scanStep; ; {
		if need > room {
			if err := memory.Take(need - room); err != nil {
				return false, err
			}
			room = need
		}
		more, oversize, err := r.FillWithin(room)
		if need = oversize; oversize > 0 {
			continue
		}
		if err != nil || !more {
			return true, err
		}
		for rec := r.Take(); rec != nil; rec = r.Take() {
			for spans[0].Last < rec.Offset {
				if spans = spans[1:]; len(spans) == 0 {
					return true, nil
				}
			}
			if rec.Offset >= spans[0].First && !fn(rec, r.Appended()) {
				return false, nil
			}
		}
		if err := ctx.Err(); err != nil {
			return false, err
		}
	}
}

// newestFirst calls fn with the unsettled records below end, newest first. It stops when fn
// returns false, when the record limit (the parameter most) is reached, or after maxScanBytes
// of values. It returns the offset reached, which is the log start offset if the scan is
// complete.
func newestFirst(
	ctx context.Context, q *queues.Queue, end record.Offset, most int, fn func(rec *record.Record, appended int64) bool,
) (left record.Offset, err error) {
	type found struct {
		rec      record.Record
		appended int64
	}
	floor, bytes := q.Partition().LogStartOffset(), 0
	memory, held := listen.AnswerMemoryOf(ctx), 0
	defer func() { memory.Give(held) }()
	for end > floor && most > 0 && bytes < maxScanBytes {
		begin := max(end-window, floor)
		var some []found
		var noMemory error
		memory.Give(held)
		held = 0
		err := forward(ctx, q, begin, end, func(rec *record.Record, appended int64) bool {
			if noMemory = memory.Take(len(rec.Value)); noMemory != nil {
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

// one returns the record at an offset, nil if it is gone.
func one(ctx context.Context, q *queues.Queue, o record.Offset) (rec *record.Record, appended int64, err error) {
	_, err = among(ctx, q, []queues.Span{{First: o, Last: o}}, func(r *record.Record, at int64) bool {
		c := r.Clone()
		rec, appended = &c, at
		return false
	})
	return rec, appended, err
}

func hashOf(s string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(s)) // never fails
	return h.Sum32()
}

// compareNames orders names case-insensitively.
func compareNames(a, b string) int {
	if c := strings.Compare(strings.ToLower(a), strings.ToLower(b)); c != 0 {
		return c
	}
	return strings.Compare(a, b)
}
