package arithmetic

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// The intended differences from DuckDB. Each is the text that makes DuckDB compute what Polylog does.
const (
	// A failure, such as an overflow, makes the expression NULL and does not end the query.
	failureIsNull = "TRY(%s)"
	// The quotient of integers is an integer.
	integerDivision = "(%s // %s)"
	// The remainder of the lowest integer and -1 is 0, where DuckDB fails.
	integerRemainder = "CAST(CAST(%s AS HUGEINT) %% %s AS %s)"
	// The quotient of DECIMALs is a rounded DECIMAL (see agree), so a divisor of 0 fails.
	decimalDivision = "(%s / NULLIF(%s, 0))"
	// A DECIMAL result always has room for its digits, where DuckDB tries to stay within 18.
	roomyDecimal = "CAST(%s AS DECIMAL(38, %d))"
	// A CAST to an integer drops the fraction.
	truncatingCast = "CAST(TRUNC(%s) AS %s)"
	// ROUND takes halves up, also negative ones.
	roundHalvesUp = "FLOOR(%s + 0.5)"
	// SUM, AVG and STDDEV_SAMP are 0 without enough values.
	zeroWithoutValues = "COALESCE(%s, 0)"
	// There is no integer wider than BIGINT.
	sumIsBigint = "TRY_CAST(%s AS BIGINT)"
)

// term is an expression in both dialects. scale is that of a DECIMAL.
type term struct {
	ours, theirs string
	scale        int
}

func same(text string) term { return term{ours: text, theirs: text} }

// apply fills a template that both dialects share.
func apply(template string, args ...term) (t term) {
	t.ours, t.theirs = template, template
	for _, arg := range args {
		t = term{strings.Replace(t.ours, "#", arg.ours, 1), strings.Replace(t.theirs, "#", arg.theirs, 1), max(t.scale, arg.scale)}
	}
	return t
}

func (t term) inDuckDB(difference string, args ...any) term {
	t.theirs = fmt.Sprintf(difference, args...)
	return t
}

type generator struct{ *rand.Rand }

func (g generator) pick(texts ...string) string { return texts[g.IntN(len(texts))] }

const columns = "g INT, i INT, j INT, l BIGINT, m DECIMAL(6, 2), w DECIMAL(20, 4), d DOUBLE"

// row returns a line of CSV, with spaces and with more decimals than its columns have.
func (g generator) row() string {
	small := func() string { return fmt.Sprint(g.IntN(2000) - 1000) }
	integer := func() string {
		return g.pick(small(), small(), "0", "-1", "46341", "2000000000", "2147483647", "-2147483648")
	}
	fields := []string{
		fmt.Sprint(g.IntN(12)), integer(), integer(),
		g.pick(integer(), integer(), "3037000500", "9223372036854775807", "-9223372036854775808", fmt.Sprint(g.Int64N(1<<50))),
		g.pick(fmt.Sprintf("%s.%03d", small(), g.IntN(200)*5), small()+".5", "0.30000000000000004", "9999.99", "0"),
		fmt.Sprintf("%s.%06d", g.pick(integer(), "999999999999999"), g.IntN(1e6)),
		g.pick(fmt.Sprint(g.NormFloat64()*100), integer()+".5", "1e19"),
	}
	for i := 1; i < len(fields); i++ {
		fields[i] = g.pick("", " ") + fields[i]
		if g.IntN(12) == 0 {
			fields[i] = ""
		}
	}
	return strings.Join(fields, ",")
}

// integer returns an expression of the type INT or BIGINT.
func (g generator) integer(kind string, depth int) term {
	if depth == 0 && kind == "INT" {
		return same(g.pick("i", "j", "g", "CAST(7 AS INT)", "CAST(-1 AS INT)"))
	} else if depth == 0 {
		return same(g.pick("l", "l", "CAST(i AS BIGINT)", "CAST(4294967296 AS BIGINT)"))
	}
	x, y := g.integer(kind, depth-1), g.integer(g.pick(kind, "INT"), g.IntN(depth))
	switch g.IntN(8) {
	case 0:
		return apply("(# / #)", x, y).inDuckDB(integerDivision, x.theirs, y.theirs)
	case 1:
		return apply("(# % #)", x, y).inDuckDB(integerRemainder, x.theirs, y.theirs, kind)
	case 2:
		return apply(g.pick("(- #)", "ABS(#)"), x)
	case 3:
		from := g.number(depth - 1)
		return same("CAST("+from.ours+" AS "+kind+")").inDuckDB(truncatingCast, from.theirs, kind)
	}
	return apply(g.pick("(# + #)", "(# - #)", "(# * #)", "CASE WHEN i < j THEN # ELSE # END"), x, y)
}

