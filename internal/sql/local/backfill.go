package local

import "github.com/polylog-mq/polylog/internal/sql/exec"

// finishedWriters is the Chain of a sandbox's persistent query. Flush runs the writers first, so every round says that
// they are done: a source's time stands still until it has read their interleaved rows to the end.
type finishedWriters struct {
	flow   *flow
	topics memoryTopics
	number uint64
	// requested means that a task needs another step, to see a round.
	requested bool
}

// Feed implements Chain.
func (w *finishedWriters) Feed(id exec.TaskID) exec.Rounds { return finishedFeed{w, id} }

// RequestEnds implements Chain.
func (*finishedWriters) RequestEnds(int) func() ([]exec.SourceOffset, bool) { return nil }

// finishedFeed implements exec.Rounds.
type finishedFeed struct {
	*finishedWriters
	id exec.TaskID
}

func (f finishedFeed) topic() *memoryTopic {
	return f.topics[f.flow.plan.Stages[f.id.Stage].Source.Topic]
}

// Chained implements exec.Rounds. Rows that arrive one at a time are in the order of their statements.
func (f finishedFeed) Chained() bool {
	t, in := f.topic(), f.flow.stages[f.id.Stage][f.id.Index].inputs[0]
	return t != nil && t.written && in.HighWatermark()-in.Next() > 1 && exec.UsesTime(f.flow.plan)
}

// Latest implements exec.Rounds.
func (f finishedFeed) Latest() *exec.Round {
	t := f.topic()
	if t == nil || f.id.Index >= len(t.partitions) {
		return nil
	}
	r := &exec.Round{Number: f.number, Untimed: true, Complete: true, Idle: true}
	for _, p := range t.partitions {
		r.Ends = append(r.Ends, p.end)
	}
	return r
}

// Request implements exec.Rounds.
func (f finishedFeed) Request() uint64 {
	f.number++
	f.requested = true
	return f.number
}
