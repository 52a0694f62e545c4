package types

import (
	"math/big"
	"regexp"
	"strings"
	"testing"
)

// ParseDecimal agrees with big.Rat, which also rounds halves away from zero.
func FuzzDecimal(f *testing.F) {
	for _, text := range []string{"-12.5", "999.995", "+.5e-2", "1e2000000000", "123456789012345678901"} {
		f.Add(text, uint8(3), uint8(2))
	}
	number := regexp.MustCompile(`^[-+]?(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?(\d+))?$`)
	f.Fuzz(func(t *testing.T, text string, whole, scale uint8) {
		to := DecimalOf(max(1, int(whole)+int(scale)), int(scale))
		v, err := ParseDecimal(new(Arena), to, []byte(text), HalfUp)
		parts := number.FindStringSubmatch(text)
		if parts == nil && err == nil {
			t.Fatal("the text is accepted, but is not a number")
		}
		if parts == nil || len(parts[1]) > 3 || len(text) > MaxPrecision {
			return
		}
		exact, _ := new(big.Rat).SetString(text)
		want, _ := new(big.Int).SetString(strings.Replace(exact.FloatString(to.Scale), ".", "", 1), 10)
		if fits := want.CmpAbs(Pow10(to.Precision)) < 0; fits != (err == nil) || fits && Unscaled(new(big.Int), to, v).Cmp(want) != 0 {
			t.Errorf("got %v, %v; want the digits %v", v, err, want)
		}
	})
}
