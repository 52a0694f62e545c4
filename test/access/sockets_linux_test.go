package access

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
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
	process := fmt.Sprint("/proc/", harness.Start(t, flags...).Pid())
	files, err := filepath.Glob(process + "/fd/*")
	check(t, err)
	own := map[string]bool{}
	for _, file := range files {
		if target, err := os.Readlink(file); err == nil {
			own[target] = true
		}
	}
	sockets := 0
	for _, table := range []string{"tcp", "tcp6", "udp", "udp6"} {
		text, _ := os.ReadFile(process + "/net/" + table) // there may be no IPv6
		for line := range strings.Lines(string(text)) {
			const localAddress, inode = 1, 9 // columns; addresses are little-endian words in hex
			if f := strings.Fields(line); own["socket:["+f[inode]+"]"] {
				sockets++
				if host, _, _ := strings.Cut(f[localAddress], ":"); host != "0100007F" && host != "00000000000000000000000001000000" {
					t.Errorf("a %s socket is bound to %s", table, f[localAddress])
				}
			}
		}
	}
	if len(flags) < len(sessions) || sockets < len(flags) {
		t.Errorf("%d sockets were found for the listeners %v", sockets, flags)
	}
}
