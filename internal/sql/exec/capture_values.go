package exec

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/feed"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// This file turns PostgreSQL's text into the values of a captured table. Nothing is rounded, except that times outside the
// key lose their digits below a millisecond.

const (
	microsPerMilli = int64(time.Millisecond / time.Microsecond)
	microsPerDay   = int64(24 * time.Hour / time.Microsecond)
	// exactDigits is the length up to which a DOUBLE gives every number's digits back.
	exactDigits = 15
)

// capturedColumn reads one column of a captured table. plan.BindColumns has accepted its type.
type capturedColumn struct {
	position int
	source   *feed.Column
	to       *types.Type
	inKey    bool
	// parse reads bytes, and times as microseconds. split reads the items of an array as text.
	parse, split pgvalue.Parser
	scratch      data.Arena
}

func newCapturedColumn(position int, source *feed.Column, to *types.Type, inKey bool) capturedColumn {
	modes := pgvalue.Modes{Time: "microseconds"}
	c := capturedColumn{position: position, source: source, to: to, inKey: inKey}
	name := map[feed.Class]string{feed.Bytes: "bytea", feed.Time: "time", feed.Date: "timestamp", feed.Timestamp: "timestamp"}[source.Class]
	if name != "" {
		c.parse = modes.Mapping(&pgvalue.Type{Name: name}).Parse
	}
	if to.Kind == types.Array {
		c.split = modes.Mapping(&pgvalue.Type{Element: &pgvalue.Type{Name: "text"}}).Parse
	}
	return c
}

// read returns the column's value in a row. It is valid until the next call, and as long as the row and the arena are. The
// error does not quote it.
func (c *capturedColumn) read(row []feed.Cell, arena *types.Arena) (types.Value, error) {
	text := row[c.position].Text
	if text == nil {
		return types.NullValue, nil
	}
	c.scratch.Reset()
	v, fits := c.convert(c.to, text, arena)
	if !fits {
		return v, fmt.Errorf("its column %q, of the type %s, has a value that %s cannot hold exactly", c.source.Name, c.source.Type, c.to)
	}
	return v, nil
}

func (c *capturedColumn) convert(to *types.Type, text []byte, arena *types.Arena) (_ types.Value, fits bool) {
	switch to.Kind {
	case types.String:
		return types.Value{Bytes: text}, true
	case types.Boolean:
		return types.BoolValue(string(text) == "t"), true
	case types.Int, types.BigInt:
		n, fits := parseInteger(text)
		return types.Value{Int: n}, fits && (to.Kind == types.BigInt || n >= math.MinInt32 && n <= math.MaxInt32)
	case types.Decimal:
		v, err := types.ParseDecimal(arena, to, text, types.Exact)
		return v, err == nil
	case types.Double:
		f, err := strconv.ParseFloat(string(text), 64)
		return types.DoubleValue(f), err == nil && (c.source.Class == feed.Float || len(text) <= exactDigits || isShortest(text, f))
	case types.Array:
		return c.convertArray(to.Elem, text, arena)
	default:
	}
	v, err := c.parse(text, &c.scratch)
	if to.Kind == types.Bytes || err != nil || v.IsNull() {
		return types.Value{Bytes: v.Bytes()}, err == nil && !v.IsNull()
	}
	return c.convertTime(to.Kind, v.Int())
}

// parseInteger also reads a whole number with a point or an exponent.
func parseInteger(text []byte) (_ int64, fits bool) {
	if n, err := strconv.ParseInt(string(text), 10, 64); err == nil {
		return n, true
	}
	r, ok := new(big.Rat).SetString(string(text))
	if !ok || !r.IsInt() || !r.Num().IsInt64() {
		return 0, false
	}
	return r.Num().Int64(), true
}

// isShortest reports whether a number equals the shortest text of the DOUBLE that is nearest to it.
func isShortest(text []byte, f float64) bool {
	given, ok := new(big.Rat).SetString(string(text))
	shortest, finite := new(big.Rat).SetString(strconv.FormatFloat(f, 'g', -1, 64))
	return ok && finite && given.Cmp(shortest) == 0
}

func (c *capturedColumn) convertTime(to types.Kind, micros int64) (_ types.Value, fits bool) {
	unit := microsPerMilli
	if to == types.Date {
		unit = microsPerDay
	}
	n, rest := micros/unit, micros%unit
	if rest < 0 {
		n--
	}
	isInfinite := micros == math.MaxInt64 || micros == math.MinInt64
	return types.Value{Int: n}, !isInfinite && (rest == 0 || to != types.Date && !c.inKey) && (to != types.Time || micros < microsPerDay)
}

// convertArray refuses an array with several dimensions, or whose indexes do not start at 1.
func (c *capturedColumn) convertArray(element *types.Type, text []byte, arena *types.Arena) (_ types.Value, fits bool) {
	items, err := c.split(text, &c.scratch)
	if err != nil || text[0] != '{' {
		return types.NullValue, false
	}
	var encoded []byte
	for _, item := range items.Items() {
		v := types.NullValue
		if !item.IsNull() {
			v, fits = c.convert(element, item.Bytes(), arena)
			if !fits {
				return v, false
			}
		}
		encoded = types.AppendValue(encoded, v)
	}
	return types.Value{Bytes: encoded}, true
}
