package sim

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/mirror"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// verify compares every node's copy with the source.
func (m *mirrorClient) verify() {
	logs := slices.Concat(m.from.logs[mirrorInput], m.from.logs[mirrorOutput])
	m.w.alive(func(n *node) {
		for i, p := range mirrorPartitions(n.broker) {
			if n.damaged {
				return
			}
			if !m.w.shouldHold(n, p.Shard()) {
				continue
			}
			if err := m.verifyCopy(p, logs[i], m.ends[i].End, i == 0); err != nil {
				m.w.fail("node %d, %s/%d: %v", n.id, p.Topic().Name, p.Number(), err)
			}
		}
	})
}

// verifyCopy checks a partition whose recorded end is end. written is set if this cluster's producer has used it.
func (m *mirrorClient) verifyCopy(p *shard.Partition, l *foreignLog, end record.Offset, written bool) error {
	r := p.Replica()
	switch {
	case m.how == mirror.Promote && end != l.next:
		return fmt.Errorf("it was promoted at offset %d, and the source ends at %d", end, l.next)
	case r.LogStartOffset() > l.start:
		return fmt.Errorf("it starts at %d, and the source at %d", r.LogStartOffset(), l.start)
	case r.LastStable() != r.HighWatermark():
		return fmt.Errorf("a transaction is open from offset %d on, and its producer is gone", r.LastStable())
	case written && m.wrote != end:
		return fmt.Errorf("the first own record has offset %d, and the copy ends at %d", m.wrote, end)
	}
	batches, err := readBatches(r, end)
	if err != nil {
		return err
	}
	want := l.batches[l.find(r.LogStartOffset()):l.find(end)]
	if len(batches) != len(want) {
		return fmt.Errorf("it has %d batches below offset %d, and the source %d", len(batches), end, len(want))
	}
	for i := range want {
		if err := compareBatch(p, batches[i], &want[i], end); err != nil {
			return fmt.Errorf("the batch at offset %d: %w", want[i].BaseOffset, err)
		}
	}
	m.w.cover.MirroredBatches += len(want)
	return nil
}

// readBatches returns a partition's batches below an offset, without the empty ones that end gaps.
func readBatches(r *shard.Replica, end record.Offset) (batches [][]byte, err error) {
	var res shard.Result
	defer res.Release()
	for at := r.LogStartOffset(); at < end; at = res.Next {
		res.Release()
		if err := r.Read(&res, at, end, 1<<20, true); err != nil {
			return nil, err
		}
		if res.Next <= at {
			return nil, fmt.Errorf("a reader does not get beyond offset %d", at)
		}
		err := record.Walk(bytes.Join(res.Buffers, nil), func(batch []byte, h record.Header) error {
			if h.Count > 0 {
				batches = append(batches, batch)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return batches, nil
}

// compareBatch checks that a batch is the source's but for its epoch, and that its transaction has the right
// outcome. One whose marker was not copied is aborted.
func compareBatch(p *shard.Partition, batch []byte, want *foreignBatch, end record.Offset) error {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return err
	}
	if h.Epoch > p.Epoch() {
		return fmt.Errorf("its leader epoch %d is above the partition's, so a consumer that commits it gets stuck", h.Epoch)
	}
	record.SetEpoch(batch, want.Epoch)
	if !bytes.Equal(batch, want.data) {
		return fmt.Errorf("it is %v, and the source's is %v", h, want.Header)
	}
	aborted := shard.IsAborted(p.Replica().Aborted(nil, h.BaseOffset, h.LastOffset()+1), &h)
	if h.Transactional() && !h.Control() && aborted != (want.aborted || want.marker == 0 || want.marker >= end) {
		return fmt.Errorf("aborted is %v, and the source's marker at %d says %v", aborted, want.marker, want.aborted)
	}
	return nil
}
