package task

import (
	"slices"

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
