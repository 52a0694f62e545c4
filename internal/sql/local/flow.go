package local

import (
	"cmp"
	"errors"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// Topics reads the topics of one tenant. No method blocks: each may answer exec.ErrNotYet, and is
// then asked again. Any other error ends the query.
type Topics interface {
	// Partitions returns the number of a topic's partitions.
	Partitions(topic string) (int, error)
	// Bounds returns a partition's log start offset, and the offset up to which it can be read.
	Bounds(topic string, partition int) (start, end record.Offset, err error)
	// OffsetAt returns the offset of the first record whose timestamp is at least time, or else the
	// end. An earlier offset is correct too, only slower.
	OffsetAt(topic string, partition int, time int64) (record.Offset, error)
	// Read passes a partition's record batches to visit in order, beginning with the batch that holds
	// the offset from, which is within Bounds. It leaves out control batches and aborted batches. It
	// stops after about maxBytes, but not before the first batch, or when visit returns false. The
	// bytes need to be valid only during visit. next is the offset after the last batch that was
	// passed or left out.
	Read(topic string, partition int, from record.Offset, maxBytes int, visit func(batch []byte) bool) (next record.Offset, err error)
}

// Options are the surroundings of a query.
type Options struct {
	Topics  Topics
	Schemas format.Schemas
	// Chain, if set, makes the query follow the writers of its sources.
	Chain Chain
	// Memory is the setting sql.memory.
	Memory *store.Memory
	// Random feeds RANDOM and UUID.
	Random rand.Source
	// Send receives each row during Query.Step. The values are valid only during the call.
	Send func(row exec.Row)
	// Unlimited leaves the query's LIMIT to the caller.
	Unlimited bool
	// Report, if set, receives each entry for the processing log.
	Report func(p exec.Problem)
	// Yield is exec.Config.Yield. It may call Query.HeldBytes.
	Yield func() error
}

// flow is all tasks of one plan.
type flow struct {
	plan *plan.Plan
	Options
	tuning Tuning
	limit  *exec.RowLimit
	// sink is nil in a client's query.
	sink *sink
	// stages holds the tasks of each stage.
	stages [][]*worker
}

// open creates the tasks.
func (f *flow) open() error {
	f.limit, f.stages = exec.NewRowLimit(f.plan), make([][]*worker, len(f.plan.Stages))
	if f.Unlimited {
		f.limit = exec.NoRowLimit()
	}
	f.limit.Muted = f.plan.Client != nil && f.plan.Client.OnlyNew
	for i, stage := range f.plan.Stages {
		if stage.Source != nil {
			continue
		}
		tasks := max(1, f.tuning.Tasks)
		if slices.ContainsFunc(stage.Steps, func(s *plan.Step) bool { return s.Sort != nil }) {
			tasks = 1
		}
		for range tasks {
			f.addWorker(i)
		}
	}
	for i, stage := range f.plan.Stages {
		if stage.Source == nil {
			for _, w := range f.stages[i] {
				f.connect(w)
			}
		}
	}
	if err := f.addPartitions(true); err != nil {
		return err
	}
	for w := range f.workers {
		if f.sink == nil && w.config.ID.Index > 0 {
			continue // a stage's first task finds all errors, and Query.Step opens the others
		}
		if err := w.open(); err != nil {
			return err
		}
	}
	return nil
}

// workers yields all tasks, senders before their receivers.
func (f *flow) workers(yield func(*worker) bool) {
	for _, stage := range f.stages {
		for _, w := range stage {
			if !yield(w) {
				return
			}
		}
	}
}

func (f *flow) addWorker(stage int) *worker {
	w := &worker{flow: f, stage: f.plan.Stages[stage], config: exec.Config{
		Plan: f.plan, ID: exec.TaskID{Stage: stage, Index: len(f.stages[stage])},
		Limit: f.limit, Schemas: f.Schemas, Random: f.Random, BatchRows: f.tuning.BatchRows, Yield: f.Yield,
		Memory: int(f.Memory.Limit() / 2), ClockStands: f.sink != nil,
	}}
	f.stages[stage] = append(f.stages[stage], w)
	if s := f.sink; s != nil {
		partitions := len(s.topic.partitions)
		w.config.SinkPartitions, w.config.HomePartition = partitions, w.config.ID.Index%partitions
		w.config.KeySchemaID, w.config.ValueSchemaID, w.config.OldRows = s.keySchemaID, s.valueSchemaID, oldRows{f}
		for p := range partitions {
			w.config.SinkOwners = append(w.config.SinkOwners, p%max(1, f.tuning.Tasks))
		}
		if w.stage.Exchange == nil {
			w.outputs = s.topic.partitions
		}
	}
	return w
}

// connect gives a task an inbox at each task of the next stage.
func (f *flow) connect(w *worker) {
	next := slices.IndexFunc(f.plan.Stages, func(s *plan.Stage) bool { return slices.Contains(s.Inputs, w.config.ID.Stage) })
	if next < 0 {
		return
	}
	for _, receiver := range f.stages[next] {
		inbox := &memoryLog{}
		w.outputs = append(w.outputs, inbox)
		receiver.inputs = append(receiver.inputs, &reader{partition: inbox, until: math.MaxInt64})
		receiver.config.Senders = append(receiver.config.Senders, w.config.ID)
	}
	w.config.Receivers = len(w.outputs)
}

// addPartitions adds a task for each source partition that has none. Those that are added after the
// start of the query are read from their start.
func (f *flow) addPartitions(atStart bool) error {
	for i, stage := range f.plan.Stages {
		if stage.Source == nil {
			continue
		}
		partitions, err := f.Topics.Partitions(stage.Source.Topic)
		if err != nil {
			return err
		}
		for p := len(f.stages[i]); p < partitions; p++ {
			start, end, err := f.extent(stage.Source, p, atStart)
			if err != nil {
				return err
			}
			w := f.addWorker(i)
			w.start, w.config.End = start, end
			if f.limit.Muted && !atStart {
				end = start
			} else if !f.limit.Muted && !f.bounded() {
				end = math.MaxInt64
			}
			w.inputs = []*reader{{partition: topicPartition{f.Topics, stage.Source.Topic, p}, next: start, committed: start, until: end}}
			if f.Chain != nil {
				w.config.Upstream = upstream{f.Chain.Feed(w.config.ID), w}
			}
			f.connect(w)
		}
	}
	return nil
}

// unmute lets a query with plan.Client.OnlyNew read on and send rows, once all older records have had
// their effects. Until then its sources end at the offsets of its start.
func (f *flow) unmute() {
	for w := range f.workers {
		if slices.ContainsFunc(w.inputs, func(in *reader) bool { return in.Next() < min(in.until, in.HighWatermark()) }) {
			return
		}
	}
	f.limit.Muted = false
	for w := range f.workers {
		for _, in := range w.inputs {
			in.until = math.MaxInt64
		}
	}
}

func (f *flow) bounded() bool { return f.plan.Mode == plan.History || f.plan.Mode == plan.Pull }

// extent returns where a source task begins, and where it ends if the query does.
func (f *flow) extent(s *plan.Source, partition int, atStart bool) (start, end record.Offset, err error) {
	if start, end, err = f.Topics.Bounds(s.Topic, partition); err != nil {
		return 0, 0, err
	}
	if atStart && !s.Earliest && !f.bounded() {
		return end, end, nil
	}
	if r := s.Range; r != nil && f.bounded() {
		if int64(partition) < r.Partition.Min || int64(partition) > r.Partition.Max {
			return end, end, nil
		}
		if r.Offset.Max < int64(end) {
			end = max(start, record.Offset(r.Offset.Max+1))
		}
		start = max(start, record.Offset(r.Offset.Min))
		if r.MinTime > 0 {
			first, err := f.Topics.OffsetAt(s.Topic, partition, r.MinTime)
			if err != nil {
				return 0, 0, err
			}
			start = max(start, first)
		}
	}
	return min(start, end), end, nil
}

// ends returns the end offsets of all source partitions.
func (f *flow) ends() (ends []exec.SourceOffset, ok bool) {
	for w := range f.workers {
		if w.stage.Source == nil {
			continue
		}
		_, end, err := w.inputs[0].partition.bounds()
		if err != nil { // the source's own task meets the error too
			return nil, false
		}
		if f.bounded() {
			end = w.config.End
		}
		ends = append(ends, exec.SourceOffset{Task: w.config.ID, Offset: end})
	}
	return ends, true
}

func (f *flow) inboxBytes() int { return cmp.Or(f.tuning.InboxBytes, defaultInboxBytes) }

func (f *flow) counters() (all exec.Counters) {
	for w := range f.workers {
		all.Add(&w.counters)
	}
	return all
}

func (f *flow) close() {
	for w := range f.workers {
		w.close()
	}
}

func notYet(err error) bool {
	return errors.Is(err, exec.ErrNotYet) || errors.Is(err, format.ErrNotYet)
}
