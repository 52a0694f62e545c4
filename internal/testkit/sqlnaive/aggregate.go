package sqlnaive

import (
	"cmp"
	"math"
	"math/big"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

func argument(group []row, e syntax.Expr) []any {
	return each(group, func(r row) any { return r.value(e) })
}

// aggregate computes a call for the row that stands for a group.
func aggregate(c *syntax.Call, result row) any {
	group := result.group
	if c.Star {
		return int64(len(group))
	}
	all := argument(group, c.Args[0])
	if c.Distinct {
		all = distinct(all, text)
	}
	values := withoutNulls(all)
	switch c.Name {
	case "COUNT":
		return int64(len(values))
	case "MIN":
		return lowest(values)
	case "MAX":
		return highest(values)
	case "COLLECT_LIST":
		return all[:min(len(all), cmp.Or(result.listLimit, len(all)))]
	case "HISTOGRAM":
		counts := object{}
		for _, v := range values {
			counts[v.(string)] = int64(len(keep(values, func(other any) bool { return other == v })))
		}
		return counts
	case "ATTR":
		if len(distinct(all, text)) != 1 {
			return nil
		}
		return all[0]
	case "STDDEV_SAMP", "STDDEV_SAMPLE":
		return deviation(values)
	case "CORRELATION":
		group = keep(group, func(r row) bool { return !slices.Contains(r.values(c.Args), nil) })
		return correlation(argument(group, c.Args[0]), argument(group, c.Args[1]))
	case "COLLECT_SET":
		return distinct(all, text)
	case "EARLIEST_BY_OFFSET":
		return element(values, int32(1))
	case "LATEST_BY_OFFSET":
		return element(values, int32(-1))
	}
	divisor := 1
	if c.Name == "AVG" {
		divisor = max(1, len(values))
	}
	if len(values) > 0 && either[float64](values[0], nil) {
		return doubleSum(values, divisor)
	}
	sum := total(each(values, exact))
	switch {
	case c.Name == "AVG":
		return nearest(sum) / float64(divisor)
	case len(values) > 0 && either[decimal](values[0], nil):
		return decimal{Rat: sum}
	}
	return orNull(func() any { return wholePart(sum, 64) })
}

// Aggregates of doubles are computed with fractions and rounded once, as the engine promises for a table.

func notFinite(v any) bool { return math.IsNaN(double(v)) || math.IsInf(double(v), 0) }

func fraction(v any) *big.Rat { return new(big.Rat).SetFloat64(double(v)) }

func total(list []*big.Rat) *big.Rat {
	sum := new(big.Rat)
	for _, r := range list {
		sum.Add(sum, r)
	}
	return sum
}

func divide(r *big.Rat, n int) *big.Rat { return new(big.Rat).Quo(r, big.NewRat(int64(n), 1)) }

func nearest(r *big.Rat) float64 { return double(decimal{Rat: r}) }

func nearestRoot(r *big.Rat) float64 {
	const ampleBits = 10_000
	square := new(big.Float).SetPrec(ampleBits).SetRat(r)
	root, _ := square.Sqrt(square).Float64()
	return root
}

func doubleSum(values []any, divisor int) (sum float64) {
	for _, v := range keep(values, notFinite) {
		sum += double(v)
	}
	if notFinite(sum) {
		return sum
	}
	return nearest(divide(total(each(values, fraction)), divisor))
}

// covariance takes two lists of the same length, with at least two finite numbers.
func covariance(xs, ys []any) *big.Rat {
	meanX, meanY := divide(total(each(xs, fraction)), len(xs)), divide(total(each(ys, fraction)), len(ys))
	products := each(xs, fraction)
	for i, x := range products {
		x.Mul(x.Sub(x, meanX), new(big.Rat).Sub(fraction(ys[i]), meanY))
	}
	return divide(total(products), len(xs)-1)
}

func deviation(values []any) float64 {
	switch {
	case len(values) < 2:
		return 0
	case slices.ContainsFunc(values, notFinite):
		return math.NaN()
	}
	return nearestRoot(covariance(values, values))
}

func correlation(xs, ys []any) float64 {
	if len(xs) < 2 || slices.ContainsFunc(slices.Concat(xs, ys), notFinite) {
		return math.NaN()
	}
	xy, both := covariance(xs, ys), new(big.Rat).Mul(covariance(xs, xs), covariance(ys, ys))
	if both.Sign() == 0 {
		return math.NaN()
	}
	return float64(xy.Sign()) * nearestRoot(both.Quo(new(big.Rat).Mul(xy, xy), both))
}
