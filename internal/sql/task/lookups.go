package task

import (
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// lookedUpFrom returns the argument of exec.Task.SetLookedUpFrom for the writer of a topic.
func (x *writerIndex) lookedUpFrom(topic record.TopicID) int64 {
	if from, found := x.lookedUp[topic]; found {
		return from
	}
	return exec.Never
}

// findLookups sets x.lookedUp from x.bySink.
func (x *writerIndex) findLookups() {
	x.lookedUp = map[record.TopicID]int64{}
	for _, writers := range x.bySink {
		for _, w := range writers {
			sources := w.spec.Plan.LookedUpSources()
			for i, stage := range w.spec.Plan.Stages {
				if slices.Contains(sources, stage.Source) {
					x.noteLookup(w.spec.Sources[i], w.firstStreamTime())
				}
			}
		}
	}
}

// noteLookup notes that a topic's past rows are looked up from a time on, and so are those of the tables above it.
func (x *writerIndex) noteLookup(topic record.TopicID, from int64) {
	if topic == 0 || x.lookedUpFrom(topic) <= from {
		return
	}
	x.lookedUp[topic] = from
	for _, w := range x.bySink[topic] {
		if w.spec.Plan.Sink.Table {
			for _, source := range w.spec.Sources {
				x.noteLookup(source, from)
			}
		}
	}
}

// firstStreamTime returns the lowest timestamp to expect in a query's streams. A query that reads only new records
// does not make the writers of its tables keep every change of a backfill.
func (w writer) firstStreamTime() int64 {
	if slices.ContainsFunc(w.spec.Plan.Sources(), func(s *plan.Source) bool { return !s.Table && (s.Earliest || s.Timestamp != nil) }) {
		return 0
	}
	return int64(w.Created)
}

// mergedPast holds the period in which a query has merged changes of its table. It is safe for concurrent use.
type mergedPast struct {
	mu     sync.Mutex
	period exec.Period
}

// cover extends the period, and returns it.
func (m *mergedPast) cover(p exec.Period) exec.Period {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.period = m.period.Cover(p)
	return m.period
}

// tableTopics returns the topics from which a stage's join with a table gets that table. sources is as in Spec.
func tableTopics(p *plan.Plan, sources []record.TopicID, join int) (topics []record.TopicID) {
	read := p.SourcesOf(p.Stages[join].Inputs[1])
	for i, stage := range p.Stages {
		if slices.Contains(read, stage.Source) {
			topics = append(topics, sources[i])
		}
	}
	return topics
}

// mergedPast implements exec.Config.Merged. The join's barrier has read the marks of its table's writers, and of
// those above them, at this node.
func (e *environment) mergedPast() (all exec.Period) {
	topics := tableTopics(e.spec.Plan, e.spec.Sources, e.id.Stage)
	for x, i := e.kind.writers(), 0; i < len(topics); i++ {
		for _, w := range x.bySink[topics[i]] {
			if w.spec.Plan.Sink.Table && !slices.Contains(topics[:i], topics[i]) {
				all, topics = all.Cover(w.merged.cover(exec.Period{})), append(topics, w.spec.Sources...)
			}
		}
	}
	return all
}

// MergedOf returns the period in which a query has merged changes of its table, as far as its shards have answered.
func MergedOf(s *job.Status) (all exec.Period) {
	for i := range s.Tasks {
		if t := &s.Tasks[i]; t.Err == nil {
			mark := exec.ReadWriterMark(t.Position)
			all = all.Cover(mark.Merged())
		}
	}
	return all
}
