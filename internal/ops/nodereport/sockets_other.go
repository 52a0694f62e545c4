//go:build !linux || portable

package nodereport

// openSockets returns nothing, because this platform does not list a process's sockets with their counters.
func openSockets() []socket { return nil }
