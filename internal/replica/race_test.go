//go:build race

package replica

// raceDetector is set under -race, where sync.Pool drops items and allocation counts are
// meaningless.
const raceDetector = true
