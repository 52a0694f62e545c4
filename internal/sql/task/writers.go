package task

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// writer is a query as the readers of its sink see it. It is immutable.
type writer struct {
	*job.Job
	spec *Spec
	// merged outlasts the job's revisions, and is updated whenever the writer's marks are read.
	merged *mergedPast
	// since is the monotonic time at which this node first saw this definition.
	since time.Duration
}

// writerIndex has the writers of each topic, as of one snapshot of the jobs. It is immutable.
type writerIndex struct {
	jobs   *jobstate.Snapshot
	bySink map[record.TopicID][]writer
	// lookedUp has, for each topic whose past rows a query joins with a stream, the earliest time that matters.
	lookedUp map[record.TopicID]int64
}

// writers returns the current index.
func (k *Kind) writers() *writerIndex {
	jobs := k.opts.Broker.Metadata.Jobs().Jobs
	last := k.index.Load()
	if last.jobs == jobs {
		return last
	}
	x := &writerIndex{jobs: jobs, bySink: map[record.TopicID][]writer{}}
	for _, j := range jobs.All() {
		if j.Kind != KindName {
			continue
		}
		if q, spec, err := k.queryOf(j); err == nil { // otherwise the job fails, and its sink is unknown
			w, known := writer{j, spec, &q.merged, k.opts.Clock.Mono()}, last.bySink[spec.Sink]
			if i := slices.IndexFunc(known, func(old writer) bool { return old.ID == j.ID && old.Revision == j.Revision }); i >= 0 {
				w = known[i]
			}
			x.bySink[spec.Sink] = append(x.bySink[spec.Sink], w)
		}
	}
	x.findLookups()
	k.index.Store(x)
	return x
}

// version returns a hash of the definitions of a topic's writers.
func (x *writerIndex) version(topic record.TopicID) (hash uint64) {
	const prime = 1099511628211
	for _, w := range x.bySink[topic] {
		hash = hash*prime + w.Revision
	}
	return hash
}

// above returns the writers of some topics, the writers of their sources, and so on.
func (x *writerIndex) above(topics []record.TopicID) (all []writer) {
	visited := map[record.TopicID]bool{}
	for topics = slices.Clone(topics); len(topics) > 0; topics = topics[1:] {
		if id := topics[0]; !visited[id] {
			visited[id] = true
			for _, w := range x.bySink[id] {
				all, topics = append(all, w), append(topics, w.spec.Sources...)
			}
		}
	}
	return all
}

// isStopped reports whether a writer processes nothing until a user acts.
func (k *Kind) isStopped(w writer) bool {
	return w.State != jobstate.Running || k.opts.Broker.Metadata.Backup().Paused
}

// isDerived reports whether a source's stream or table says that a query, which may be gone, has written its topic.
// For an undeclared topic, any stream or table over it may say so.
func (k *Kind) isDerived(tenant string, source *plan.Source, topic record.TopicID) bool {
	says := func(stored *relation.Relation) bool {
		if stored == nil || stored.Kind == relation.Type {
			return false
		}
		r, err := plan.DecodeRelation(stored.Definition)
		return err == nil && r.Topic == source.Topic && (r.Derived || r.Written != 0 && r.Written == topic)
	}
	relations := k.opts.Broker.Metadata.Jobs().Relations
	if source.Undeclared != nil {
		return slices.ContainsFunc(relations.All(tenant), says)
	}
	return says(relations.Get(tenant, relation.Key{Name: source.Relation}))
}

// writerState is what a survey has learned about a writer.
type writerState struct {
	writer
	// A stopped writer cannot say that it is idle. silent means that it has been stopped for long enough.
	stopped, silent bool
	// mayIdle is false if the writer may have results to come although it has processed all its input.
	mayIdle bool
	// delayed means that a query above the writer delays its results.
	delayed bool
	// shards has the tasks of the last stage.
	shards []writerShard
	// inputs has the ends of each source stage's topic. It is nil until they are known.
	inputs [][]record.Offset
}

// writerShard is the tasks of a writer's last stage in one shard.
type writerShard struct {
	request job.TaskStatuses
	marks   []exec.WriterMark
	// undelivered has the ends that the tasks' outboxes had together with the marks, unless they were empty.
	undelivered map[record.PartitionID]record.Offset
}

