//go:build !linux || portable || race

package transport

import "net"

// bypassScheduler returns conn itself on other platforms, and under the race detector, which learns the
// order of events from ordinary reads and writes.
func bypassScheduler(conn net.Conn) net.Conn { return conn }
