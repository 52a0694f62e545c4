package mirror

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/bridge/mirror/source"
	"github.com/polylog-mq/polylog/internal/broker"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Status is the state of a mirror, as of its tasks' last commits.
type Status struct {
	Job    *job.Job
	Spec   *Spec
	Topics []TopicStatus
	// Problems are the errors that the mirror is retrying.
	Problems []string
	// DefinitionsProblem is an error of the last attempt to copy settings, definitions or schemas, or "".
	DefinitionsProblem string
	Skipped            []Skipped
	// Uncopied names some of what the source had when its definitions were last copied, and a switch leaves behind.
	Uncopied source.Uncopied
	// Rollback is zero unless it keeps the mirror from copying definitions and state.
	Rollback Rollback
	// OffsetsAt is when the last copied offsets were read, or zero. Groups counts their groups, and
	// Moved names some that are no longer copied, because they have been used here.
	OffsetsAt time.Time
	Groups    int
	Moved     []string
	Items     ItemStatus
	// HeldBack names some of the source's users whose grants are not copied, because Spec.ACLUsers does not match
	// them. It has "*" if the grants to all users are copied only for the matching ones.
	HeldBack []string
	// Discovered means that the mirror has created the source's topics here. Until then, Topics may be incomplete.
	Discovered bool
	// Finished means that a switch of the whole mirror has opened all topics.
	Finished bool
}

// TopicStatus is the state of one topic's copy.
type TopicStatus struct {
	Topic
	// LagRecords is the number of offsets that the copy lacked at the last comparison. Lag is how far
	// it is behind in time, and grows while the source cannot be read. Both are 0 after the opening.
	LagRecords int64
	Lag        time.Duration
	// LateRecords is the number of offsets that the source has beyond the switch, and that are not saved.
	LateRecords int64
	// MissingRecords is the number of offsets that the copy has removed, and that the source has again after a rollback.
	MissingRecords int64
	// WaitsFor says why a promoted topic has not opened or another holds back the positions, or what a rollback
	// has left behind. It is "" otherwise.
	WaitsFor string
	// KeepsDeleted is set until the opening if the source has deleted more entries than a mirror copies.
	KeepsDeleted bool
	// Unselected is set if the topic is still copied, although Spec.Topics no longer matches it.
	Unselected bool
}

// StatusOf interprets the status of a mirror's job.
func StatusOf(b *broker.Broker, tasks *job.Status, now time.Time) (*Status, error) {
	spec, err := SpecOf(tasks.Job)
	if err != nil {
		return nil, err
	}
	sel, err := spec.selection()
	if err != nil {
		return nil, err
	}
	r, topics := decodeReport(tasks.Tasks[0].Position), TopicsOf(b, tasks.Job.ID)
	s := &Status{
		Job: tasks.Job, Spec: spec, Skipped: r.Skipped, Groups: r.Groups, Moved: r.Moved, Items: r.Items,
		Discovered: r.Discovered, Finished: Finished(spec, topics),
	}
	if spec.ACLs {
		s.HeldBack = r.HeldBack
	}
	if r.OffsetsAt != 0 {
		s.OffsetsAt = time.UnixMilli(r.OffsetsAt)
	}
	if s.Job.State == jobstate.Running {
		s.Problems = problemsOf(r, tasks)
	}
	if !s.Finished {
		s.DefinitionsProblem, s.Uncopied = r.definitionsProblem(), r.Uncopied
		s.Skipped = slices.Concat(r.Skipped, r.LeftOut, skippedSchemas(b, spec.Source.Cluster, r.Subjects))
		if r.Rollback.holds(spec) {
			s.Rollback, s.Problems = r.Rollback, slices.Insert(s.Problems, 0, r.Rollback.String())
		}
	}
	texts := r.obstacleTexts(topics)
	for _, t := range topics {
		ts, measured := TopicStatus{Topic: t, MissingRecords: r.topic(t.ID).Missing}, r.topic(t.ID)
		if t.Mirror.Phase.Closed() {
			ts.LagRecords, ts.Lag, ts.WaitsFor = measured.Lag, time.Duration(measured.DelayMs)*time.Millisecond, texts[measured.Waiting]
			ts.Unselected = !sel.topic(t.SourceName())
			s.explainRollback(&ts)
			s.explainDeletions(&ts)
			// A measurement holds until the next one is overdue.
			age := max(now.Sub(time.UnixMilli(cmp.Or(measured.CompleteAt, t.Created))), 0)
			if measured.CompleteAt == 0 || age > ts.Lag+2*spec.Interval()+maxCheckDelay {
				ts.Lag = age
			}
		}
		if !t.Mirror.Phase.Closed() {
			ts.LateRecords = measured.Late
			s.explainOpen(&ts)
		}
		s.Topics = append(s.Topics, ts)
	}
	return s, nil
}

