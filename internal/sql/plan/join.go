package plan

import (
	"math"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// defaultGrace is how long windows and joins stay open by default, their own length included.
const defaultGrace = int64(24 * time.Hour / time.Millisecond)

// unbounded is the WITHIN of a join over history that has none. Sums of a few do not overflow.
const unbounded = math.MaxInt64 / 8

// joinOp joins two operators. Columns with ids from rightFirst up to rightEnd are the right one's.
type joinOp struct {
	Join
	left, right          *computeOp
	leftKeys, rightKeys  []int
	keys                 []int // of the result
	rightFirst, rightEnd int
	// own is the left table's key and then its row's version, in a foreign-key join.
	own []int
	// leftOrder and order are the columns of the left and the right side that Join.Superseded or
	// Join.Corrections describes.
	leftOrder, order []int
	// leftCompared and rightCompared are the columns that Join.Compared describes.
	leftCompared, rightCompared []int
	// earlier is the join of the same query that gives the left side, or nil.
	earlier *joinOp
	// leftWhere and rightWhere are the conditions that have been pushed down to the sides.
	leftWhere, rightWhere []*expr.Node
	// filters are the conditions of an inner join's ON that are no equalities.
	filters []*expr.Node
}

func (j *joinOp) isRight(id int) bool { return j.rightFirst <= id && id < j.rightEnd }

// pushDown applies a condition on a join's result to one of its input streams, before the
// exchange, and reports whether it did. It leaves alone outer joins of streams, where a row that is
// filtered out would no longer close windows or prevent padding.
func (j *joinOp) pushDown(condition *expr.Node) bool {
	ids := expr.Columns(condition)
	if j == nil || len(ids) == 0 || j.Kind != StreamTable && (j.Kind != StreamStream || j.LeftOuter || j.RightOuter) {
		return false
	}
	switch first, last := ids[0], ids[len(ids)-1]; {
	case last < j.rightFirst:
		if !j.earlier.pushDown(condition) {
			j.leftWhere = append(j.leftWhere, condition)
		}
	case j.Kind == StreamStream && first >= j.rightFirst && last < j.rightEnd:
		j.rightWhere = append(j.rightWhere, condition)
	default:
		return false
	}
	return true
}

// where returns a side of a join with its stream filtered, before its key is computed.
func where(side *computeOp, conditions []*expr.Node) operator {
	if conditions == nil {
		return side
	}
	return &computeOp{input: &filterOp{input: side.input, condition: expr.And(conditions...)}, defined: side.defined}
}

func (j *joinOp) lower(p *planner, need []int, previous bool) *pipe {
	left, right := slices.Concat(j.own, j.leftOrder), slices.Clone(j.order)
	for _, id := range without(need, slices.Concat(j.keys, j.leftOrder, j.order)) {
		if j.isRight(id) {
			right = append(right, id)
		} else if !slices.Contains(j.own, id) {
			left = append(left, id)
		}
	}
	left, right = append(left, j.leftCompared...), append(right, j.rightCompared...)
	join, foreign := j.Join, j.Kind == ForeignKey
	join.Keys, join.Compared, join.Previous = len(j.keys), len(j.leftCompared), previous && j.Kind == TableTable
	stage := &Stage{Join: &join, Inputs: []int{
		where(j.left, j.leftWhere).lower(p, union(j.leftKeys, left), foreign).send(slices.Concat(j.leftKeys, left), Exchange{Keys: join.Keys, Regroup: foreign}),
		where(j.right, j.rightWhere).lower(p, union(j.rightKeys, right), false).send(slices.Concat(j.rightKeys, right), Exchange{Keys: join.Keys}),
	}}
	l := p.newPipe(stage, slices.Concat(j.keys, left, right))
	if !foreign {
		return l
	}
	ids := slices.Concat(j.own, j.leftOrder, without(need, slices.Concat(j.own, j.leftOrder)))
	l = p.newPipe(&Stage{Inputs: []int{l.send(ids, Exchange{Keys: j.LeftKeys})}}, ids)
	return l.add(&Step{Resolve: &Resolve{Keys: j.LeftKeys, Previous: previous, Corrections: j.Corrections}}, ids)
}

// join joins what the query has read so far with one more input.
func (b *builder) join(j *syntax.Join) error {
	p := b.p
	op := &joinOp{rightFirst: len(p.columns), earlier: b.lastJoin}
	b.lastJoin, p.joins = op, true
	op.Current = !b.table && p.mode != History && readsOnly(&syntax.Query{From: j.Source}, p.capturedTables())
	if op.Current {
		if err := p.useLatest(j, "a join of a stream with a captured table"); err != nil {
			return err
		}
	}
	past, current := p.needsPast, p.needsCurrent
	p.needsPast, p.needsCurrent = past || !b.table && !p.tableFirst() && !op.Current, current || op.Current
	right, err := p.from(j.Source)
	p.needsPast, p.needsCurrent = past, current
	if err != nil {
		return err
	}
	op.rightEnd = len(p.columns)
	if err := b.addInput(j, right); err != nil {
		return err
	}
	if j, err = b.onEqualities(j, op, right); err != nil {
		return err
	}
	on, err := b.joinCondition(j, op)
	if err != nil {
		return err
	}
	op.LeftOuter = j.Kind == syntax.LeftJoin || j.Kind == syntax.FullJoin
	op.RightOuter = j.Kind == syntax.RightJoin || j.Kind == syntax.FullJoin
	var compared equalities
	if found := findKeys(right.keys, on.right, b.isKey); !b.table && right.table && len(found) > 0 && len(found) == len(right.keys) {
		on, compared = on.split(found)
	}
	on, onKey := b.alignWithKey(on)
	_, onRightKey := b.areKeys(right.keys, on.right)
	if err := b.chooseJoin(j, op, right, on, onKey, onRightKey); err != nil {
		return err
	}
	if err := b.checkJoinWindows(j, right, onKey && onRightKey); err != nil {
		return err
	}
	if b.keyFormat.Name == format.None {
		b.keyFormat = right.keyFormat
	}
	op.left, op.right, b.final = newCompute(b.op), newCompute(right.op), false
	if op.Kind == Symmetric {
		return b.joinSymmetric(j, op, right, on)
	}
	b.joinKeys(op, right, on, onKey)
	op.leftCompared, _ = b.joinColumns(op.left, nil, compared.left)
	op.rightCompared, _ = b.joinColumns(op.right, nil, compared.right)
	b.op = op
	if op.Kind == ForeignKey {
		return nil
	}
	before := b.keys
	b.keyAfterJoin(op, on, onKey)
	if onKey && !b.strictKeys {
		b.matchPaddedWithNothing(op, before[0], on.left[0])
	}
	return nil
}

// alignWithKey reports whether the left side is joined on its key, and then puts the equalities in that key's order.
func (b *builder) alignWithKey(on equalities) (_ equalities, onKey bool) {
	if positions, ok := b.areKeys(b.keys, on.left); ok && !b.paddedKey {
		on, _ = on.split(positions)
		return on, true
	}
	// A full join has no selectable form of its key, but the tables' own keys still are it.
	return on, b.table && !b.strictKeys && len(b.keys) == 1 && slices.ContainsFunc(b.fullJoinKeys, on.left[0].node.Equal)
}

func (b *builder) addInput(j *syntax.Join, right *input) error {
	for _, in := range b.scope.inputs {
		switch {
		case in.alias == "" || right.alias == "":
			return syntax.Errorf(j.Source, "a subquery in a join needs a name: write AS and a name after it")
		case in.name != "" && in.name == right.name:
			return syntax.Errorf(j.Source, "%s cannot be joined with itself: read it in a subquery, or declare its topic a second time", syntax.FormatName(in.name))
		case in.alias == right.alias:
			return syntax.Errorf(j.Source, "two sources are named %s: give one of them another alias", syntax.FormatName(in.alias))
		}
	}
	b.scope.inputs = append(b.scope.inputs, right)
	return nil
}

// chooseJoin sets the kind of a join and its bounds. onKey and onRightKey say whether each side is joined on its key.
func (b *builder) chooseJoin(j *syntax.Join, op *joinOp, right *input, on equalities, onKey, onRightKey bool) error {
	// Keys that have a NULL in one part do not match even if they are equal, so the two rows could not share a key.
	keepsEqualKeys := op.LeftOuter && op.RightOuter && (len(on.left) > 1 || b.p.pg.On()) && len(b.bounds) == 0
	switch {
	case !b.table && !right.table:
		op.Kind = StreamStream
		return b.within(j, op)
	case !right.table:
		return syntax.Errorf(j, "a table cannot be joined with a stream that follows it: name the stream first")
	case j.Within != nil:
		return syntax.Errorf(j.Within, "WITHIN is for joins of two streams, but %s is a table: remove it", syntax.FormatName(right.alias))
	case !b.table && len(right.keys) == 0:
		return syntax.Errorf(j.On, "a stream is joined with a table on its primary key, but %s has none: add GROUP BY to it", syntax.FormatName(right.alias))
	case !b.table && !onRightKey:
		missing := right.keys[len(findKeys(right.keys, on.right, b.isKey))]
		return syntax.Errorf(j.On, "a stream is joined with a table on its primary key: compare %s in ON", b.p.keyText(missing))
	case !b.table && op.RightOuter:
		return syntax.Errorf(j, "only the stream triggers a join with a table, so it cannot be RIGHT or FULL: write JOIN or LEFT JOIN")
	case !b.table:
		op.Kind = StreamTable
		if !b.p.tableFirst() && !op.Current {
			op.order = b.p.passSuperseded(right.op)
			op.Superseded = op.order != nil
			if !op.Superseded && correctable(right.op) {
				op.Corrections, op.order = true, b.p.passCorrections(right.op)
			}
		}
	case onKey && onRightKey && !keepsEqualKeys:
		op.Kind = TableTable
	case !onRightKey || op.RightOuter || len(b.scope.inputs) > 2 || b.scope.inputs[0].source == nil:
		op.Kind = Symmetric
	default:
		source := b.scope.inputs[0].source
		op.Kind, op.LeftKeys = ForeignKey, len(b.keys)
		op.own = append(b.keyIDs(), source.id(PartRecordTime), source.id(PartPartition), source.id(PartOffset))
	}
	return nil
}

// tableFirst returns Settings.TableFirst for the query.
func (p *planner) tableFirst() bool {
	return p.props.Settings.TableFirst || p.mode == History && !p.props.tableFirstSet
}

// passSuperseded makes a table pass on its superseded rows, and returns the columns that
// Join.Superseded describes. It returns nil if the table is more than a filtered and projected source.
func (p *planner) passSuperseded(table operator) (order []int) {
	switch op := table.(type) {
	case *computeOp:
		return p.passSuperseded(op.input)
	case *filterOp:
		order = p.passSuperseded(op.input)
		op.everyChange = order != nil
	case *sourceOp:
		op.superseded = []int{p.newColumn("superseded", types.BooleanType, true)}
		order = []int{op.id(PartRecordTime), op.id(PartPartition), op.superseded[0]}
	}
	return order
}

// correctable reports whether all of a table's steps can emit corrections. A window, a rank and a symmetric join cannot.
func correctable(table operator) bool {
	switch op := table.(type) {
	case *computeOp:
		return correctable(op.input)
	case *filterOp:
		return correctable(op.input)
	case *aggregateOp:
		return op.Window == nil && (!op.Retract || correctable(op.input))
	case *joinOp:
		return (op.Kind == TableTable || op.Kind == ForeignKey) && correctable(op.left) && correctable(op.right)
	case *sourceOp:
		return op.relation.Table
	}
	return false
}

// passCorrections makes a correctable table emit corrections, and returns the column with their end.
func (p *planner) passCorrections(table operator) (until []int) {
	switch op := table.(type) {
	case *computeOp:
		until = p.passCorrections(op.input)
	case *filterOp:
		until = p.passCorrections(op.input)
	case *aggregateOp:
		op.Corrections = true
		if op.Retract {
			op.until = p.passCorrections(op.input)
		} else { // a stream's rows are all ordinary changes
			op.until = []int{op.input.define(p, "corrected until", expr.Constant(types.Value{}, types.BigIntType), true)}
		}
		until = op.until
	case *joinOp:
		op.Corrections, op.leftOrder, op.order = true, p.passCorrections(op.left), p.passCorrections(op.right)
		until = op.leftOrder
	case *sourceOp:
		op.until = []int{p.newColumn("corrected until", types.BigIntType, true)}
		until = op.until
	}
	return until
}

// within sets the bounds of a join of two streams.
func (b *builder) within(j *syntax.Join, op *joinOp) error {
	history := b.p.mode == History
	switch w := j.Within; {
	case w != nil:
		op.Before, op.After = w.Before.Milliseconds(), w.After.Milliseconds()
		op.Grace = max(0, defaultGrace-op.Before-op.After)
		if w.Grace != nil {
			op.Grace = w.Grace.Milliseconds()
		}
		b.p.warnOfGrace(w.Grace != nil)
		op.Deferred = w.Grace != nil || history
	case history:
		op.Before, op.After, op.Deferred = unbounded, unbounded, true
	default:
		return syntax.Errorf(j, "a join of two streams needs a bound on the time between their rows: write WITHIN 1 HOUR or the like before ON")
	}
	return nil
}

func (b *builder) checkJoinWindows(j *syntax.Join, right *input, onKeys bool) error {
	switch l, r := b.keyFormat.Window, right.keyFormat.Window; {
	case l == "" && r == "":
		return nil
	case l == "" || r == "":
		return syntax.Errorf(j, "only one side of the join has a window in its key, so no keys would match: join two windowed sources, or none")
	case (l == format.Session) != (r == format.Session):
		return syntax.Errorf(j, "the keys have %s and %s windows, which never match: a session joins only a session", l, r)
	case !onKeys:
		return syntax.Errorf(j.On, "windowed sources are joined on their keys: write the key columns in ON")
	case b.keyFormat.WindowSize != right.keyFormat.WindowSize:
		b.p.warn("The joined sources have windows of different sizes. Rows match only where their windows start at the same time.")
	}
	return nil
}

// joinKeys sets the keys of both sides, with their window, and creates the key columns of the result.
func (b *builder) joinKeys(op *joinOp, right *input, on equalities, onKey bool) {
	var rightKeys []key
	if right.table {
		rightKeys = right.keys
	}
	op.rightKeys, _ = b.joinColumns(op.right, rightKeys, on.right)
	op.leftKeys = b.keyIDs()
	if !onKey {
		op.leftKeys, _ = b.joinColumns(op.left, nil, on.left)
	}
	// The key of a tumbling or hopping window has only its start.
	bounds := len(b.bounds)
	if bounds > 0 && b.keyFormat.Window != format.Session && !op.RightOuter && !b.table {
		bounds = 1
	}
	op.leftKeys, op.rightKeys = append(op.leftKeys, b.bounds[:bounds]...), append(op.rightKeys, right.bounds[:bounds]...)
	op.keys = slices.Clone(op.leftKeys)
	for i, id := range op.keys {
		switch c, t := b.p.columns[id], b.p.columns[op.rightKeys[i]].Type; {
		case op.RightOuter && op.LeftOuter:
			op.keys[i] = b.p.newColumn(c.Name, function.CommonType(t, c.Type), true)
		case op.RightOuter:
			op.keys[i] = b.p.newColumn(c.Name, t, true)
		}
		b.p.columns[op.keys[i]].origin = b.p.columns[id].origin
	}
	b.bounds = slices.Concat(op.keys[len(on.left):], b.bounds[bounds:])
}

// keyAfterJoin sets the key of a join's result, which has a column for each equality. Any column that ON makes equal
// to it selects it, if it has the same type. If there is none, or if either may be NULL, it is a new column named ROWKEY.
func (b *builder) keyAfterJoin(op *joinOp, on equalities, onKey bool) {
	var keys []key
	var own []named
	var taken []form
	names := b.scope.namer()
	for i, id := range op.keys[:len(on.left)] {
		k, before := key{id: id}, key{id: -1}
		b.p.columns[id].onDelete = true
		if onKey {
			before = b.keys[i]
		}
		k.padded = before.padded || op.LeftOuter || op.RightOuter
		if op.LeftOuter && op.RightOuter {
			b.fullJoinKeys = append(slices.Concat(b.fullJoinKeys, before.equal), on.left[i].node, on.right[i].node)
		} else {
			b.addForms(&k, before, on.left[i], on.right[i])
			b.dropPaddedForms(&k, op)
		}
		k.forms = slices.DeleteFunc(k.forms, func(f form) bool {
			return !f.node.Type.Equal(b.p.columns[id].Type) || slices.ContainsFunc(taken, f.matches)
		})
		taken = append(taken, k.forms...)
		if len(k.forms) == 0 {
			c := named{name: names.unused("ROWKEY", "ROWKEY"), id: id}
			own, k.forms = append(own, c), []form{b.p.columnForm("", c)}
		}
		keys = append(keys, k)
	}
	b.scope.own, b.keys = own, keys
}

// addForms gives a key column of a join's result the sides of its equality. before is the left side's key column, if the
// join is on that.
func (b *builder) addForms(k *key, before key, sides ...form) {
	isOwn := func(id int) bool { return slices.ContainsFunc(b.scope.own, func(c named) bool { return c.id == id }) }
	if len(b.scope.inputs) > 2 {
		k.equal = slices.Clone(before.equal)
		if !isOwn(before.id) {
			k.forms = slices.Clone(before.forms)
		}
	}
	for _, side := range sides {
		_, column := side.written.(*syntax.Column)
		k.equal = append(k.equal, side.node)
		if column && !isOwn(side.node.Index) && !slices.ContainsFunc(k.forms, side.matches) {
			k.forms = append(k.forms, side)
		}
	}
}
