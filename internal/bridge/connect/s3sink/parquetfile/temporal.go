package parquetfile

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
)

var timeUnits = map[time.Duration]parquet.TimeUnit{
	time.Millisecond: parquet.Millisecond,
	time.Microsecond: parquet.Microsecond,
	time.Nanosecond:  parquet.Nanosecond,
}

// temporalLeaf returns the column for a date or time whose type Connect lacks, and otherwise nil.
func (f *field) temporalLeaf() parquet.Node {
	s, t := f.schema, f.schema.Temporal()
	width := data.TypeInt64
	if t.Unit == data.Day || t.OfDay && t.Unit == time.Millisecond {
		width = data.TypeInt32
	}
	switch {
	case s != nil && s.Type == data.TypeString && s.Name == data.ZonedTimestampName:
		f.toMicros = parseZoned
		return parquet.Timestamp(parquet.Microsecond)
	case t.Unit == 0 || s.Type != width || s.Name == data.TimeName || s.Name == data.TimestampName:
		return nil
	case t.Unit == data.Day:
		return parquet.Date()
	case t.OfDay:
		return parquet.TimeAdjusted(timeUnits[t.Unit], false)
	case t.Unit == time.Nanosecond:
		return parquet.TimestampAdjusted(parquet.Nanosecond, t.Zoned)
	}
	// Readers convert milliseconds to microseconds, and would fail at Debezium's values for infinity.
	factor := int64(t.Unit / time.Microsecond)
	f.toMicros = func(v data.Value) (int64, error) { return scaled(v.Int(), factor), nil }
	return parquet.TimestampAdjusted(parquet.Microsecond, t.Zoned)
}

// scaled returns a product, or beyond the range of int64 the value that DuckDB reads as infinity.
func scaled(n, factor int64) int64 {
	switch {
	case n > math.MaxInt64/factor:
		return math.MaxInt64
	case n < -math.MaxInt64/factor:
		return -math.MaxInt64
	}
	return n * factor
}

// parseZoned reads a value of data.ZonedTimestampName, whose year may have a sign and more than four digits.
func parseZoned(v data.Value) (int64, error) {
	text := v.Text()
	switch text {
	case "infinity":
		return math.MaxInt64, nil
	case "-infinity":
		return -math.MaxInt64, nil
	}
	const leapYear, lastYear = "2000", 294246
	sign := min(1, len(text))
	digits, rest, _ := strings.Cut(text[sign:], "-")
	year, yearErr := strconv.Atoi(text[:sign+len(digits)])
	t, err := time.Parse(time.RFC3339Nano, leapYear+"-"+rest)
	if err != nil || yearErr != nil || year > lastYear || year < -lastYear/2 {
		return 0, errors.New("the text is not a timestamp that Parquet can hold")
	}
	return time.Date(year, t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), t.Location()).UnixMicro(), nil
}