func (k *Kind) newWriterState(x *writerIndex, w writer) *writerState {
	delays := func(w writer) bool { return exec.Delays(w.spec.Plan) }
	s := &writerState{writer: w, stopped: k.isStopped(w), delayed: slices.ContainsFunc(x.above(w.spec.Sources), delays)}
	s.silent = s.stopped && (k.opts.Clock.Mono()-w.since).Milliseconds() >= w.spec.Plan.Settings.Idle
	// The marks of a running writer tell of the delays above it.
	s.mayIdle = !delays(w) && (!s.stopped || !s.delayed)
	for number := range w.Tasks {
		t := &w.Tasks[number]
		if IDOf(t).Stage != len(w.spec.Sources)-1 {
			continue
		}
		i := slices.IndexFunc(s.shards, func(s writerShard) bool { return s.request.Shard == t.Home })
		if i < 0 {
			i, s.shards = len(s.shards), append(s.shards, writerShard{request: job.TaskStatuses{Shard: t.Home, Job: w.ID}})
		}
		s.shards[i].request.Tasks = append(s.shards[i].request.Tasks, int32(number))
	}
	return s
}

// note keeps the answer to a shard's request.
func (w *writerState) note(s *writerShard, a job.Answer) {
	s.marks, s.undelivered = s.marks[:0], map[record.PartitionID]record.Offset{}
	for _, t := range a.Tasks {
		m := exec.ReadWriterMark(t.Position)
		m.Idle = (m.Idle || w.silent || w.predatesMarks(&m, t.Counters)) && w.mayIdle || m.Idle && !w.stopped && w.isUnused(&m)
		s.marks = append(s.marks, m)
		w.merged.cover(m.Merged())
		for i, box := range t.Outboxes {
			if extent := t.OutboxExtents[i]; box.Target.Topic == w.spec.Sink && extent.Start < extent.End {
				s.undelivered[box.Partition] = extent.End
			}
		}
	}
}

// predatesMarks reports whether an earlier release has written all of a task's results. It kept no time in a query
// of one stage. Such a task has had no row since the upgrade, so it counts as idle at once.
func (w *writerState) predatesMarks(m *exec.WriterMark, counters []int64) bool {
	return len(w.spec.Sources) == 1 && !w.delayed && m.Blank() && len(counters) > int(exec.RecordsOut) && counters[exec.RecordsOut] > 0
}

// hasDelivered reports whether an answer shows that the rows before s.marks are in the sink.
func (s *writerShard) hasDelivered(a job.Answer) bool {
	for _, t := range a.Tasks {
		for i, box := range t.Outboxes {
			if t.OutboxExtents[i].Start < s.undelivered[box.Partition] {
				return false
			}
		}
	}
	return true
}

// hasProcessed reports whether the i-th task of a shard has processed its part of w.inputs.
func (w *writerState) hasProcessed(s *writerShard, i int) bool {
	if w.inputs == nil {
		return false
	}
	sources := w.Tasks
	if len(w.inputs) == 1 {
		sources = sources[s.request.Tasks[i]:][:1]
	}
	return !slices.ContainsFunc(sources, func(t job.TaskDefinition) bool {
		id := IDOf(&t)
		ends := w.inputs[id.Stage]
		return id.Index < len(ends) && max(s.marks[i].Processed(id), t.Sources[0].Start) < ends[id.Index]
	})
}

// lacksTasks reports whether w.inputs has records in new partitions, for which the writer has no tasks yet.
func (w *writerState) lacksTasks() bool {
	tasks := make([]int, len(w.spec.Sources))
	for i := range w.Tasks {
		tasks[IDOf(&w.Tasks[i]).Stage]++
	}
	for stage, ends := range w.inputs {
		if len(ends) > tasks[stage] && slices.Max(ends[tasks[stage]:]) > 0 {
			return true
		}
	}
	return false
}

// isBehind reports whether the writer has yet to process some of w.inputs.
func (w *writerState) isBehind() bool {
	return w.lacksTasks() || slices.ContainsFunc(w.shards, func(s writerShard) bool {
		for i := range s.marks {
			if !w.hasProcessed(&s, i) {
				return true
			}
		}
		return false
	})
}

func marksOf(writers ...*writerState) (all []exec.WriterMark) {
	for _, w := range writers {
		for _, s := range w.shards {
			all = append(all, s.marks...)
		}
	}
	return all
}
