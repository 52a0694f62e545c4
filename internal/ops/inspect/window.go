package inspect

import (
	"context"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// errWindowTooLarge ends the read of a window that exceeds maxTurnBytes.
var errWindowTooLarge = errors.New("the offsets hold more bytes than expected")

// window is one read of the offsets [from, to) of a log, with the settled records that it retains.
// Records are visited where they lie, without a copy.
type window struct {
	log      *shard.Log
	from, to record.Offset
	// floor is how far the read may lower from, to the start of its first batch. Otherwise the next
	// window would read that batch again.
	floor record.Offset
	cold  bool // the read may wait for the bucket
	// The read skips the batches that were appended before since, and may skip those without anchor.
	since  int64
	anchor anchor
	// With keepsRuledOut, the records of a batch without anchor are visited too, and ruledOut is set meanwhile.
	keepsRuledOut, ruledOut bool
	// A batch with the entry id entry, which may be nil, is read despite the anchor.
	entry *record.EntryID
	// id is the entry id of the record that is visited.
	id record.EntryID
	// inflated is the buffer for a compressed batch.
	inflated []byte
	// expanded is set by the visitor: the bytes that it has decompressed from values.
	expanded int64

	// The results: the stored bytes that were read, the records that were searched, and the other
	// offsets that are no gaps. reachedSince is set if a batch was too old.
	bytes, records, invisible int64
	reachedSince              bool
}

// hasGaps reports whether some of the window's offsets are no longer stored.
func (w *window) hasGaps() bool { return w.records+w.invisible < int64(w.to-w.from) }

// work returns how many bytes the read has had to search.
func (w *window) work() int64 { return w.bytes + w.expanded }

// read passes fn the committed records in log order, with their append times. Errors are
// errWindowTooLarge, shard.ErrMalformed, the context's and those of shard.Log.Read.
func (w *window) read(ctx context.Context, fn func(rec *record.Record, appended int64)) error {
	res := shard.Result{Once: true, NoWait: !w.cold}
	defer res.Release()
	memory, room := listen.AnswerMemoryOf(ctx), 0
	defer func() { memory.Give(readCopies * room) }()
	need, size, limit := readBytes, readBytes, w.to
	for next := w.from; next < w.to; res.Release() {
		if err := ctx.Err(); err != nil {
			return err
		}
		if w.work() > maxTurnBytes {
			return errWindowTooLarge
		}
		if need > room {
			if err := memory.Take(readCopies * (need - room)); err != nil {
				return err
			}
			room = need
		}
		res.MaxBatch = room
		aborted, err := w.log.Read(&res, next, limit, size)
		switch stable := w.log.LastStable(); {
		case err != nil:
			return err
		case res.Oversize > 0:
			need = res.Oversize
		case res.Next > next:
			if err := w.visit(&res, aborted, fn); errors.Is(err, shard.ErrMalformed) {
				return err
			} else if err != nil {
				return fmt.Errorf("%w: %w", store.ErrDamaged, err)
			}
			next = res.Next
		case size > 1 && stable > limit: // a batch may begin in the window and end beyond it
			size, limit = 1, stable
		default:
			return nil
		}
	}
	return nil
}

func (w *window) visit(res *shard.Result, aborted []topic.Aborted, fn func(*record.Record, int64)) error {
	var current record.Record // one allocation for all records
	return res.Walk(func(run *store.Run, h *record.Header, body []byte) error {
		if h.BaseOffset >= w.to {
			return record.SkipRest
		}
		w.from = max(min(w.from, h.BaseOffset), w.floor)
		w.bytes += int64(record.HeaderSize + len(body))
		end, older := h.BaseOffset+record.Offset(h.LastOffsetDelta)+1, int64(run.LogTime) < w.since
		w.reachedSince = w.reachedSince || older
		if older || h.Control() || h.Transactional() && shard.IsAborted(aborted, h) {
			w.invisible += int64(min(end, w.to) - max(h.BaseOffset, w.from))
			return nil
		}
		hasEntry := w.entry != nil && run.IDOf(h.BaseOffset).Compare(*w.entry) <= 0 && w.entry.Compare(run.IDOf(end-1)) <= 0
		w.ruledOut = false
		if len(w.anchor) > 0 && !hasEntry && w.from <= h.BaseOffset && end <= w.to {
			if h.Codec() != record.None {
				var err error
				if w.inflated, err = h.Inflate(w.inflated[:0], body); err != nil {
					return w.log.Partition().Malformed(h, err)
				}
				body = w.inflated
			}
			w.ruledOut = !w.anchor.mayBeIn(body)
			if w.ruledOut && !w.keepsRuledOut {
				w.records += int64(h.Count)
				return nil
			}
		}
		err := h.Records(body, func(rec record.Record) error {
			if w.from <= rec.Offset && rec.Offset < w.to {
				current, w.id = rec, run.IDOf(rec.Offset)
				w.records++
				fn(&current, int64(run.LogTime))
			}
			return nil
		})
		if err != nil {
			return w.log.Partition().Malformed(h, err)
		}
		return nil
	})
}
