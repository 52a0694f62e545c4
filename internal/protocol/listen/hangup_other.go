//go:build !linux

package listen

// peerClosed cannot tell on this system.
func peerClosed(uintptr) bool { return false }
