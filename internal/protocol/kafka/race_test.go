//go:build race

package kafka

// raceDetector disables the allocation tests: under the race detector sync.Pool drops items.
const raceDetector = true
