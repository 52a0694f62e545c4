package harness

import (
	"cmp"
	"os/exec"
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

// Exited reports whether the process has ended.
func (s *Server) Exited() bool {
	if s.cmd != nil && len(s.ended) > 0 {
		s.cmd = nil
	}
	return s.cmd == nil
}
