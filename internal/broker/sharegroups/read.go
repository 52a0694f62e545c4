package sharegroups

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// reading is the state of one fetch's read in one partition.
type reading struct {
	part      *shard.Partition
	dst       *shard.Result
	limit     record.Offset
	committed bool
	// r.want is the requested number of records. To complete a batch, more may be acquired, up
	// to r.most.
	want, most int64
	maxBytes   int
	// memory bounds the bytes of dst, whole batches included; 0 means no bound.
	memory int
}

// readBatches adds batches to dst within the memory bound; see shard.Replica.Read. It does not
// wait for the bucket, because the share's other members wait for this read.
func (r *reading) readBatches(from, to record.Offset, maxBytes int, minOne bool) error {
	r.dst.NoWait = true
	r.dst.MaxBatch = 0
	if r.memory > 0 {
		r.dst.MaxBatch = max(r.memory-r.dst.Size, 1)
	}
	return r.part.LastReplica().Read(r.dst, from, to, maxBytes, minOne)
}

// fill reads the chosen records, up to the wanted number, and records in cmd which to acquire
// and which to skip.
func (r *reading) fill(cmd *lease.Exchange, chosen []lease.Range) error {
	end, err := r.read(chosen)
	if err != nil && (r.dst.Size == 0 || !errors.Is(err, store.ErrCold)) {
		return err
	}
	batches, err := r.deliverable(chosen[0].First, end)
	if err != nil {
		return err
	}
	cmd.Take, cmd.Skip = divide(chosen, batches, end, r.most)
	return nil
}

// read reads the batches of the chosen records into dst, and returns the offset up to which it
// has read them, also after an error.
func (r *reading) read(chosen []lease.Range) (end record.Offset, err error) {
	want := r.want
	for _, c := range chosen {
		from, to := max(c.First, end), c.First+record.Offset(min(c.Len(), want))
		want -= c.Len()
		if from >= to {
			continue
		}
		if r.full() {
			break
		}
		if err := r.readBatches(from, to, r.maxBytes-r.dst.Size, r.dst.Size == 0); err != nil {
			return end, err
		}
		end = r.dst.Next
		switch {
		case end >= to:
			continue
		case r.dst.More || r.dst.Oversize > 0 || r.full():
			return end, nil
		}
		// The next batch extends beyond the wanted records.
		if err := r.readBatches(end, r.limit, 1, true); err != nil {
			return end, err
		}
		if r.dst.Oversize > 0 {
			return end, nil
		}
		if r.dst.Next == end { // compaction has removed all remaining records
			return r.limit, nil
		}
		end = r.dst.Next
		if end < to {
			break
		}
	}
	return end, nil
}

func (r *reading) full() bool { return r.dst.Size >= max(r.maxBytes, 1) }

// deliverable returns the offsets of those batches in dst that have records for the group.
func (r *reading) deliverable(from, end record.Offset) (batches []lease.Range, err error) {
	var aborted []topic.Aborted
	if r.committed {
		aborted = r.part.LastReplica().Aborted(nil, from, end)
	}
	err = r.dst.Walk(func(_ *store.Run, h *record.Header, _ []byte) error {
		void := h.Control() || h.Count == 0 || h.Transactional() && slices.ContainsFunc(aborted, func(a topic.Aborted) bool {
			return a.Producer == h.ProducerID && a.First <= h.BaseOffset && h.BaseOffset < a.Last
		})
		if !void {
			batches = appendRange(batches, lease.Range{First: h.BaseOffset, Last: h.LastOffset()})
		}
		return nil
	})
	return batches, err
}

// divide splits the chosen offsets below the given end offset into two lists. The first list
// holds offsets that lie within batches, up to the given maximum count. The second holds the
// offsets that lie outside all batches, which are skipped.
func divide(chosen, batches []lease.Range, end record.Offset, most int64) (take, skip []lease.Range) {
	for _, c := range chosen {
		for c.Last = min(c.Last, end-1); c.First <= c.Last && most > 0; {
			for len(batches) > 0 && batches[0].Last < c.First {
				batches = batches[1:]
			}
			part := c
			switch {
			case len(batches) == 0:
				skip = appendRange(skip, part)
			case c.First < batches[0].First:
				part.Last = min(c.Last, batches[0].First-1)
				skip = appendRange(skip, part)
			default:
				part.Last = min(c.Last, batches[0].Last, c.First+record.Offset(most)-1)
				take = appendRange(take, part)
				most -= part.Len()
			}
			c.First = part.Last + 1
		}
	}
	return take, skip
}
