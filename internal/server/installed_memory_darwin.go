package server

import "golang.org/x/sys/unix"

// installedMemory returns the machine's memory in bytes, or 0 if it is unknown.
func installedMemory() uint64 {
	size, _ := unix.SysctlUint64("hw.memsize") // 0 after an error
	return size
}
