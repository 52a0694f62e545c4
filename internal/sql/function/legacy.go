package function

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Defect describes, as a clause for users, a wrong result that Context.Legacy preserves. Every function
// that reads Context.Legacy must be known to this file, or its plans would be stored as legacy ones.
type Defect string

const (
	wrappingIntegers Defect = "integers that overflow wrap around"
	uncheckedCasts   Defect = "a CAST to an integer changes numbers that are out of range"
	exactDivision    Defect = "an inexact DECIMAL quotient is NULL"
	narrowDecimalSum Defect = "a SUM with more digits than its DECIMAL argument is NULL"
	varianceAsStddev Defect = "STDDEV_SAMP is the variance"
	naiveCorrelation Defect = "CORRELATION is imprecise for large numbers"
)

var (
	errIntegerRange = errors.New("the result is outside the range of its integer type; CAST to a wider type")
	errLegacyRange  = errors.New("an integer has overflowed, and the query's legacy semantics continue with a wrong number; create the query again")
)

// outOfRange returns the result of an integer that does not fit its type. legacy is ksqlDB's result.
func (c *Context) outOfRange(legacy int64) (types.Value, error) {
	if !c.Legacy {
		return fail(errIntegerRange)
	}
	c.warnOfOverflow()
	return integer(legacy)
}

func (c *Context) warnOfOverflow() {
	if c.Warn != nil {
		c.Warn(errLegacyRange)
	}
}

// integerOf returns n as an INT or BIGINT. exact is false if n is only the lowest 64 bits of the number.
func (c *Context) integerOf(t *types.Type, n int64, exact bool) (types.Value, error) {
	if exact && n == wrapTo(t, n) {
		return integer(n)
	}
	return c.outOfRange(wrapTo(t, n))
}

func isInteger(t *types.Type) bool { return t.Kind == types.Int || t.Kind == types.BigInt }

// ScalarDefect returns how Context.Legacy changes a valid call of an operator or a scalar function, or "".
func ScalarDefect(name string, args []Arg, result *types.Type) Defect {
	switch {
	case name == "/" && result.Kind == types.Decimal:
		return exactDivision
	case !isInteger(result):
	case name == "+", name == "-", name == "*", name == "ABS", name == "/" && (args[1].Const == nil || args[1].Const.Int == -1):
		return wrappingIntegers
	}
	return ""
}

// CastDefect is ScalarDefect for a valid cast.
func CastDefect(from, to *types.Type) Defect {
	if narrowsToInteger(from, to) {
		return uncheckedCasts
	}
	return ""
}

func narrowsToInteger(from, to *types.Type) bool {
	if from == nil || to == nil {
		return false
	}
	return isInteger(to) && from.Numeric() && from.Kind > to.Kind ||
		narrowsToInteger(from.Key, to.Key) || narrowsToInteger(from.Elem, to.Elem) ||
		slices.ContainsFunc(to.Fields, func(f types.Field) bool {
			i := from.FieldIndex(f.Name)
			return i >= 0 && narrowsToInteger(from.Fields[i].Type, f.Type)
		})
}

// AggregateDefect is ScalarDefect for an aggregate. overTable is set for those of ResolveOverTable.
func AggregateDefect(name string, args []Arg, overTable bool) Defect {
	name = WrittenName(name)
	switch name {
	case "SUM", "SUM_LIST", "AVG":
		if t := summand(args[0].Type); isInteger(t) {
			return wrappingIntegers
		} else if t.Kind == types.Decimal && name == "SUM" {
			return narrowDecimalSum
		}
	case "STDDEV_SAMP":
		return varianceAsStddev
	case "CORRELATION":
		if !overTable {
			return naiveCorrelation
		}
	}
	return ""
}
