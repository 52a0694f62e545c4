package function

import (
	"math"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// The words of CORRELATION's state over a stream. The sums are those of each row's distances from an origin, which
// is the first row. Sums of the numbers themselves would lose the differences between large ones, such as
// timestamps. A legacy state ends before the origin, which is then (0, 0).
const (
	pairCount = iota
	pairSumX
	pairSumY
	pairSumXX
	pairSumYY
	pairSumXY
	pairOriginX
	pairOriginY
	pairWords
)

func bindCorrelation(b *binding) (accumulator, error) {
	if b.overTable {
		return exactCorrelation(), nil
	}
	return accumulator{add: addPair, merge: mergePairs, value: correlationOf}, nil
}

func originOf(w words) (x, y float64) {
	if len(w) < 8*pairWords {
		return 0, 0
	}
	return w.float(pairOriginX), w.float(pairOriginY)
}

func addPair(c *Context, state []byte, a []types.Value) ([]byte, error) {
	if hasNull(a) {
		return state, nil
	}
	w := words(zeroFilled(state, 8*pairOriginX))
	if len(state) == 0 && !c.Legacy {
		w = zeroFilled(w, 8*pairWords)
		w.setInt(pairOriginX, a[0].Int)
		w.setInt(pairOriginY, a[1].Int)
	}
	x, y := originOf(w)
	x, y = a[0].Double()-x, a[1].Double()-y
	for i, term := range [...]float64{pairCount: 1, pairSumX: x, pairSumY: y, pairSumXX: x * x, pairSumYY: y * y, pairSumXY: x * y} {
		w.addFloat(i, term)
	}
	return w, nil
}

func mergePairs(_ *Context, state, laterState []byte) ([]byte, error) {
	if len(state) == 0 || len(laterState) == 0 {
		return append(state, laterState...), nil
	}
	w, later := words(state), words(laterState)
	toX, toY := originOf(w)
	fromX, fromY := originOf(later)
	dx, dy := fromX-toX, fromY-toY
	n, x, y := later.float(pairCount), later.float(pairSumX), later.float(pairSumY)
	// These terms move the later sums to the earlier origin.
	for i, shift := range [...]float64{
		pairSumX: n * dx, pairSumY: n * dy, pairSumXX: dx * (2*x + n*dx), pairSumYY: dy * (2*y + n*dy), pairSumXY: dx*y + dy*x + n*dx*dy,
	} {
		w.addFloat(i, later.float(i)+shift)
	}
	return w, nil
}

func correlationOf(_ *Context, state []byte) (types.Value, error) {
	w := words(state)
	if len(w) == 0 || w.float(pairCount) < 2 {
		return double(math.NaN())
	}
	n, x, y := w.float(pairCount), w.float(pairSumX), w.float(pairSumY)
	return double((n*w.float(pairSumXY) - x*y) / math.Sqrt((n*w.float(pairSumXX)-x*x)*(n*w.float(pairSumYY)-y*y)))
}
