package judge

import (
	"math"
	"testing"
)

func TestLevelsOff(t *testing.T) {
	const count, noise = 360, 10
	for _, c := range []struct {
		name   string
		sample func(i float64) float64
		levels bool
	}{
		{"constant", func(float64) float64 { return 50 }, true},
		{"falling", func(i float64) float64 { return 400 - i }, true},
		{"warm-up", func(i float64) float64 { return min(i, 90) }, true},
		{"a cache that is full at half time", func(i float64) float64 { return min(i, 180) }, true},
		{"garbage between collections", func(i float64) float64 { return 50 + 3*math.Mod(i, 17) }, true},
		{"a spike at the end", func(i float64) float64 { return 50 + 100*max(0, i-340) }, true},
		{"drift within the noise", func(i float64) float64 { return 50 + i/20 }, true},
		{"a leak", func(i float64) float64 { return 50 + i }, false},
		{"a slow leak", func(i float64) float64 { return 50 + i/15 }, false},
		{"a slow leak on a large base", func(i float64) float64 { return 5000 + i/15 }, false},
		{"a leak under garbage", func(i float64) float64 { return 50 + 3*math.Mod(i, 17) + i/10 }, false},
		{"a leak in steps", func(i float64) float64 { return 8 * math.Floor(i/80) }, false},
		{"a leak that starts late", func(i float64) float64 { return 50 + max(0, i-260) }, false},
		{"a leak below the peak of the warm-up", func(i float64) float64 { return max(500-6*i, i/4) }, false},
	} {
		samples := make([]float64, count)
		for i := range samples {
			samples[i] = c.sample(float64(i))
		}
		if err := LevelsOff(samples, noise); (err == nil) != c.levels {
			t.Errorf("%s: got %v with the levels %.1f", c.name, err, Levels(samples))
		}
	}
	if LevelsOff(make([]float64, MinSamples-1), noise) == nil {
		t.Error("too few samples were judged")
	}
}
