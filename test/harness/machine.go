package harness

import (
	"cmp"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// Machine says where and from which binary a server and its commands run. The zero
// value is the binary under test in the test's own network.
type Machine struct {
	// Namespace is a network namespace made by "ip netns add".
	Namespace string
	// Binary is the path of another build.
	Binary string
	// Env holds more variables for the server, as NAME=VALUE.
	Env []string
	// LogFile is a file to which the server itself appends its log. Server.Log is then empty.
	LogFile string
}

// command returns the binary with its arguments, ready to run on the server's machine.
func (s *Server) command(args []string) *exec.Cmd {
	binary := cmp.Or(s.Machine.Binary, Binary(s.t))
	if s.Machine.Namespace == "" {
		return exec.Command(binary, args...)
	}
	// ip replaces itself with the command, so signals reach the server.
	return exec.Command("ip", append([]string{"netns", "exec", s.Machine.Namespace, binary}, args...)...)
}

// leastProcessors is how many processors a server is told to use. With the two of a small machine,
// it would have one shard loop, one poller and one flusher, which no user's server has.
const leastProcessors = 8

// processors returns the variable that gives a server leastProcessors, unless it has as many anyway,
// the developer has chosen a number, or a benchmark measures it.
func (s *Server) processors() []string {
	_, measured := s.t.(*testing.B)
	if measured || runtime.NumCPU() >= leastProcessors || os.Getenv("GOMAXPROCS") != "" {
		return nil
	}
	return []string{"GOMAXPROCS=" + strconv.Itoa(leastProcessors)}
}

// stopSignal returns the signal that stops the server cleanly. Wine, which runs a binary for Windows,
// turns SIGINT into Ctrl-C, and kills the process on SIGTERM.
func (s *Server) stopSignal() syscall.Signal {
	if strings.HasSuffix(cmp.Or(s.Machine.Binary, Binary(s.t)), ".exe") {
		return syscall.SIGINT
	}
	return syscall.SIGTERM
}

// Exited reports whether the process has ended.
func (s *Server) Exited() bool {
	if s.cmd != nil && len(s.ended) > 0 {
		s.cmd = nil
	}
	return s.cmd == nil
}
