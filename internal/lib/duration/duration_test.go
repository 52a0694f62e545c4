package duration

import (
	"strings"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "90m": 90 * time.Minute, "-1h": -time.Hour, "0d": 0, "7d": 7 * day, "+7d": 7 * day, "1.5d": 36 * time.Hour,
		"1d12h30m": day + 750*time.Minute, "-1d1s": -day - time.Second, "106751d": 106751 * day,
	} {
		if got, err := Parse(text); got != want || err != nil {
			t.Errorf("%s is %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "7", "d", ".d", "1.2.3d", "7 d", "7days", "7ds", "1d2", "1d-1h", "1d1d", "1h1d", "106752d", "106751d24h",
	} {
		if got, err := Parse(text); err == nil || !strings.Contains(err.Error(), `"`+text+`" is not a duration`) {
			t.Errorf("%q is %v, %v", text, got, err)
		}
	}
}