// decimal returns an expression of at most 38 digits, if depth is at most 3.
func (g generator) decimal(depth int) term {
	leaves := []term{{"w", "w", 4}, {"m", "m", 2}, {"m", "m", 2}, {"3.0", "3.0", 1}, {"-0.125", "-0.125", 3}}
	t := leaves[g.IntN(len(leaves))]
	if depth > 0 {
		switch x := g.decimal(depth - 1); g.IntN(6) {
		case 0:
			y := leaves[1+g.IntN(len(leaves)-1)]
			t = apply("(# * #)", x, y)
			t.scale = x.scale + y.scale
		case 1:
			t = apply(g.pick("(- #)", "ABS(#)", "FLOOR(#)", "CEIL(#)", "CAST(# AS DECIMAL(9, 1))"), x)
		case 2:
			t = apply("ROUND(#)", x).inDuckDB(roundHalvesUp, x.theirs)
		case 3:
			t = apply(g.pick("(# + #)", "(# - #)"), x, g.integer("BIGINT", 0))
		default:
			y := g.decimal(g.IntN(depth))
			y = y.inDuckDB(roomyDecimal, y.theirs, max(x.scale, y.scale))
			x = x.inDuckDB(roomyDecimal, x.theirs, max(x.scale, y.scale))
			t = apply(g.pick("(# + #)", "(# - #)", "(# % #)", "CASE WHEN m > 0 THEN # ELSE # END"), x, y)
		}
	}
	return t.inDuckDB(roomyDecimal, t.theirs, t.scale)
}

func (g generator) double(depth int) term {
	if depth == 0 {
		return same("d")
	}
	return apply(g.pick("(# + #)", "(# - #)", "(# * #)"), g.double(depth-1), g.integer("BIGINT", g.IntN(depth)))
}

func (g generator) exact(depth int) term {
	if g.IntN(3) == 0 {
		return g.decimal(depth)
	}
	return g.integer(g.pick("INT", "BIGINT"), depth)
}

func (g generator) number(depth int) term {
	if g.IntN(6) == 0 {
		return g.double(depth)
	}
	return g.exact(depth)
}

func whole(t term) term { return t.inDuckDB(failureIsNull, t.theirs) }

func (g generator) expression() term { return whole(g.number(1 + g.IntN(3))) }

func (g generator) quotient() term {
	x, y := g.exact(g.IntN(2)), g.decimal(g.IntN(2))
	if g.IntN(2) == 0 {
		x, y = y, x
	}
	return whole(apply("(# / #)", x, y).inDuckDB(decimalDivision, x.theirs, y.theirs))
}

func orZero(t term) term { return t.inDuckDB(zeroWithoutValues, t.theirs) }

func (g generator) sum() term {
	template := g.pick("SUM(#)", "SUM(#)", "SUM(DISTINCT #)")
	if g.IntN(2) == 0 {
		return orZero(apply(template, whole(g.decimal(g.IntN(3)))))
	}
	t := orZero(apply(template, whole(g.integer(g.pick("INT", "BIGINT"), g.IntN(3)))))
	return t.inDuckDB(sumIsBigint, t.theirs)
}

func (g generator) statistic() term {
	switch g.IntN(5) {
	case 0:
		args := fmt.Sprintf("(%d + m, j) + 2", g.Int64N(1e9)) // away from 0, where a relative error says nothing
		return term{ours: "CORRELATION" + args, theirs: "CORR" + args}
	case 1, 2:
		return orZero(apply("AVG(#)", whole(g.integer(g.pick("INT", "BIGINT"), g.IntN(3)))))
	}
	return orZero(apply(g.pick("AVG(#)", "STDDEV_SAMP(#)"), same(g.pick("i", "l", "m", "w", "d"))))
}
