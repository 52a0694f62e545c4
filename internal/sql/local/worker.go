package local

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// worker owns one task, and is its exec.Env.
type worker struct {
	flow   *flow
	stage  *plan.Stage
	config exec.Config
	task   *exec.Task
	// senders is the number of senders that the task was created with.
	senders int

	inputs []*reader
	// start is the offset at which a source task began.
	start record.Offset
	// scanned is the input of a running exec.Upstream.Scan, or nil.
	scanned *reader
	// barrier is the result of the last Chain.RequestEnds.
	barrier func() ([]exec.SourceOffset, bool)
	// outputs are the task's inboxes at its receivers, or the sink's partitions.
	outputs []*memoryLog
	// pending has the records for each output since the last commit, and last the dead letters.
	pending      []record.Builder
	pendingBytes int
	// largestPending is the most bytes that the builders in pending have held.
	largestPending int
	changed        bool
	// done means that the task of a query that ends has ended, and is closed.
	done bool
	// pinned is the task's memory outside its state, as last charged.
	pinned int

	// counters, position and changelog are as of the last commit. changelog is nil unless the task may crash.
	counters  exec.Counters
	position  []byte
	changelog *changelog
}

// open creates the task, or creates it again from the last commit if it has new senders.
func (w *worker) open() (err error) {
	if w.task != nil && w.senders == len(w.config.Senders) {
		return nil
	}
	if w.task != nil {
		if err := w.commit(); err != nil {
			return err
		}
		w.position = w.task.AppendPosition(nil)
	}
	if w.config.State == nil && exec.HasState(w.stage) {
		if w.config.State, err = w.openState(); err != nil {
			return err
		}
	}
	task, err := exec.New(w.config, w, w.position)
	if err != nil {
		return err
	}
	task.SetFlushing(true) // marks in memory cost too little to delay them
	w.task, w.senders, w.pending = task, len(w.config.Senders), make([]record.Builder, len(w.outputs)+1)
	return nil
}

func (w *worker) openState() (*store.State, error) {
	if w.flow.sink == nil || !w.flow.tuning.restores() {
		return store.New(w.flow.Memory), nil
	}
	if w.changelog == nil {
		w.changelog = &changelog{}
	}
	return w.changelog.open(w.flow.Memory)
}

// close discards the task and all that it has not committed.
func (w *worker) close() {
	if w.config.State != nil {
		w.config.State.Close()
	}
	if w.changelog != nil {
		w.changelog.close()
	}
	for _, in := range w.inputs {
		in.rewind()
	}
	_ = w.flow.Memory.Pin(-int64(w.pinned)) // the error says that other queries hold too much
	w.task, w.config.State, w.pinned, w.changed = nil, nil, 0, false
	w.pending, w.pendingBytes, w.largestPending = nil, 0, 0
}

// stateBytes returns what the task takes from Options.Memory.
func (w *worker) stateBytes() int {
	if w.config.State == nil {
		return w.pinned
	}
	return w.pinned + w.config.State.Bytes()
}

// reachableBytes returns the part of Query.HeldBytes that a step of this task can change. An inbox
// counts for both its sender and its receiver.
func (w *worker) reachableBytes() int {
	bytes := w.largestPending
	if w.task != nil {
		bytes += w.task.BufferBytes()
	}
	if w.scanned != nil {
		bytes += w.scanned.bufferBytes()
	}
	if w.flow.bounded() {
		bytes += w.stateBytes()
	}
	for _, in := range w.inputs {
		bytes += in.bufferBytes()
		if inbox, ok := in.partition.(*memoryLog); ok {
			bytes += inbox.bytes
		}
	}
	for _, inbox := range w.outputs {
		bytes += inbox.bytes
	}
	return bytes
}

// freeBuffers frees what the task keeps only for speed. Its output must be committed.
func (w *worker) freeBuffers() {
	if w.task == nil {
		return
	}
	w.task.FreeBuffers()
	for _, in := range w.inputs {
		in.freeBuffers()
	}
	clear(w.pending)
	w.largestPending = 0
}

