package access

import (
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestDefaultSocketsAreLoopback starts a server whose listeners have their default hosts, on
// free ports, and lists its sockets as the kernel knows them.
func TestDefaultSocketsAreLoopback(t *testing.T) {
	var settings []struct {
		Key   string
		Value any
	}
	check(t, json.Unmarshal([]byte(run(t, harness.Start(t), "", "config", "print", "--format", "json")), &settings))
	var flags []string
	for _, s := range settings {
		if host, _, err := net.SplitHostPort(fmt.Sprint(s.Value)); err == nil && strings.HasSuffix(s.Key, "listen") {
			flags = append(flags, "--"+strings.ReplaceAll(s.Key, ".", "-")+"="+net.JoinHostPort(host, "0"))
		}
	}
	sockets := harness.LoopbackSockets(t, harness.Start(t, flags...).Pid())
	if len(flags) < len(sessions) || sockets < len(flags) {
		t.Errorf("%d sockets were found for the listeners %v", sockets, flags)
	}
}
