//go:build !linux || portable

package listen

import "net"

// plainSocket is not supported on this platform, so its methods are never called.
type plainSocket struct{}

func newPlainSocket(*net.TCPConn) *plainSocket { return nil }

func (*plainSocket) read([]byte) (int, error)  { return 0, nil }
func (*plainSocket) write([]byte) (int, error) { return 0, nil }
