//go:build race

package store

// raceDetector is true under -race, where sync.Pool drops items and allocation counts are
// meaningless.
const raceDetector = true
