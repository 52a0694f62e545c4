//go:build unix

package main

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// A crash must not end with exit code 2, after which systemd does not restart the server.
func TestCrashIsNoWrongConfiguration(t *testing.T) {
	const child = "CRASH_TEST_CHILD"
	if os.Getenv(child) != "" {
		abortOnCrash()
		go panic("planted")
		select {}
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestCrashIsNoWrongConfiguration$")
	cmd.Env = append(os.Environ(), child+"=1", "GOTRACEBACK=")
	out, _ := cmd.CombinedOutput()
	status := cmd.ProcessState.Sys().(syscall.WaitStatus)
	if !status.Signaled() || status.Signal() != syscall.SIGABRT || !strings.Contains(string(out), "panic: planted") {
		t.Errorf("the process ended with %q:\n%s", cmd.ProcessState, out)
	}
}
