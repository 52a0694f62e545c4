package mirror

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/mirrors"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// obstacle is what a promoted topic waits for before it opens, or holdsPositions for another. The numbers are in reports.
type obstacle uint8

const (
	none obstacle = iota
	sourceUnknown
	sourceActive
	openTransaction
	recordsMissing
	positionsMissing
	definitionsMissing
	holdsPositions
	itemsMissing
	sourceWentBack
	uncompared
	recordsLost
)

var obstacleTexts = map[obstacle]string{
	sourceUnknown:      "the source does not answer",
	sourceActive:       "the source has had writes in the last " + QuietTime.String(),
	openTransaction:    "the source has an open transaction",
	recordsMissing:     "records are still being copied",
	positionsMissing:   "the groups' offsets wait until all topics of the mirror have caught up",
	definitionsMissing: "settings, ACLs or schemas are still being copied",
	itemsMissing:       "Redis strings or DynamoDB items are still being copied",
	sourceWentBack:     "the source has gone back; see the mirror's problem",
	uncompared:         "it is still being compared with the source, which has gone back",
	recordsLost:        "it lacks records that the source has again; delete it here to copy it anew, or fail over",
	holdsPositions:     "its open transaction at the source holds back all offsets and the state of all queues",
}

// failsOver reports whether a failover of the whole mirror has yet to open the topic.
func (s *Spec) failsOver(t Topic) bool {
	return s.Switch == Failover && t.Mirror.Phase.Closed() && t.Note.DivergedFrom == ""
}

// continueSwitches does what the job's Switch still needs, and finishes the opening of topics that
// a crash has interrupted.
func (c *controller) continueSwitches(done func()) {
	pending := slices.DeleteFunc(slices.Clone(c.topics), func(t Topic) bool {
		return t.Mirror.Phase != topic.Opening && !c.spec.failsOver(t) && (c.spec.Switch != Promote || t.Mirror.Phase != topic.Copying)
	})
	each(c.task, pending, func(t Topic, ended func(error)) {
		if t.Mirror.Phase == topic.Opening || c.spec.failsOver(t) {
			c.broker.Mirrors.Open(t.Topic, t.Mirror.FailedOver || c.spec.failsOver(t), ended)
		} else {
			t.SetPhase(c.broker, topic.Promoting, ended)
		}
	}, func(err error) {
		c.report.outcome(switching, err)
		done()
	})
}

// openDrained opens the promoted topics that nothing holds back.
func (c *controller) openDrained(here local, done func()) {
	var drained []Topic
	for _, t := range c.topics {
		r := c.report.topic(t.ID)
		r.Waiting = none
		if c.promoting(t) {
			r.Waiting = c.obstacle(t)
			if r.Waiting == none {
				drained = append(drained, t)
			}
		} else if c.holdsPositions(t, here[t.ID]) {
			r.Waiting = holdsPositions
		} else if c.wentBack() && t.copying() && c.latest.ends[t.ID] == nil {
			r.Waiting = uncompared
		}
	}
	if len(drained) == 0 {
		done()
		return
	}
	each(c.task, drained, func(t Topic, ended func(error)) {
		c.log().Info("a mirror opens a topic for writes", "topic", t.Name)
		c.broker.Mirrors.Open(t.Topic, false, ended)
	}, func(err error) {
		c.hurry = true
		c.report.outcome(switching, err)
		done()
	})
}

func (c *controller) obstacle(t Topic) obstacle {
	switch p := c.progress[t.ID]; {
	case p == nil || p.latest == nil:
		return sourceUnknown
	case p.latest.asked-p.quietSince < QuietTime:
		return sourceActive
	case p.latest.inTransaction:
		return openTransaction
	case fault.On(fault.PromoteBeforeDrained):
		return none
	case p.drainedAt == 0:
		return recordsMissing
	case t.Note.DivergedFrom != "":
		return none
	case c.wentBack():
		return sourceWentBack
	case c.report.topic(t.ID).Missing > 0:
		return recordsLost
	case c.report.Rollback.At != 0 && (!c.counted || c.missing.busy):
		return uncompared
	case p.positionsAt < p.drainedAt:
		return positionsMissing
	case c.lacksItems(p):
		return itemsMissing
	case !c.refreshedSince(p.quietSince):
		return definitionsMissing
	}
	return none
}

// noteLateWrites counts, at the last copy of each topic, the offsets that the source has beyond that copy.
func (c *controller) noteLateWrites(here local) {
	last := lastCopies(c.topics)
	for _, t := range c.topics {
		r, e := c.report.topic(t.ID), c.latest.ends[t.ID]
		if t.Mirror.Phase != topic.Opened || last[t.SourceName()].ID != t.ID {
			r.Late = 0
		} else if e != nil && here[t.ID] != nil && c.latest.at >= int64(t.Mirror.Since) {
			late := e.unsaved(here[t.ID])
			if late > 0 && r.Late == 0 {
				c.log().Warn("the source of an open topic has records that are not copied", "topic", t.Name, "offsets", late)
			}
			r.Late = late
		}
	}
}

// unsaved returns the number of offsets that NAME.diverged would get after an open topic with the given positions.
func (e *ends) unsaved(here []mirrors.Position) int64 {
	parted := e.parted
	for i := range min(len(here), len(e.high)) {
		parted = parted || e.high[i] < here[i].End
	}
	if parted {
		return e.records
	}
	return e.lack(here, stable)
}
