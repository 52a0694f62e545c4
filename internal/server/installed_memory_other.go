//go:build !linux && !darwin && !windows

package server

// installedMemory returns 0, because the machine's memory is not known on this system.
func installedMemory() uint64 { return 0 }
