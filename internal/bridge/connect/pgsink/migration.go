package pgsink

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// isCaptured reports whether a row comes from a table, as the name of its schema shows also after it has been
// unwrapped. The sink's table is then a copy, whose values must equal those of the original.
func isCaptured(row data.Datum) bool {
	return row.Schema != nil && strings.HasSuffix(row.Schema.Name, ".Value")
}

// appendText appends a value that is not null as its column reads it.
func (w *writer) appendText(dst []byte, d data.Datum, column *Column, c *change) ([]byte, error) {
	if w.zone != time.UTC {
		d = pgvalue.InZone(d, column.Type, w.zone)
	}
	rounds, exact := pgvalue.Rounds, w.task.SQLTopic(c.record.Input).Exact
	if c.action == Delete || !c.captured && !exact {
		return pgvalue.AppendText(dst, d, column.Type)
	} else if exact {
		rounds = roundsSQLValue
	}
	text, err := pgvalue.AppendText(dst, pgvalue.Widened(d, column.Type), column.Type)
	if err == nil && !w.rounds && rounds(d, text[len(dst):], column.Type) {
		err = plugin.RepairableError{Err: fmt.Errorf("the column %q of the type %s would round the value: "+
			"give it the type that it has at the source and restart the connector, or set %s=true", column.Name, column.Cast, roundingSetting)}
	}
	return text, err
}

// roundsSQLValue is pgvalue.Rounds for a value of a SQL table. SQL has no real, so a DOUBLE fits one that prints the
// same. In JSON a number has no schema, and may have an exponent.
func roundsSQLValue(d data.Datum, text []byte, column *pgvalue.Type) bool {
	switch {
	case column.Name == "float4":
		f, err := strconv.ParseFloat(string(text), 64)
		printed, _ := strconv.ParseFloat(strconv.FormatFloat(f, 'g', -1, 32), 64) // it is a number
		return err == nil && !math.IsNaN(f) && printed != f && float64(float32(f)) != f
	case strings.ContainsAny(d.Value.Digits(), "eE"):
		text = strconv.AppendFloat(nil, d.Value.Float(), 'f', -1, 64)
	}
	return pgvalue.Rounds(d, text, column)
}

// checkCurrent returns ErrAltered if a table has changed since it was described. A record must not be blamed for
// an outdated description.
func (w *writer) checkCurrent(ctx context.Context, t *Table) error {
	now, err := w.db.Describe(ctx, t.Name)
	if err == nil && now != nil && now.Version != t.Version {
		return ErrAltered
	}
	return err
}

// outdatedNotNull returns the NOT NULL column that has refused a captured row, or "". The source has dropped the column
// or its constraint.
func (w *writer) outdatedNotNull(c *change, refusal error) string {
	const notNullViolation = "23502"
	answer, ok := errors.AsType[*pgconn.PgError](refusal)
	if !ok || !c.captured || c.action == Delete || postgres.Code(refusal) != notNullViolation ||
		answer.TableName != c.layout.table.Name.Table || w.include != nil || w.exclude != nil {
		return ""
	}
	if column := w.columnOf(c.layout.table, answer.ColumnName); column < 0 || slices.Contains(c.layout.key, column) {
		return ""
	}
	return answer.ColumnName
}

// tooNarrow has the codes for a value that is too long, out of range, or not of its column's type.
var tooNarrow = []string{"22001", "22003", "22P02"}

// diagnose takes the error of a change that was written alone. It returns ErrAltered if the change should be
// translated again, tooEarly if it has to wait, and otherwise the error to report.
func (w *writer) diagnose(ctx context.Context, c *change, cause error) error {
	if c.layout == nil {
		return cause
	}
	if w.mayBeEarly(c, cause) {
		return tooEarly{c.record, cause}
	}
	if err := w.checkCurrent(ctx, c.layout.table); err != nil {
		return err
	}
	if c.captured && slices.Contains(tooNarrow, postgres.Code(cause)) {
		return plugin.RepairableError{Err: fmt.Errorf("%w; widen the column to the type that it has at the source, and restart the connector", cause)}
	}
	column := w.outdatedNotNull(c, cause)
	if column == "" {
		return cause
	} else if !w.evolves {
		return fmt.Errorf("%w; the source's row has no value for it: drop the column, let it take NULL, or set auto.evolve=true", cause)
	}
	if err := w.db.AllowNull(ctx, c.layout.table.Name, column); err != nil {
		return fmt.Errorf("let the column %q of %s, for which the source has no value, take NULL: %w", column, c.layout.table.Name.sql(), err)
	}
	return ErrAltered
}
