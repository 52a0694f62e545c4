package peer

import (
	"fmt"
	"math"
	"net"
	"sync/atomic"
)

// nextPort is the next port that freePort tries. If it is 0, the kernel chooses.
var nextPort atomic.Int64

// UsePortsFrom makes all servers that start after this call use free ports, counting up from
// the given port. If that is 0, the kernel chooses the ports.
func UsePortsFrom(first int) { nextPort.Store(int64(first)) }

// freePort returns a loopback address that nothing listens on.
func freePort() (string, error) {
	for {
		var port int64
		if nextPort.Load() != 0 {
			port = nextPort.Add(1) - 1
		}
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err == nil {
			return l.Addr().String(), l.Close()
		}
		if port <= 0 || port >= math.MaxUint16 {
			return "", fmt.Errorf("find a free port: %w", err)
		}
	}
}

// portOf returns the port of an address from freePort.
func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}
