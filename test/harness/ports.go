package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
)

const firstPort, portCount = 16_000, 9_000

var (
	// portOrder differs between processes, so that they seldom compete for a port.
	portOrder = rand.Perm(portCount)
	portsUsed atomic.Int64
)

// nextPort repeats a port only after all others. A pool that tests share, such as that of
// http.DefaultClient, may still hold a connection to the port's previous server. Wine can keep
// such a connection open after the server was killed, and a request on it is never answered.
func nextPort() int { return firstPort + portOrder[portsUsed.Add(1)%portCount] }

// Reserve returns a loopback address that is reserved for the test until the test ends, even
// while its server is down. The kernel could give an ephemeral port to a parallel test while
// the server is down, so the port lies below the ephemeral range. A UDP socket with the same
// port number locks it against tests in other processes.
func Reserve(t testing.TB) string {
	t.Helper()
	const tries = 100
	for range tries {
		port := nextPort()
		address := fmt.Sprint("127.0.0.1:", port)
		lock, err := net.ListenPacket("udp", address)
		if err != nil {
			continue
		}
		t.Cleanup(func() { _ = lock.Close() })
		if isFree(port) {
			return address
		}
	}
	t.Fatalf("no free port in %d tries", tries)
	return ""
}

// isFree reports whether a listener can take a port at once. The probe binds, but does not listen: a socket can outlive
// its Close, as in a process between fork and exec, and on Linux only a listening one blocks the port.
func isFree(port int) bool {
	syscall.ForkLock.RLock() // so that no program inherits the probe
	defer syscall.ForkLock.RUnlock()
	probe, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return false
	}
	defer func() { _ = syscall.Close(probe) }()
	return syscall.SetsockoptInt(probe, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) == nil &&
		syscall.Bind(probe, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port}) == nil
}
