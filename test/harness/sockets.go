package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// LoopbackSockets returns the number of a process's TCP and UDP sockets, and fails the test for
// each that is bound to another address than loopback. It finds sockets only on Linux.
func LoopbackSockets(t testing.TB, pid int) (sockets int) {
	t.Helper()
	process := fmt.Sprint("/proc/", pid)
	files, _ := filepath.Glob(process + "/fd/*") // the pattern is valid
	own := map[string]bool{}
	for _, file := range files {
		if target, err := os.Readlink(file); err == nil {
			own[target] = true
		}
	}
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
	return sockets
}
