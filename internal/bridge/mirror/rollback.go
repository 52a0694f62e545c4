package mirror

import "fmt"

// A source that was restored from a backup has older definitions, offsets and state than its copy, which may be
// all that is left of the newer ones. Once the controller has seen a sign of that, it copies none of them until
// the operator accepts the rollback. verify.go looks for the signs. Records are judged for each topic; see last_record.go.

// Rollback is the last sign that the source has lost changes.
type Rollback struct {
	// At is when it was seen, in ms since the Unix epoch, or 0.
	At   int64  `json:"at"`
	Sign string `json:"sign"`
	// Uncertain is set if the source has only failed to prove that it has lost nothing.
	Uncertain bool `json:"uncertain,omitempty"`
}

func truncation(t Topic, at int64) Rollback {
	return Rollback{At: at, Sign: fmt.Sprintf("the topic %q was truncated", t.Name)}
}

// holds reports whether the operator has yet to accept the rollback.
func (r Rollback) holds(s *Spec) bool { return r.At > s.AcceptedRollback }

// String says what has happened, and what the operator can do.
func (r Rollback) String() string {
	what := "has gone back, as after a restore"
	if r.Uncertain {
		what = "cannot prove that it was not restored"
	}
	return fmt.Sprintf("the source %s (%s), so new topics, definitions, offsets, state and deletions are no longer copied; "+
		"'polylog mirror failover' keeps what is here, and 'polylog mirror resume --accept-rollback' replaces it with the source's (try --dry-run first)", what, r.Sign)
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
