package peer

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
)

// Profile starts to record a CPU profile of all nodes with perf. The file is complete when stop returns.
func (s *Server) Profile(file string) (stop func() error, err error) {
	if err := need("linux-perf", "perf"); err != nil {
		return nil, err
	}
	var pids []string
	for _, n := range s.Nodes() {
		pids = append(pids, strconv.Itoa(n.cmd.Process.Pid))
	}
	var output bytes.Buffer
	cmd := exec.Command("perf", "record", "-g", "-F", "999", "-e", "cpu-clock", "-o", file, "-p", strings.Join(pids, ","))
	cmd.Stderr, cmd.SysProcAttr = &output, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start perf: %w", err)
	}
	return func() error {
		_ = cmd.Process.Signal(os.Interrupt) // Wait reports an earlier exit
		// After it has written the file, perf ends itself with the signal that it received.
		if err := cmd.Wait(); err != nil && cmd.ProcessState.Exited() {
			return fmt.Errorf("perf: %w\n%s", err, &output)
		}
		if _, err := os.Stat(file); err != nil {
			return fmt.Errorf("perf has written no profile; raise -duration: %w", err)
		}
		return nil
	}, nil
}
