package pgcdc

import (
	"context"
	"fmt"
	"time"
)

// nullWarningTime is how long a value that was written as null counts as a problem.
const nullWarningTime = 5 * time.Minute

// nulls counts the values of a session that their schemas could not express, such as NaN as a decimal.
type nulls struct {
	count int64
	// The latest was in this column at the monotonic time at.
	table  Table
	column string
	at     time.Duration
}

func (n *nulls) problem() string {
	return fmt.Sprintf("a value in the column %q of %q does not fit its field, and was written as null: "+
		"set decimal.handling.mode or interval.handling.mode to string, or time.precision.mode to isostring", n.column, n.table)
}

// openTable is newTable for a table whose rows the run will parse.
func (r *run) openTable(ctx context.Context, name Table, d *Description) (*table, error) {
	t, err := r.newTable(ctx, r.db, name, d)
	if err != nil {
		return nil, err
	}
	t.nulled = func(column string) {
		last, now := r.nulls, r.task.Mono()
		if r.nulls = (nulls{last.count + 1, name, column, now}); last.count == 0 || now-last.at >= nullWarningTime {
			r.logger.Warn("a connector writes null for a value", "error", r.nulls.problem())
		}
	}
	return t, nil
}
