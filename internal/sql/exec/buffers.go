package exec

import (
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Between steps, a task keeps its decoder, compiled expressions, vectors and arenas only for speed.
// This file estimates the size of those buffers, and frees them.

// The memory of a compiled node, of a row in one vector, and of a row in a batch besides its vectors, roughly.
const (
	nodeBytes      = 256
	vectorRowBytes = 25
	batchRowBytes  = 64
)

// BufferBytes estimates the memory that FreeBuffers would free. It may be called during Config.Yield.
func (t *Task) BufferBytes() int {
	if w := t.exchange; w != nil {
		return t.c.bufferBytes + cap(w.key) + cap(w.previousKey) + cap(w.value)
	}
	return t.c.bufferBytes
}

// FreeBuffers frees what the task keeps only for speed, including its references to records that it
// has consumed. The next batch allocates the buffers again. A task that sorts frees nothing.
func (t *Task) FreeBuffers() {
	c := &t.c
	if c.sorter != nil || t.BufferBytes() == 0 {
		return
	}
	c.bufferBytes, c.largestBatch, c.next.first, c.records, c.problems = 0, 0, nil, nil, nil
	c.arena, *c.functions.Arena = types.Arena{}, types.Arena{}
	if c.out != nil {
		c.out.free()
	}
	if t.source != nil {
		t.source.decoder, t.source.largestArena = nil, 0
	} else {
		t.inboxes.taken = nil
		for _, b := range t.inboxes.batches {
			b.free()
		}
	}
	switch w := c.next.last.(type) {
	case *exchangeWriter:
		w.key, w.previousKey, w.value, w.record = []byte{}, nil, nil, record.Record{}
	case *clientWriter:
		clear(w.values)
	}
}

// noteBuffer counts the current size of a buffer that never shrinks. largest is its size so far.
func (c *taskContext) noteBuffer(largest *int, size int) {
	if size > *largest {
		c.bufferBytes += size - *largest
		*largest = size
	}
}

// size estimates the memory of a batch, without the bytes of its values.
func (b *batch) size() int { return len(b.kind) * (batchRowBytes + len(b.columns)*vectorRowBytes) }

// free removes all rows and frees their memory.
func (b *batch) free() {
	for _, v := range b.columns {
		t := v.Type
		*v = types.Vector{}
		v.Reset(t, 0)
	}
	*b = batch{columns: b.columns}
}

// stepChain is a stage's steps without state, followed by the stage's output.
type stepChain struct {
	c     *taskContext
	steps []*plan.Step
	last  consumer
	// first is nil while the steps are not compiled.
	first consumer
}

func (s *stepChain) compile() (err error) {
	s.first, err = newSteps(s.c, s.steps, s.last)
	return err
}

func (s *stepChain) consume(b *batch) error {
	if s.first == nil {
		if err := s.compile(); err != nil {
			return err
		}
	}
	return s.first.consume(b)
}

// countVectors returns the number of vectors that a step's expressions fill.
func countVectors(step *plan.Step) (count int) {
	step.WalkExpressions(func(n *expr.Node) bool {
		if count++; n.Op == expr.OpIn { // the list's constants take no vector
			for _, entry := range n.Args[1:] {
				if entry.Op == expr.OpConstant {
					count--
				}
			}
		}
		return true
	})
	return count
}

// fittingRows returns the most rows of a batch with which the vectors of a stage fit stageVectorBytes.
func fittingRows(stage *plan.Stage) int {
	vectors := 1 + len(stage.Columns)
	for _, step := range stage.Steps {
		vectors += countVectors(step)
	}
	return max(1, stageVectorBytes/(vectors*vectorRowBytes))
}
