package mirror

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
)

// A source that was restored from a backup has older definitions, offsets and state than its copy, which may be
// all that is left of the newer ones. Once the controller has seen a sign of that, it copies none of them until
// the operator accepts the rollback. Records are judged for each topic; see last_record.go.

// Rollback is the last sign that the source has lost changes.
type Rollback struct {
	// At is when it was seen, in ms since the Unix epoch, or 0.
	At   int64  `json:"at"`
	Sign string `json:"sign"`
}

// holds reports whether the operator has yet to accept the rollback.
func (r Rollback) holds(s *Spec) bool { return r.At > s.AcceptedRollback }

// String says what has happened, and what the operator can do.
func (r Rollback) String() string {
	return fmt.Sprintf("the source has gone back, as after a restore (%s), so new topics, definitions, offsets and state are no longer copied; "+
		"'polylog mirror failover' keeps the newer ones here, and 'polylog mirror resume --accept-rollback' replaces them with the source's", r.Sign)
}

// rollbackTime returns the Rollback.At for a sign that is seen now.
func (t *task) rollbackTime() int64 {
	return max(t.kind.Clock.Now().UnixMilli(), t.spec.AcceptedRollback+1)
}

func (c *controller) wentBack() bool { return c.report.Rollback.holds(c.spec) }

func (c *controller) noteRollback(r Rollback) {
	if r.At <= c.report.Rollback.At {
		return
	}
	if !c.wentBack() && c.discovers() {
		c.log().Warn("the source of a mirror has gone back, so its definitions and state are no longer copied", "sign", r.Sign)
	}
	c.report.Rollback = r
	c.commit()
}

// readSummary looks for a rollback. It follows the reading of positions and items, and precedes their use.
func (c *controller) readSummary(done func(error)) {
	reader, ok := c.source.(source.Summarizer)
	if !ok || !c.discovers() {
		done(nil)
		return
	}
	reader.Summary(then(c.task, func(s source.Summary, err error) {
		if err == nil {
			before := c.report.Indexes
			c.report.Indexes, c.report.Subjects = s.Indexes, s.Subjects
			for i := range min(len(before), len(s.Indexes)) {
				if s.Indexes[i] < before[i] {
					c.noteRollback(Rollback{c.rollbackTime(), fmt.Sprintf("one of its logs had %d entries, and now has %d", before[i], s.Indexes[i])})
				}
			}
		}
		done(err)
	}))
}
