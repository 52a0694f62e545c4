package connect

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/record"
)

// A sink's task goes back in time together with its partitions when their shard is recovered (ADR 56). The
// offsets in the spec and in an outside system do not. So each of these has the number of the shard's recoveries
// at a time when it was valid, and a task stops rather than skip the records that have got those offsets again.

// recoveries returns the number of recoveries of each shard that has had any.
func (s *Service) recoveries() map[record.ShardID]uint32 {
	members, counts := s.broker.Metadata.Members(), map[record.ShardID]uint32{}
	for _, id := range s.broker.Shards() {
		if n := members.Recovery(id).Count; n > 0 {
			counts[id] = n
		}
	}
	return counts
}

// recoveredEnd returns the offset at which an input's partition continued after the recoveries that the sink
// has not been checked against. ok is false if there were none.
func (t *task) recoveredEnd(in *input) (end int64, ok bool) {
	if in.foreign != nil { // its position has only the fingerprint
		return 0, false
	}
	since := max(t.position.recoveries, t.spec.Recoveries[t.job.Tasks[t.id.Task].Home])
	if i := slices.IndexFunc(t.spec.Starts, func(s start) bool { return s.partitionKey == in.key }); i >= 0 {
		since = max(since, t.spec.Starts[i].Recoveries)
	}
	offset, ok := in.log.RecoveredEnd(since)
	return int64(max(offset, in.log.Start())), ok
}

// checkOffset refuses an offset that is beyond an input's end, or from before a recovery of its shard.
func (t *task) checkOffset(in *input, offset int64) error {
	if t.position.recoveries < t.env.Recoveries() {
		if end, ok := t.recoveredEnd(in); ok && offset > end {
			return fmt.Errorf("the offset %d of partition %d of %q is from before the recovery of its shard, after which it continued at %d: "+
				"stop the connector, and set that offset", offset, in.Number, in.Topic, end)
		}
	}
	if end := int64(in.log.HighWatermark()); offset > end {
		return fmt.Errorf("the offset %d is beyond the end of partition %d of %q, which is %d: stop the connector, and set or reset its offsets",
			offset, in.Number, in.Topic, end)
	}
	return nil
}

// checkOffsets refuses a poll that would skip records. After a poll that has passed, the sink's offsets
// come from the shard's present history.
func (t *task) checkOffsets(p *poll) error {
	for i, in := range t.inputs {
		var err error
		if in.foreign == nil { // this node may lag behind the end of a foreign input
			err = t.checkOffset(in, p.next[i])
		} else if in.foreign.Recoveries() != in.recoveries {
			err = job.ErrReopen // the next run verifies the position
		}
		if err != nil {
			return err
		}
	}
	if count := t.env.Recoveries(); t.position.recoveries < count {
		t.position.recoveries = count
		t.env.Hold(0)
	}
	return nil
}
