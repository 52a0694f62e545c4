package expr

import "github.com/polylog-mq/polylog/internal/sql/types"

// The evaluators in this file compute each operand only for the rows that are still undecided.

// logical is AND or OR.
type logical struct {
	operands
	// decisive is the value of an operand that settles the result: 0 for AND, 1 for OR.
	decisive  int64
	undecided []int
}

func (e *logical) eval(f *frame, rows []int) *types.Vector {
	out := e.reset(f)
	for _, row := range rows {
		out.Null[row], out.Ints[row] = false, e.decisive^1
	}
	for i := 0; i < len(e.args) && len(rows) > 0; i++ {
		x, undecided := e.args[i].eval(f, rows), e.undecided[:0]
		for _, row := range rows {
			if !x.Null[row] && x.Ints[row] == e.decisive {
				out.Null[row], out.Ints[row] = false, e.decisive
			} else {
				out.Null[row] = out.Null[row] || x.Null[row]
				undecided = append(undecided, row)
			}
		}
		rows, e.undecided = undecided, undecided
	}
	return out
}

// choice is CASE.
type choice struct {
	operands
	chosen, undecided []int
}

func (e *choice) eval(f *frame, rows []int) *types.Vector {
	out, last := e.reset(f), len(e.args)-1
	for i := 0; i < last && len(rows) > 0; i += 2 {
		condition := e.args[i].eval(f, rows)
		e.chosen, e.undecided = e.chosen[:0], e.undecided[:0]
		for _, row := range rows {
			if isTrue(condition, row) {
				e.chosen = append(e.chosen, row)
			} else {
				e.undecided = append(e.undecided, row)
			}
		}
		evalInto(out, e.args[i+1], f, e.chosen)
		rows = e.undecided
	}
	evalInto(out, e.args[last], f, rows)
	return out
}

func evalInto(out *types.Vector, e evaluator, f *frame, rows []int) {
	if len(rows) == 0 {
		return
	}
	x := e.eval(f, rows)
	for _, row := range rows {
		out.Set(row, x.At(row))
	}
}

type coalesce struct {
	operands
	undecided []int
}

func (e *coalesce) eval(f *frame, rows []int) *types.Vector {
	out := e.reset(f)
	for _, arg := range e.args {
		earlier := len(f.failures)
		evalInto(out, arg, f, rows)
		for i := earlier; i < len(f.failures); i++ {
			if failed := &f.failures[i]; !failed.recovered {
				out.Null[failed.row], failed.recovered = true, true
			}
		}
		e.undecided = e.undecided[:0]
		for _, row := range rows {
			if out.Null[row] {
				e.undecided = append(e.undecided, row)
			}
		}
		rows = e.undecided
	}
	return out
}