// explainRollback adds the remark of a topic that differs from its source because of a rollback.
func (s *Status) explainRollback(t *TopicStatus) {
	switch {
	case t.gone() && s.Rollback.At != 0:
		t.WaitsFor = "the source no longer has it; accepting the rollback deletes it here"
	case t.MissingRecords > 0 && t.copying():
		remark := missingText(t.MissingRecords)
		t.WaitsFor = cmp.Or(t.WaitsFor, remark)
		if len(s.Problems) < maxListed {
			s.Problems = append(s.Problems, fmt.Sprintf("%q %s", shownName(t.SourceName()), remark))
		}
	}
}

// explainDeletions adds the problem of a stream whose deletions are not all copied.
func (s *Status) explainDeletions(t *TopicStatus) {
	t.KeepsDeleted = slices.Contains(s.Uncopied.Deletions, t.Mirror.Source)
	if t.KeepsDeleted && len(s.Problems) < maxListed {
		s.Problems = append(s.Problems, fmt.Sprintf("%q may keep entries that the source has deleted, because only the first %d deletions "+
			"of a partition are copied: trim it at the source", shownName(t.SourceName()), topic.MaxCopiedHoles))
	}
}

// explainOpen adds the remark of an open topic that holds back the positions, or that lacks records.
func (s *Status) explainOpen(t *TopicStatus) {
	switch {
	case t.LateRecords > 0 && !s.Finished:
		t.WaitsFor = "the source has records that were not copied; they hold back all offsets and the state of all queues " +
			"until 'polylog mirror diverged' saves them"
	case t.LateRecords == 0 && t.MissingRecords > 0:
		t.WaitsFor = "it has opened " + t.Omission()
	}
}

// Omission describes the MissingRecords of a topic that opens.
func (t *TopicStatus) Omission() string {
	return fmt.Sprintf("without records that were deleted or settled here, and that the source has again since it went back (offsets: %d); "+
		"'polylog mirror diverged' does not save them", t.MissingRecords)
}

// obstacleTexts returns the obstacles in words. If the offsets wait for a transaction or for late writes, they name the topic.
func (r *report) obstacleTexts(topics []Topic) map[obstacle]string {
	texts := maps.Clone(obstacleTexts)
	if r.definitionsProblem() != "" {
		texts[definitionsMissing] = "settings, definitions or schemas cannot be copied; see the mirror's problem"
	}
	for _, t := range topics {
		if w := r.topic(t.ID).Waiting; w == openTransaction || w == holdsPositions {
			texts[positionsMissing] = fmt.Sprintf("the groups' offsets wait for an open transaction in %q at the source", t.Name)
		} else if r.topic(t.ID).Late > 0 {
			texts[positionsMissing] = fmt.Sprintf("the groups' offsets wait until 'polylog mirror diverged' saves the source's late writes to %q", t.Name)
		}
	}
	return texts
}

// problemsOf returns the controller's errors, and the first of the copiers, which are usually alike.
func problemsOf(r *report, s *job.Status) []string {
	problems := r.problems()
	if i := slices.IndexFunc(s.Tasks, func(t job.TaskStatus) bool { return t.Err != nil }); i >= 0 {
		problems = append(problems, fmt.Sprintf("shard %d of this cluster does not answer: %v", s.Job.Tasks[i].Home, s.Tasks[i].Err))
	}
	if i := slices.IndexFunc(s.Tasks, func(t job.TaskStatus) bool { return t.LastError != "" }); i >= 0 {
		problems = append(problems, s.Tasks[i].LastError)
	}
	return problems
}
