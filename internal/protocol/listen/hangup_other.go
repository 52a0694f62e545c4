//go:build !unix

package listen

// peerClosed always returns false, because this platform cannot detect a closed peer without
// reading.
func peerClosed(uintptr) bool { return false }

// growReceiveBuffer does nothing, because peerClosed could not use the result.
func growReceiveBuffer(uintptr) bool { return false }
