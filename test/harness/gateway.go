package harness

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// AtGateway reports whether POLYLOG_TEST_GATEWAY is set. Start then returns a gateway in front of a
// node with data, so that any test shows whether a node without replicas serves its clients.
func AtGateway() bool { return os.Getenv("POLYLOG_TEST_GATEWAY") != "" }

// formsCluster reports whether a test's flags set up a cluster of its own.
func formsCluster(flags []string) bool {
	return slices.ContainsFunc(flags, func(flag string) bool { return strings.HasPrefix(flag, "--cluster-") })
}

// startGateway starts a node with data, and returns its gateway. Stopping or killing the gateway
// leaves the other node running.
func startGateway(t testing.TB, flags []string) *Server {
	t.Helper()
	data := StartIn(t, t.TempDir(), WithoutAddresses(flags)...)
	token, errs, code := data.CLI("", "cluster", "invite", "--listen", Reserve(t))
	if code != 0 {
		t.Fatalf("cluster invite: %s", errs)
	}
	return StartIn(t, t.TempDir(), append(slices.Clone(flags), "--cluster-gateway", "--cluster-join", strings.TrimSpace(token), "--cluster-listen", Reserve(t))...)
}

// WithoutAddresses returns flags without those for listeners, which two nodes cannot share.
func WithoutAddresses(flags []string) (rest []string) {
	for i := 0; i < len(flags); i++ {
		name, _, joined := strings.Cut(flags[i], "=")
		if !strings.HasSuffix(name, "-listen") && !strings.HasSuffix(name, "-advertise") {
			rest = append(rest, flags[i])
		} else if !joined {
			i++
		}
	}
	return rest
}
