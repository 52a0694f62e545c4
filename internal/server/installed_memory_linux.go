package server

import "golang.org/x/sys/unix"

// installedMemory returns the machine's memory in bytes, or 0 if it is unknown.
func installedMemory() uint64 {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return 0
	}
	return uint64(info.Totalram) * uint64(info.Unit) //nolint:unconvert // Totalram has 32 bits on some processors
}
