package plan

import (
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// retractingName returns the stored name of an aggregate that cannot take back a row under its own name, or
// refuses the call.
func (p *planner) retractingName(call *syntax.Call) (string, error) {
	name, exists := function.RetractingName(call.Name)
	// After this error, a query over history groups the current rows, which needs far less memory.
	if !exists || p.retracts && !p.currentRowsOnly {
		return "", syntax.Errorf(call, "%s cannot take back a row that has changed, so it needs a stream, but the query reads a table", call.Name)
	}
	return name, p.useLatest(call, call.Name+" over a table")
}
