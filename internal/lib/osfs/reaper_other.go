//go:build !linux || portable

package osfs

// reaper does nothing on systems other than Linux, where removed files are freed immediately.
type reaper struct{}
