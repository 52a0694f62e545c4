package judge

import (
	"fmt"
	"slices"
)

// MinSamples is the least number of samples that LevelsOff can judge.
const MinSamples = 40

// LevelsOff returns an error if evenly spaced samples of a resource are still growing at their end.
//
// The first quarter is warm-up. Each other quarter is represented by its lower quartile, which
// ignores spikes and what is freed at intervals. The resource grows if the last quarter
// exceeds the second by more than noise, unless it has reached a plateau since: that is, the last
// quarter exceeds the third by at most a quarter of noise.
func LevelsOff(samples []float64, noise float64) error {
	n := len(samples)
	if n < MinSamples {
		return fmt.Errorf("%d samples are too few: it takes %d", n, MinSamples)
	}
	levels := Levels(samples)
	if second, third, last := levels[1], levels[2], levels[3]; last-second > noise && last-third > noise/4 {
		return fmt.Errorf("it keeps growing: %.1f in the four quarters, and only %.1f counts as noise", levels, noise)
	}
	return nil
}

// Levels returns the lower quartile of each quarter of at least four samples.
func Levels(samples []float64) (levels [4]float64) {
	for i := range levels {
		quarter := slices.Sorted(slices.Values(samples[i*len(samples)/4 : (i+1)*len(samples)/4]))
		levels[i] = quarter[len(quarter)/4]
	}
	return levels
}
