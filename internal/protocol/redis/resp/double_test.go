package resp

import (
	"math"
	"math/rand/v2"
	"testing"
)

// The dialogues of package redis compare the notation with that of Redis.
func TestDoublesReadBack(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range 100_000 {
		f := math.Float64frombits(rng.Uint64())
		if i < 2098 {
			f = math.Ldexp(1, i-1074)
		}
		if math.IsNaN(f) {
			continue
		}
		text := AppendDouble(nil, f)
		if got, inRange, _ := Float(text); got != f || !inRange {
			t.Fatalf("%v is printed as %s", f, text)
		}
	}
}
