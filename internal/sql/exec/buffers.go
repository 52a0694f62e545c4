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

// bufferHolder is an operator or a stage's output that has buffers of its own.
type bufferHolder interface {
	// bufferBytes returns their size. With free it first drops those that hold nothing uncommitted, and all
	// references to consumed records.
	bufferBytes(free bool) int
}

// release is bufferHolder.bufferBytes for some buffers. A freed one is empty, but not nil, which means null.
func release(free bool, buffers ...*[]byte) (bytes int) {
	for _, b := range buffers {
		if free {
			*b = []byte{}
		}
		bytes += cap(*b)
	}
	return bytes
}

// BufferBytes estimates the memory of the task's buffers. It may be called during Config.Yield.
func (t *Task) BufferBytes() int { return t.c.bufferBytes + t.partsBytes(false) }

// partsBytes is bufferHolder.bufferBytes for the inboxes' batches, the operator and the output.
func (t *Task) partsBytes(free bool) (n int) {
	if s := t.inboxes; s != nil {
		for _, b := range s.batches {
			if free {
				b.free()
			}
			n += cap(b.kind) * (2*batchRowBytes + len(b.columns)*vectorRowBytes)
		}
		if o, ok := s.operator.(bufferHolder); ok {
			n += o.bufferBytes(free)
		}
	}
	if w, ok := t.c.next.last.(bufferHolder); ok {
		n += w.bufferBytes(free)
	}
	return n
}

func (w *exchangeWriter) bufferBytes(free bool) int {
	if free {
		w.record = record.Record{}
		clear(w.keyValues)
	}
	return release(free, &w.key, &w.previousKey, &w.value, &w.bytes)
}

func (w *clientWriter) bufferBytes(free bool) int {
	if free {
		clear(w.values)
	}
	return 0
}

func (j *joiner) bufferBytes(free bool) int {
	if free {
		clear(j.result)
	}
	return release(free, &j.stored)
}

func (o *latestRows) bufferBytes(free bool) int {
	if free {
		clear(o.result)
	}
	return release(free, &o.columns, &o.stored, &o.key)
}

func (o *resolver) bufferBytes(free bool) int {
	if free {
		clear(o.result)
	}
	return release(free, &o.stored)
}

func (o *streamJoin) bufferBytes(free bool) int {
	return o.joiner.bufferBytes(free) + release(free, &o.values)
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
	}
	t.partsBytes(true)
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
		count++
		if n.Op == expr.OpIn { // the list's constants take no vector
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