func (w *worker) step(now int64) (exec.Status, error) {
	status, err := w.task.Step(now)
	if err != nil {
		return status, err
	}
	w.changed = w.changed || status.Changed
	if grown := w.task.Memory() - w.pinned; grown != 0 {
		w.pinned += grown
		if err := w.flow.Memory.Pin(int64(grown)); err != nil && grown > 0 {
			return status, err
		}
	}
	return status, nil
}

// commit makes the task's output visible.
func (w *worker) commit() error {
	if !w.changed {
		return nil
	}
	if err := w.task.Commit(); err != nil {
		return err
	}
	if w.flow.sink != nil {
		w.position = w.task.AppendPosition(w.position[:0])
	}
	if w.changelog != nil {
		if err := w.changelog.commit(w.config.State); err != nil {
			return err
		}
	}
	for i, output := range w.outputs {
		if err := output.append(&w.pending[i]); err != nil {
			return err
		}
	}
	if letters := &w.pending[len(w.outputs)]; letters.Count() > 0 {
		partitions := w.flow.sink.deadLetters.partitions
		if err := partitions[w.config.ID.Index%len(partitions)].append(letters); err != nil {
			return err
		}
	}
	for _, in := range w.inputs {
		in.committed = in.Next()
		if inbox, ok := in.partition.(*memoryLog); ok {
			inbox.trim(in.committed)
		}
	}
	if counts := w.task.TakeCounts(); !w.flow.limit.Muted {
		w.counters.Add(&counts)
	}
	w.pendingBytes, w.changed = 0, false
	return nil
}

// Input implements exec.Env.
func (w *worker) Input(number int) exec.Input { return w.inputs[number] }

// Check implements exec.Env.
func (w *worker) Check(to exec.Target, r *record.Record) error {
	topic := w.flow.sink.topic
	if to.Kind == exec.ToDeadLetters {
		topic = w.flow.sink.deadLetters
	}
	if err := topic.check(r); err != nil {
		return exec.Refusal{Err: err}
	}
	return nil
}

// Emit implements exec.Env.
func (w *worker) Emit(to exec.Target, r *record.Record) error {
	if to.Kind == exec.ToDeadLetters {
		to.Index = len(w.outputs)
	}
	w.pending[to.Index].Add(*r)
	w.pendingBytes += r.MaxSize()
	w.largestPending = max(w.largestPending, w.pendingBytes)
	return nil
}

// Full implements exec.Env.
func (w *worker) Full() bool {
	return w.pendingBytes >= min(stepOutputBytes, w.flow.inboxBytes()) || w.blocked()
}

// HasRoom implements exec.Env.
func (w *worker) HasRoom() bool { return w.blocked() }

// blocked reports whether one of the task's receivers is behind.
func (w *worker) blocked() bool {
	return w.stage.Exchange != nil && slices.ContainsFunc(w.outputs, func(l *memoryLog) bool { return l.bytes >= w.flow.inboxBytes() })
}

// RequestEnds implements exec.Env. Without writers there is nothing to do, since Ends asks the topics.
func (w *worker) RequestEnds() {
	if f := w.flow; f.Chain != nil && !f.bounded() {
		w.barrier = f.Chain.RequestEnds(w.config.ID.Stage)
	}
}

// Ends implements exec.Env.
func (w *worker) Ends() ([]exec.SourceOffset, bool) {
	if w.barrier != nil {
		return w.barrier()
	}
	return w.flow.ends()
}

// Report implements exec.Env.
func (w *worker) Report(p exec.Problem) {
	if w.flow.Report != nil && !w.flow.limit.Muted {
		w.flow.Report(p)
	}
}

// Send implements exec.Env.
func (w *worker) Send(row exec.Row) {
	w.changed = true
	for _, v := range row.Values {
		w.pendingBytes += 1 + len(v.Bytes)
	}
	w.flow.Send(row)
}
