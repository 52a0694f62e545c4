package function

import (
	"math"
	"math/big"
	"math/rand/v2"
	"testing"
)

func TestARootIsRoundedOnce(t *testing.T) {
	r, m := rand.New(rand.NewPCG(1, 2)), new(moments)
	for range 5000 {
		var x, y exactNumber
		x.setInt(r.Int64() >> r.IntN(64)).exponent = r.IntN(4600) - 2400 // the roots reach beyond both ends of DOUBLE
		y.setInt(1 + r.Int64N(1<<r.IntN(60)))
		exact := new(big.Float).SetPrec(1000).SetInt(&x.mantissa)
		exact.Quo(exact.SetMantExp(exact, x.exponent), new(big.Float).SetInt(&y.mantissa))
		want, _ := exact.Sqrt(exact).Float64()
		if got := m.rootOfQuotient(&x, &y); math.Float64bits(got) != math.Float64bits(want) {
			t.Fatalf("the root of %v * 2^%d / %v is %v, want %v", &x.mantissa, x.exponent, &y.mantissa, got, want)
		}
	}
}
