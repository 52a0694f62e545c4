package exec

import (
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// newSteps returns the first of a chain of steps without state that ends in last.
func newSteps(c *taskContext, steps []*plan.Step, last consumer) (next consumer, err error) {
	next = last
	for _, step := range slices.Backward(steps) {
		var s computation
		switch {
		case step.Filter != nil:
			s, err = newFilter(step.Filter)
		case step.Project != nil:
			s, err = newProject(step.Project)
		case step.Explode != nil:
			s, err = newExplode(c, step)
			c.outRows = 1 // an operator's batch cannot be cut, so it must see full in time
		case step.Sort != nil:
			c.sorter = newSorter(c, step, next)
			next = c.sorter
			continue
		case step.Limit != nil: // see clientWriter
			continue
		default:
			err = plan.ErrUnknownStep
		}
		if err != nil {
			return nil, err
		}
		next = newEvaluator(c, s, countVectors(step), next)
	}
	return next, nil
}

// computation is a step that evaluates expressions.
type computation interface {
	// evaluate computes the expressions for the selected rows. It has no other effect, so it can be
	// repeated with fewer rows.
	evaluate(f *function.Context, b *batch)
	// forward passes on the results of the last call of evaluate.
	forward(b *batch, next consumer) error
}

// evaluator runs a computation on slices of a batch that are small enough for their values to fit
// in memory, and for their work to fit in one step of the task.
type evaluator struct {
	c         *taskContext
	step      computation
	next      consumer
	functions function.Context
	part      batch
	// rows is the size of the next slice.
	rows int
	// steps is the work that the current slice may still do.
	steps int
	// vectors is the number of vectors that the computation fills, and largest the most bytes that it has needed.
	vectors, largest int
}

func newEvaluator(c *taskContext, step computation, vectors int, next consumer) *evaluator {
	c.bufferBytes += vectors * nodeBytes
	e := &evaluator{c: c, step: step, next: next, rows: 1, vectors: vectors}
	e.functions = function.Context{
		Arena:  &types.Arena{},
		Random: c.config.Random,
		Fail:   e.fail,
		Steps:  &e.steps,
		Legacy: c.plan.Legacy(),
		Warn:   c.failed,
	}
	return e
}

func (e *evaluator) consume(b *batch) error {
	e.functions.Now = e.c.now
	for rows := b.rows; len(rows) > 0; {
		if len(rows) < len(b.rows) && len(b.origin) == 0 && e.c.canCut && e.c.lambdas.stepIsOver() {
			return e.c.cutAt(rows[0])
		}
		if err := e.c.yield(); err != nil {
			return err
		}
		n := min(len(rows), e.rows)
		if b.kind[rows[n-1]] == rowPrevious {
			n++
		}
		e.part = *b
		e.part.rows = rows[:n:n]
		e.functions.Arena.Reset()
		problems := len(e.c.problems)
		allowed := min(e.c.lambdas.left, expr.MaxRowSteps)
		if e.rows > 1 {
			allowed = min(allowed, stepLambdaSteps)
		}
		e.steps = allowed
		e.step.evaluate(&e.functions, &e.part)
		size, work := e.functions.Arena.Size(), allowed-max(e.steps, 0)
		lambdaRows := min(work, e.vectors*types.BatchRows) // each row of a vector in a lambda costs a step
		e.c.noteBuffer(&e.largest, size+(e.vectors*len(b.kind)+lambdaRows)*vectorRowBytes)
		if (size >= retryBytes || e.steps <= 0) && e.rows > 1 { // rows may have failed for lack of room or steps
			e.c.problems, e.rows = e.c.problems[:problems], 1
			e.c.lambdas.spent += work
			continue
		}
		if len(e.c.problems) > problems && e.c.failsAtExpression() {
			return fmt.Errorf("computing a row: %w", e.c.problems[problems].Err)
		}
		e.c.lambdas.left -= work
		if size > stepOutputBytes || work > stepLambdaSteps/2 {
			e.rows = max(1, n/2)
		} else if n >= e.rows {
			e.rows = min(2*e.rows, 2*types.BatchRows)
		}
		if err := e.step.forward(&e.part, e.next); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

// fail notes that an expression has failed for a row.
func (e *evaluator) fail(row int, err error) {
	if e.part.kind[row] != rowPrevious { // a previous row was counted when it was new
		e.c.expressionFailed(e.part.originOf(row), err)
	}
}

// failsAtExpression reports whether an expression that fails ends the query, as it does in PostgreSQL. A query that
// goes on running must outlast the row.
func (c *taskContext) failsAtExpression() bool {
	return c.plan.Postgres() && (c.plan.Mode == plan.History || c.plan.Mode == plan.Pull)
}

func (c *taskContext) expressionFailed(origin int, err error) {
	if n := len(c.problems); n > 0 && c.problems[n-1].origin == origin && c.problems[n-1].Reason == ExpressionFailed {
		c.problems[n-1].count++
		return
	}
	c.problems = append(c.problems, rowProblem{Problem: Problem{Reason: ExpressionFailed, Err: err}, origin: origin, count: 1})
}

// withoutDeletes returns the selected rows that are not deletes, in buffer if there are any deletes.
func withoutDeletes(b *batch, buffer *[]int) []int {
	if !slices.Contains(b.kind[b.rows[0]:b.rows[len(b.rows)-1]+1], rowDelete) {
		return b.rows
	}
	*buffer = (*buffer)[:0]
	for _, row := range b.rows {
		if b.kind[row] != rowDelete {
			*buffer = append(*buffer, row)
		}
	}
	return *buffer
}

var errComputedBytes = fmt.Errorf("the values that are computed for one row are larger than %d MiB", maxComputedBytes>>20)

// program is one of a step's expressions, which share an arena.
type program struct {
	compiled *expr.Program
	// nulls is the result if the expression is not computed for all rows.
	nulls types.Vector
}

func compileAll(nodes []*expr.Node) (programs []program, err error) {
	programs = make([]program, len(nodes))
	for i, n := range nodes {
		if programs[i].compiled, err = expr.Compile(n); err != nil {
			return nil, fmt.Errorf("compiling an expression of the plan: %w", err)
		}
		programs[i].nulls.Type = n.Type
	}
	return programs, nil
}

// eval computes the expression for some of the selected rows, and returns NULL for the others.
func (p *program) eval(f *function.Context, b *batch, rows []int) *types.Vector {
	if f.Arena.Size() >= maxComputedBytes {
		for _, row := range rows {
			f.Fail(row, errComputedBytes)
		}
		rows = nil
	}
	if len(rows) == len(b.rows) {
		return p.compiled.Eval(f, b.columns, rows)
	}
	p.nulls.Reset(p.nulls.Type, len(b.kind))
	for _, row := range b.rows {
		p.nulls.Null[row] = true
	}
	if len(rows) > 0 {
		result := p.compiled.Eval(f, b.columns, rows) // may be a column of the input, which must not change
		for _, row := range rows {
			p.nulls.Set(row, result.At(row))
		}
	}
	return &p.nulls
}

// filter runs a plan.Filter.
type filter struct {
	condition      *expr.Program
	table          bool
	keepPrevious   bool
	everyChange    bool
	buffer, passed []int
}

func newFilter(f *plan.Filter) (*filter, error) {
	condition, err := expr.Compile(f.Condition)
	return &filter{condition: condition, table: f.Table, keepPrevious: f.KeepPrevious, everyChange: f.EveryChange}, err
}

func (s *filter) evaluate(f *function.Context, b *batch) {
	s.passed = s.passed[:0]
	if rows := withoutDeletes(b, &s.buffer); len(rows) > 0 {
		s.passed = s.condition.Filter(f, b.columns, rows, s.passed)
	}
}

func (s *filter) forward(b *batch, next consumer) error {
	if s.table {
		b.rows = s.changes(b)
	} else {
		b.rows = s.passed
	}
	if len(b.rows) == 0 {
		return nil
	}
	return next.consume(b)
}

// changes returns the rows that passed, and as a delete each row whose previous row passed.
func (s *filter) changes(b *batch) []int {
	kept, passed, previousPassed := b.rows[:0], s.passed, false
	for _, row := range b.rows {
		passes := len(passed) > 0 && passed[0] == row
		if passes {
			passed = passed[1:]
		}
		passes = passes || s.keepPrevious && b.kind[row] == rowPrevious
		if passes {
			kept = append(kept, row)
		} else if previousPassed || s.everyChange {
			kept, b.kind[row] = append(kept, row), rowDelete
		}
		previousPassed = passes && b.kind[row] == rowPrevious
	}
	return kept
}

// project runs a plan.Project.
type project struct {
	programs []program
	onDelete []bool
	results  []*types.Vector
	buffer   []int
}

func newProject(p *plan.Project) (*project, error) {
	programs, err := compileAll(p.Exprs)
	s := &project{programs: programs, onDelete: make([]bool, len(p.Exprs)), results: make([]*types.Vector, len(p.Exprs))}
	for _, i := range p.OnDelete {
		s.onDelete[i] = true
	}
	return s, err
}

func (s *project) evaluate(f *function.Context, b *batch) {
	withValues := withoutDeletes(b, &s.buffer)
	for i := range s.programs {
		rows := withValues
		if s.onDelete[i] {
			rows = b.rows
		}
		s.results[i] = s.programs[i].eval(f, b, rows)
	}
}

func (s *project) forward(b *batch, next consumer) error {
	b.columns = s.results
	return next.consume(b)
}
