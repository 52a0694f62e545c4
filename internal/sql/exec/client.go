package exec

import (
	"math"

	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Row is a row for a client, with a value for each of plan.Client.Columns.
type Row struct {
	Values []types.Value
	// Key is the whole key of a table's row, if plan.Client.MergeBytes is set.
	Key []types.Value
	// Time is the row's timestamp in ms.
	Time int64
	// Tombstone means that a table no longer has a row with this key and window. Other columns are NULL.
	Tombstone bool
}

// RowLimit is the number of rows that a client still wants. The tasks of a query's last stage share
// it, so they must not run concurrently.
type RowLimit struct {
	left int64
	// Muted discards rows without counting them.
	Muted bool
}

// NewRowLimit returns the limit of a query that has sent no rows.
func NewRowLimit(p *plan.Plan) *RowLimit {
	for _, step := range p.Stages[len(p.Stages)-1].Steps {
		if step.Limit != nil {
			return &RowLimit{left: step.Limit.Rows}
		}
	}
	return NoRowLimit()
}

// NoRowLimit returns a limit that is never reached.
func NoRowLimit() *RowLimit { return &RowLimit{left: math.MaxInt64} }

// Count counts a row that the client receives.
func (l *RowLimit) Count() { l.left-- }

// Reached reports whether the client has received all the rows that it asked for.
func (l *RowLimit) Reached() bool { return l.left <= 0 }

// clientWriter ends the last stage of a client's query.
type clientWriter struct {
	c      *taskContext
	values []types.Value
	isKey  []bool
}

func newClientWriter(c *taskContext) *clientWriter {
	n := len(c.stage.Output())
	w := &clientWriter{c: c, values: make([]types.Value, n), isKey: make([]bool, n)}
	for i := range n {
		w.isKey[i] = i >= len(c.plan.Client.Columns) || c.plan.Client.IsKey(i)
	}
	return w
}

func (w *clientWriter) consume(b *batch) error {
	c, limit, selected := w.c, w.c.config.Limit, len(w.c.plan.Client.Columns)
	for _, row := range b.rows {
		tombstone := b.kind[row] == rowDelete
		if b.kind[row] == rowPrevious || tombstone && !c.plan.Client.Table || limit.Reached() || limit.Muted {
			continue
		}
		if err := c.begin(b, row); err != nil {
			return err
		}
		size := len(w.values)
		for i := range w.values {
			w.values[i] = b.columns[i].At(row)
			if tombstone && !w.isKey[i] {
				w.values[i] = types.NullValue
			}
			size += len(w.values[i].Bytes)
		}
		if err := c.charge(size); err != nil {
			if err := c.reject(b, row, Problem{Reason: Unwritable, Err: err}, nil); err != nil {
				return err
			}
			continue
		}
		limit.Count()
		c.counters[RecordsOut]++
		c.env.Send(Row{Values: w.values[:selected], Key: w.values[selected:], Time: b.time[row], Tombstone: tombstone})
	}
	return nil
}
