// Package inspect reads the messages of queues and topics without delivering them, so that
// nothing changes. It also has the search (search.go), and the filters and JSON edits that
// operators apply to messages.
package inspect

import (
	"cmp"
	"context"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
)

const (
	// scanStep is how many bytes a scan reads at a time, unless a batch is larger. The memory
	// budget grants this amount without waiting, so a scan of small records never waits for
	// memory.
	scanStep = 16 << 10
	// waitingStep is how many offsets Waiting asks the queue's leader about at a time.
	waitingStep = 1 << 16
)

// Visitor receives a record and its append time, in ms since the Unix epoch, and returns false to
// end the scan. The record's bytes are valid only during the call.
type Visitor func(rec *record.Record, appended int64) bool

// Forward visits the records in [from, to) in log order. For a stream or a topic it visits all
// of them; for a queue it visits the same records as the function Waiting.
func Forward(ctx context.Context, q *queues.Queue, from, to record.Offset, fn Visitor) error {
	if !q.IsStream() && q.Definition() != nil {
		return Waiting(ctx, q, from, to, fn)
	}
	log, err := q.Partition().Log()
	if err != nil {
		return err
	}
	from = max(from, log.LogStartOffset())
	if from >= to {
		return nil
	}
	_, err = among(ctx, q, []queues.Span{{First: from, Last: to - 1}}, fn)
	return err
}

// Waiting visits, in log order, a queue's records in [from, to) that are in flight or can still
// be delivered.
func Waiting(ctx context.Context, q *queues.Queue, from, to record.Offset, fn Visitor) error {
	log, err := q.Partition().Log()
	if err != nil {
		return err
	}
	for from = max(from, log.LogStartOffset()); from < to; {
		end := min(to, from+waitingStep)
		spans, err := broker.AwaitValueContext(ctx, func(done func([]queues.Span, error)) { q.Waiting(from, end, done) })
		if err != nil {
			return err
		}
		inFlight, err := broker.AwaitValueContext(ctx, func(done func([]queues.Span, error)) { q.InFlight(from, end, done) })
		if err != nil {
			return err
		}
		if on, err := among(ctx, q, union(spans, inFlight), fn); err != nil || !on {
			return err
		}
		from = end
	}
	return nil
}

// union returns, in order and without overlaps, the spans that cover both lists.
func union(a, b []queues.Span) (merged []queues.Span) {
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(x, y queues.Span) int { return cmp.Compare(x.First, y.First) })
	for _, s := range all {
		if n := len(merged); n > 0 && s.First <= merged[n-1].Last {
			merged[n-1].Last = max(merged[n-1].Last, s.Last)
		} else {
			merged = append(merged, s)
		}
	}
	return merged
}

// InFlight returns spans for queues.Covers, which cover those of the given offsets that a consumer
// holds. Reading a stream or a topic holds nothing.
func InFlight(ctx context.Context, q *queues.Queue, offsets []record.Offset) (all []queues.Span, err error) {
	if q.IsStream() || q.Settings() == nil {
		return nil, nil
	}
	end := record.Offset(0)
	for _, from := range slices.Sorted(slices.Values(offsets)) {
		if from < end {
			continue
		}
		end = from + waitingStep
		spans, err := broker.AwaitValueContext(ctx, func(done func([]queues.Span, error)) { q.InFlight(from, from+waitingStep, done) })
		if err != nil {
			return nil, err
		}
		all = append(all, spans...)
	}
	return all, nil
}

// among calls fn for the records in the given spans, and reports whether fn wants more. The
// records between the spans are read but skipped.
func among(ctx context.Context, q *queues.Queue, spans []queues.Span, fn Visitor) (on bool, err error) {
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
		need = oversize
		if oversize > 0 {
			continue
		}
		if err != nil || !more {
			return true, err
		}
		for rec := r.Take(); rec != nil; rec = r.Take() {
			for spans[0].Last < rec.Offset {
				spans = spans[1:]
				if len(spans) == 0 {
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

// One returns the record at an offset, nil if it is gone.
func One(ctx context.Context, q *queues.Queue, o record.Offset) (rec *record.Record, appended int64, err error) {
	_, err = among(ctx, q, []queues.Span{{First: o, Last: o}}, func(r *record.Record, at int64) bool {
		c := r.Clone()
		rec, appended = &c, at
		return false
	})
	return rec, appended, err
}
