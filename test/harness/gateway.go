package harness

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// AtGateway reports whether POLYLOG_TEST_GATEWAY is set. Start then returns a gateway in front of a
// node with data, so that any test shows whether a node without replicas serves its clients.
// A test of one process's files or coordinators uses StartIn instead.
func AtGateway() bool { return atGateway }

// atGateway takes the variable out of the environment, because a server warns of unknown ones.
var atGateway = os.Getenv("POLYLOG_TEST_GATEWAY") != "" && os.Unsetenv("POLYLOG_TEST_GATEWAY") == nil

// formsCluster reports whether a test's flags set up a cluster of its own.
func formsCluster(flags []string) bool {
	return slices.ContainsFunc(flags, func(flag string) bool { return strings.HasPrefix(flag, "--cluster-") })
}

// startGateway starts a node with data, and returns its gateway. Stopping or killing the gateway
// leaves the other node running.
func startGateway(t testing.TB, flags []string) *Server {
	t.Helper()
	own := WithoutAddresses(flags)
	for _, flag := range flags {
		if name, _, _ := strings.Cut(flag, "="); strings.HasSuffix(name, "-tls-listen") {
			own = append(own, name, Reserve(t))
		}
	}
	data := StartIn(t, t.TempDir(), own...)
	token, errs, code := data.CLI("", "cluster", "invite", "--listen", Reserve(t))
	if code != 0 {
		t.Fatalf("cluster invite: %s", errs)
	}
	s := StartIn(t, t.TempDir(), append(slices.Clone(flags), "--cluster-gateway",
		"--cluster-join", strings.TrimSpace(token), "--cluster-listen", Reserve(t))...)
	s.dataNode = data
	s.awaitInSync()
	return s
}

// DataNode returns the node that holds the data of a server from Start: see AtGateway.
func (s *Server) DataNode() *Server { return cmp.Or(s.dataNode, s) }

// awaitInSync waits until the leader's reports say that a new node is not behind.
func (s *Server) awaitInSync() {
	s.t.Helper()
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for began := time.Now(); ; <-poll.C {
		out, errs, code := s.CLI("", "cluster", "status")
		if code == 0 && strings.Count(out, " alive ") == 2 {
			return
		}
		if time.Since(began) > startTime {
			s.t.Fatalf("the gateway does not catch up: %s%s", out, errs)
		}
	}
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
