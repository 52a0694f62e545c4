package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// Reserve returns a loopback address that stays the test's until it ends, also while its
// server is down. A port chosen by the kernel could go to a parallel test meanwhile, so
// this one lies below the ephemeral range, and a UDP socket of the same number locks it
// against the tests of other processes.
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
		if probe, err := net.Listen("tcp", address); err == nil && probe.Close() == nil {
			return address
		}
	}
	t.Fatalf("no free port in %d tries", tries)
	return ""
}
