package schedule

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Find returns the times of the unfired entries for a partition's offsets in [first, last]. It stops once it
// has found want of them. It starts with the latest bucket, where the newest records usually are. It reads
// evicted chunks from the source, and returns the source's error.
func (s *State) Find(p record.PartitionID, first, last record.Offset, want int) (map[record.Offset]record.LogTime, error) {
	found := map[record.Offset]record.LogTime{}
	for _, k := range slices.Backward(s.order) {
		if len(found) >= want {
			break
		}
		if err := s.eachIn(k, p, func(e Entry) {
			if first <= e.Offset && e.Offset <= last {
				found[e.Offset] = e.At
			}
		}); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// eachIn calls fn with a partition's unfired entries in bucket k, in no order.
func (s *State) eachIn(k uint64, p record.PartitionID, fn func(Entry)) error {
	chunks, err := s.read(k)
	if err != nil {
		return err
	}
	for _, c := range append(chunks, s.buckets[k].chunks...) {
		_ = c.each(func(e Entry) { // cannot fail: packed by this state, or validated when read
			if e.Partition == p && compare(e, s.fired) > 0 {
				fn(e)
			}
		})
	}
	return nil
}
