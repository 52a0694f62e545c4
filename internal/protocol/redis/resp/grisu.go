package resp

import (
	"math"
	"math/big"
	"math/bits"
	"strconv"
	"sync"
)

// Redis finds a number's digits with Grisu2 (Loitsch, "Printing Floating-Point Numbers Quickly and Accurately with
// Integers", 2010). They always identify the number, but unlike those of strconv they are not always the fewest
// or the nearest. Using the same algorithm gives the same replies.

// The table holds every powerStep-th power of ten, starting at 10^firstPower.
const (
	firstPower = -348
	powerStep  = 8
	numPowers  = 87
)

// powerOfTen is mantissa × 2^exponent, rounded to 64 bits.
type powerOfTen struct {
	mantissa uint64
	exponent int
}

var powersOfTen = sync.OnceValue(func() (table []powerOfTen) {
	for i := range numPowers {
		exact, _ := new(big.Rat).SetString("1e" + strconv.Itoa(firstPower+i*powerStep))
		f := new(big.Float).SetPrec(64).SetRat(exact)
		exponent := f.MantExp(f) - 64
		mantissa, _ := f.SetMantExp(f, 64).Uint64()
		table = append(table, powerOfTen{mantissa, exponent})
	}
	return table
})

// decimal returns digits and a power of ten whose product identifies a positive, finite number.
func decimal(f float64) (digits uint64, power int) {
	mantissa, exponent := math.Float64bits(f)&(1<<52-1), int(math.Float64bits(f)>>52)
	if exponent > 0 {
		mantissa |= 1 << 52
	}
	// Everything between low and high reads as f. All three get the same exponent, with high's top bit set.
	low, value, high := 4*mantissa-2, 4*mantissa, 4*mantissa+2
	if mantissa == 1<<52 {
		low++ // the next lower number is half as far away
	}
	shift := bits.LeadingZeros64(high)
	exponent = max(exponent, 1) - 1075 - 2 - shift

	// Scale by a power of ten that leaves 32 to 60 bits after the binary point.
	table := powersOfTen()
	i := (int(-float64(exponent+numPowers)*(math.Ln2/math.Ln10)) - firstPower) / powerStep
	point := func() int { return -(exponent + table[i].exponent + 64) }
	for point() > 60 {
		i++
	}
	for point() < 32 {
		i--
	}
	scale := func(n uint64) uint64 {
		upper, lower := bits.Mul64(n<<shift, table[i].mantissa)
		return upper + lower>>63
	}
	digits, power = shorten(scale(low)+1, scale(value), scale(high)-1, point())
	return digits, power - (firstPower + i*powerStep)
}

// shorten returns the fewest leading digits of high that are not below low, moved as close to value as the
// interval allows. The three numbers have point bits after the binary point.
func shorten(low, value, high uint64, point int) (digits uint64, power int) {
	width, distance, whole := high-low, high-value, high>>point
	var rest, unit uint64 // what is cut off high, and the weight of the last digit
	power = 9
	for divisor := uint64(1e9); ; divisor, power = divisor/10, power-1 {
		digits, unit = whole/divisor, divisor<<point
		rest = high - digits*unit
		if rest <= width || power == 0 {
			break
		}
	}
	for done := rest <= width; !done; done = rest < width {
		rest, width, distance, power = 10*rest, 10*width, 10*distance, power-1
		digits, rest = 10*digits+rest>>point, rest&(unit-1)
	}
	for rest < distance && width-rest >= unit && (rest+unit < distance || distance-rest > rest+unit-distance) {
		digits, rest = digits-1, rest+unit
	}
	return digits, power
}
