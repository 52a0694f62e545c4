package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
	"testing"
)

// Reserve returns a loopback address that is reserved for the test until the test ends, even
// while its server is down. The kernel could give an ephemeral port to a parallel test while
// the server is down, so the port lies below the ephemeral range. A UDP socket with the same
// port number locks it against tests in other processes.
func Reserve(t testing.TB) string {
	t.Helper()
	const first, count, tries = 16_000, 9_000, 100
	for range tries {
		address := fmt.Sprint("127.0.0.1:", first+rand.IntN(count))
		lock, err := net.ListenPacket("udp", address)
		if err != nil {
			continue
		}
		t.Cleanup(func() { _ = lock.Close() })
		if isFree(address) {
			return address
		}
	}
	t.Fatalf("no free port in %d tries", tries)
	return ""
}

// isFree reports whether a listener can take an address at once. A process that another test starts has copies of all
// sockets between its fork and its exec, so none may start while the probe is open.
func isFree(address string) bool {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	probe, err := net.Listen("tcp", address)
	return err == nil && probe.Close() == nil
}
