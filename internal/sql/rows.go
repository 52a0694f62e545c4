package sql

import (
	"context"
	"fmt"
	"slices"
	"unsafe"

	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/local"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Rows is a running SELECT. It computes only during Next, so a slow client delays nothing else. It
// is not safe for concurrent use.
//
//	rows, err := session.Query(ctx, statement)
//	defer rows.Close()
//	for rows.Next() { send(rows.Batch()) }
//	rows.Err(), rows.End()
type Rows struct {
	// ID is unique in the cluster. SHOW QUERIES lists it.
	ID string
	// Mode is plan.Push, plan.Pull or plan.History.
	Mode plan.Mode
	// Client has the columns, says which are keys, and whether rows can be tombstones. It is read-only.
	*plan.Client
	Warnings []string

	running *running
	query   *local.Query
	// merger is nil unless the query merges changes.
	merger *merger
	// skipped counts the bad records that a pull query met in the table's copy, or while it brought that up to date.
	skipped exec.Counters
	// The rows of batch have their values in values, and the values have their bytes in arena.
	batch  []exec.Row
	values []types.Value
	arena  types.Arena
	// largestBatch is the most bytes that those three have held since they were last freed.
	largestBatch int
}

// Query starts a SELECT. When it returns, the offsets at which the query begins are fixed: a push
// query sees every record that is written afterwards, and any other query sees every record that
// was committed before. The query ends with the context. The caller must call Rows.Close.
//
// A query over history reads from a queue only the messages that are ready or in flight.
func (s *Session) Query(ctx context.Context, statement Statement) (*Rows, error) {
	r := &Rows{}
	if err := s.attempt(statement.Text, func() error { return r.open(ctx, s, statement) }); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

func (r *Rows) open(ctx context.Context, s *Session, statement Statement) error {
	if _, ok := statement.Tree.(*syntax.Query); !ok {
		return errorf(Invalid, statement.Tree, "only a SELECT can be sent as a query")
	}
	planned, d, err := s.planCurrent(ctx, statement)
	if err != nil {
		return err
	}
	p, info := planned.Plan, describePlan(planned.Plan)
	info.Text, r.Mode, r.Client = statement.Text, p.Mode, p.Client
	var topics, relations []string
	for _, source := range p.Sources() {
		topics = append(topics, source.Topic)
		if d.relation(source.Relation) != nil {
			relations = append(relations, source.Relation)
		}
	}
	writers := s.engine.refreshLosses(ctx, d, p)
	if r.running, err = s.start(ctx, info, planned.Parts, topics, p.Mode == plan.History); err != nil {
		return err
	}
	r.ID, r.running.relations = r.running.info.ID, relations
	if err := r.running.checkRelations(); err != nil { // a DROP may have followed the planning
		return err
	}
	l := r.running.logs
	r.Warnings = slices.Concat(planned.Warnings, s.sourceWarnings(d, p), s.pastRowWarnings(p), s.chainWarnings(ctx, d, p),
		s.nullGroupWarnings(followingCaptures(d.queriesAbove(p))))
	for _, name := range topics {
		if p.Mode == plan.Push && s.engine.forgetsSettled(l.topics[name]) {
			r.Warnings = append(r.Warnings, fmt.Sprintf(
				"The query can miss messages that consumers of the queue %s settle quickly. The policy retention-ms keeps them.", syntax.QuoteString(name)))
		}
	}
	options := local.Options{
		Topics: l, Schemas: l, Memory: s.engine.opts.Memory, Random: randomSource{},
		Send: r.add, Report: r.running.report, Yield: r.running.yield, Chain: r.running.followWriters(p),
	}
	if r.MergeBytes > 0 {
		r.merger = &merger{limit: exec.NewRowLimit(p), maxBytes: min(r.MergeBytes, maxMergeBytes), send: r.add}
		options.Send, options.Unlimited = r.merger.add, true
	}
	if p.Mode == plan.Pull {
		if options.Topics, err = r.running.currentRows(p.Sources()[0], &r.skipped); err != nil {
			return err
		}
	}
	r.Warnings = append(r.Warnings, s.lossWarnings(writers)...) // as late as possible, for a look-up by key
	return r.running.retry(func() (err error) {
		defer r.running.endTurn()
		err = r.running.beginTurn()
		if err == nil { // compiling a large plan takes time and memory
			r.query, err = local.NewQuery(p, options)
		}
		return err
	})
}

// add copies a row into the batch.
func (r *Rows) add(row exec.Row) {
	start := len(r.values)
	for _, v := range row.Values {
		if len(v.Bytes) > 0 {
			v.Bytes = r.arena.Copy(v.Bytes)
		}
		r.values = append(r.values, v)
	}
	row.Values = r.values[start:len(r.values):len(r.values)]
	r.batch = append(r.batch, row)
}

func (r *Rows) step(now int64) (local.Status, error) {
	status, err := r.query.Step(now)
	if err == nil && r.merger != nil {
		status = r.merger.afterStep(status, now)
	}
	return status, err
}

func (r *Rows) buffered() (rows, bytes int) {
	return len(r.batch), r.arena.Size() + len(r.values)*int(unsafe.Sizeof(types.Value{})) + len(r.batch)*int(unsafe.Sizeof(exec.Row{}))
}

func (r *Rows) heldBytes() int {
	_, bytes := r.buffered()
	r.largestBatch = max(r.largestBatch, bytes)
	held := r.query.HeldBytes() + r.largestBatch
	if r.merger != nil {
		held += r.merger.bytes
	}
	return held
}

func (r *Rows) freeBuffers() {
	r.freeBatch()
	r.query.FreeBuffers()
}

func (r *Rows) freeBatch() { r.batch, r.values, r.arena, r.largestBatch = nil, nil, types.Arena{}, 0 }

func (r *Rows) progress() (exec.Counters, int64) {
	counters := r.query.Counters()
	counters.Add(&r.skipped)
	if r.merger != nil {
		counters[exec.RecordsOut] = r.merger.sent
	}
	return counters, r.query.Memory()
}

// WatchProblems makes Next also return, perhaps without rows, when NewProblems is true. A push query
// has no end at which its client could learn of them.
func (r *Rows) WatchProblems() { r.running.problems.watched = true }

// NewProblems reports whether a counter that exec.Counter.Warns of has risen since it was last true.
// It needs WatchProblems, and is true at most once a second.
func (r *Rows) NewProblems() bool { return r.running.problems.due }

// Next waits for at least one row, and returns false when the query has ended.
func (r *Rows) Next() bool {
	if r.largestBatch > 2*batchBytes {
		r.freeBatch()
	}
	r.batch, r.values = r.batch[:0], r.values[:0]
	r.arena.Reset()
	if r.running.next(r) {
		return true
	}
	r.Close()
	return false
}

// Output returns the means to account for the encoded rows.
func (r *Rows) Output() Output { return Output{r.running} }

// Batch returns the rows that Next has found. They are valid until the next call of Next or Close.
// format.AppendJSON writes a value as JSON.
func (r *Rows) Batch() []exec.Row { return r.batch }

// Err returns the error that has ended the query, or nil.
func (r *Rows) Err() error { return r.running.err }

// End says why the query has ended without an error.
func (r *Rows) End() End { return r.running.end }

// Counters returns the counts so far, such as those of the records that could not be decoded.
func (r *Rows) Counters() exec.Counters { return r.running.counters }

// LastProblem describes the latest bad record or failed expression, or is "". It contains no value of a record.
func (r *Rows) LastProblem() string {
	r.running.mu.Lock()
	defer r.running.mu.Unlock()
	return r.running.problem
}

// Close ends the query and releases its memory. It may be called more than once.
func (r *Rows) Close() {
	if r.running != nil && r.running.close() && r.query != nil {
		r.freeBatch()
		r.query.Close()
	}
}
