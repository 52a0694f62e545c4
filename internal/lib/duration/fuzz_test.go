package duration

import (
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"
)

// Parse agrees with time.ParseDuration, and leading days add 24 hours each unless the sum overflows.
func FuzzParse(f *testing.F) {
	for _, text := range []string{"1.5h3ms", "-1.5d2h", "23h47m16.854775807s", "24h"} {
		f.Add(text, uint32(106751))
	}
	f.Fuzz(func(t *testing.T, text string, days uint32) {
		want, refusal := time.ParseDuration(text)
		if got, err := Parse(text); !strings.Contains(text, "d") && (got != want || (err == nil) != (refusal == nil)) {
			t.Fatalf("got %v, %v; want %v, %v", got, err, want, refusal)
		}
		if refusal != nil || strings.ContainsAny(text, "+-") {
			return
		}
		sum := big.NewInt(int64(days))
		sum.Mul(sum, big.NewInt(int64(24*time.Hour))).Add(sum, big.NewInt(int64(want)))
		if got, err := Parse(fmt.Sprintf("%dd%s", days, text)); (err == nil) != sum.IsInt64() || err == nil && int64(got) != sum.Int64() {
			t.Fatalf("with days: got %d, %v; want %v", got, err, sum)
		}
	})
}
