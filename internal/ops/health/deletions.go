package health

import (
	"fmt"
	"maps"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// vanishedKey identifies a reader of a queue or topic that no longer exists.
type vanishedKey struct {
	object Object
	log    record.TopicID
}

// vanished is the backlog that such a reader had at its last observation.
type vanished struct {
	Deletion
	topic string
	// found is the time of the round that has missed the log. Rounds that began no later may still have seen its backlog.
	found time.Time
	// waited is set if the backlog was old. A young one has probably been consumed before the deletion.
	waited bool
}

// deletions reports the messages that were deleted with their object. The trash has the exact number of a queue.
// Elsewhere the evidence is a backlog whose log is gone, so it must precede judge.readers.
func (j *judge) deletions(o *Observations) {
	for i := range o.Deletions {
		d := &o.Deletions[i]
		c := objectDeletion.condition(d.Object, d.Messages)
		c.Message = fmt.Sprintf("%s was deleted %s with %d unacknowledged", d.Object.title(), j.ago(d.At), d.Messages)
		j.deleted(&c, d.At, objectDeletion.Verdict)
	}
	if o.Logs == nil {
		return
	}
	j.findVanished(o.Logs)
	for _, v := range j.history.vanished {
		c := objectDeletion.condition(v.Object, v.Messages)
		c.Message = fmt.Sprintf("%s was deleted, and had %d unacknowledged when last seen, %s", v.Object.title(), v.Messages, j.ago(v.At))
		if v.Object.Kind == Group {
			c.Message = fmt.Sprintf("%s had a backlog of %d in a deleted topic when last seen, %s", v.Object.title(), v.Messages, j.ago(v.At))
			c.Evidence = []Fact{{Name: "topic", Value: v.topic, Topic: v.topic}}
		}
		verdict := objectDeletion.Verdict
		if !v.waited {
			verdict = Requested
		}
		j.deleted(&c, v.At, verdict)
	}
}

func (j *judge) deleted(c *Condition, at time.Time, v Verdict) {
	if j.now.Sub(at) < NoteTime {
		j.rule(objectDeletion, c, at, j.warnsSince(c.Object, v, at, time.Time{}))
	}
}

// findVanished ends the tracks whose logs are gone, and forgets the logs that were restored.
func (j *judge) findVanished(logs map[record.TopicID]bool) {
	h := j.history
	maps.DeleteFunc(h.vanished, func(k vanishedKey, v *vanished) bool {
		return logs[k.log] && j.now.After(v.found) || j.now.Sub(v.At) >= NoteTime
	})
	for key, t := range h.readers {
		if t.log == 0 || logs[t.log] || !t.seen.Before(j.now) {
			continue
		}
		delete(h.readers, key)
		if t.seen.Before(h.completeAt) { // the reader had gone before its log
			continue
		}
		k := vanishedKey{key.object, t.log}
		if h.vanished[k] == nil && len(h.vanished) < maxVanished {
			h.vanished[k] = &vanished{Deletion: Deletion{Object: key.object, At: t.seen}, topic: key.topic, found: j.now}
		}
		if v := h.vanished[k]; v != nil && v.found.Equal(j.now) {
			v.Messages += t.waiting + t.inFlight
			v.waited = v.waited || t.age >= min(Interval, j.rules.limit(key.object))
		}
	}
}
