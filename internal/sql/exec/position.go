package exec

import (
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// positionVersion is the first byte of a position: see docs/format/sql-exchange.md.
const positionVersion = 1

// AppendPosition appends what a new owner needs, besides the state and the inputs' offsets, to continue
// after the last call of Commit. No step may come between the two.
func (t *Task) AppendPosition(dst []byte) []byte {
	dst = t.c.mark.append(append(t.rebuild.appendPosition(dst), positionVersion))
	if t.c.stage.Capture != nil {
		return t.source.feed.appendPosition(dst)
	}
	if t.source != nil {
		if t.source.compactedBelow > 0 {
			return codec.AppendVarint(codec.AppendVarint(dst, t.source.loadEnd), t.source.compactedBelow)
		}
		if t.source.loadEnd >= 0 {
			dst = codec.AppendVarint(dst, t.source.loadEnd)
		}
		return dst
	}
	s := t.inboxes
	dst = codec.AppendBool(codec.AppendVarint(dst, s.clock.watermark), s.merge != nil && s.merge.loading)
	dst = codec.AppendUvarint(dst, uint(len(s.all)))
	for _, in := range s.all {
		dst = in.mark.append(in.sender.append(dst))
	}
	if s.disorder != nil {
		dst = codec.AppendVarint(dst, s.disorder.latest)
	}
	if s.operator != nil {
		dst = s.operator.appendPosition(dst)
	}
	return dst
}

// Watermark returns the watermark in the position of a task that has inboxes. It is negative if the task
// has none yet, or if the position cannot be read.
func Watermark(position []byte) int64 {
	r := codec.NewReader(position)
	version := r.Byte()
	new(mark).read(&r)
	if watermark := r.Varint(noTime, math.MaxInt64); version == positionVersion && r.Err() == nil {
		return watermark
	}
	return noTime
}

// AheadOfClock returns the stream time in a task's position, and whether it is further ahead of now
// than a query with windows accepts. That happens only if the clock was set back. Times are Unix ms.
func AheadOfClock(p *plan.Plan, id TaskID, position []byte, now int64) (streamTime int64, ahead bool) {
	if source := p.Stages[id.Stage].Source; source == nil || source.Table || !p.HasWindows() {
		return noTime, false
	}
	streamTime = ReadWriterMark(position).Time
	return streamTime, InFuture(streamTime, now)
}

// restore reads a position, and returns the operator's part of it.
func (t *Task) restore(position []byte) (rest []byte, err error) {
	if len(position) == 0 {
		return nil, nil
	}
	r := codec.NewReader(position)
	if version := r.Byte(); version != positionVersion {
		r.Fail("version %d", version)
	}
	t.c.mark.read(&r)
	if t.inboxes != nil {
		t.inboxes.restore(&r)
	} else if t.c.stage.Capture != nil {
		t.source.feed.restore(&r)
	} else if r.Len() > 0 {
		t.source.loadEnd = record.Offset(r.Varint(-1, math.MaxInt64))
		if r.Len() > 0 {
			t.source.compactedBelow = record.Offset(r.Varint(0, math.MaxInt64))
		}
	}
	if err := r.Err(); err != nil {
		return nil, fmt.Errorf("reading the task's position: %w", err)
	}
	return position[len(position)-r.Len():], nil
}

func (s *inboxes) restore(r *codec.Reader) {
	s.clock.watermark = r.Varint(noTime, math.MaxInt64)
	if loading := r.Bool(); s.merge != nil {
		s.merge.loading = loading
	}
	for range r.Count(math.MaxInt32, 6) {
		sender := readTaskID(r)
		i := slices.IndexFunc(s.all, func(in *inbox) bool { return in.sender == sender })
		if i < 0 {
			r.Fail("task %d of stage %d is no longer a sender", sender.Index, sender.Stage)
			return
		}
		s.all[i].mark.read(r)
	}
	if s.disorder != nil {
		s.disorder.latest = r.Varint(0, math.MaxInt64)
	}
}
