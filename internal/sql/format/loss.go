package format

import (
	"bytes"
	"errors"
	"strconv"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// The ways in which a column's value can differ from the record's. Stored queries depend on these values, so
// the record is not bad. Rounding to the precision of a DECIMAL, a DOUBLE or a time is not a loss.
var (
	errTruncated = errors.New("a number lost digits when it was read as an integer: declare the column as DOUBLE or DECIMAL")
	errInfinite  = errors.New("a number is too large for a DOUBLE, and was read as infinity: declare the column as STRING")
	errUnsigned  = errors.New("an unsigned number of 2^63 or more was read as negative: CAST it to DECIMAL(20, 0), and add 2^64")
	errNarrowed  = errors.New("a number has more than 32 bits, and has wrapped around: declare the column as BIGINT")
	errTimeUnit  = errors.New("days were read as milliseconds, or the reverse: declare the column with the type of its field")
	errCalendar  = errors.New("a date or a timestamp is incomplete or out of range, and was read as another: declare the column as a STRUCT")
	errNotText   = errors.New("bytes that are not UTF-8 were replaced: PRINT shows them")
)

// reading is what the readers of one key or value share: the memory of their results, and the first loss.
type reading struct {
	*types.Arena
	loss error
	// unnamed is set until loss names its column or field.
	unnamed bool
}

// lose records that a value was changed to fit its column.
func (r *reading) lose(err error) {
	if r.loss == nil {
		r.loss, r.unnamed = err, true
	}
}

// nameLoss attributes the unnamed loss to the column or field that was just read.
func (r *reading) nameLoss(column string) { r.loss, r.unnamed = inColumn(column, r.loss), false }

// Loss says how the last key or value that was decoded without an error was changed to fit its columns, or is
// nil. It contains no value of the record. d may be nil.
func (d *Decoder) Loss() error {
	if d == nil {
		return nil
	}
	return d.reading.loss
}

// anyInteger holds every BIGINT.
var anyInteger = types.DecimalOf(19, 0)

// equalsInteger reports whether a number of JSON is exactly n. A float64 has too few digits to decide that.
func equalsInteger(text []byte, n int64, a *types.Arena) bool {
	if bytes.ContainsAny(text, "eE") {
		v, err := types.ParseDecimal(a, anyInteger, text, types.Exact)
		return err == nil && string(types.AppendDecimal(nil, anyInteger, v)) == strconv.FormatInt(n, 10)
	}
	digits, fraction, _ := bytes.Cut(text, []byte("."))
	whole, ok := parseInteger(digits)
	return ok && whole == n && len(bytes.TrimRight(fraction, "0")) == 0
}
