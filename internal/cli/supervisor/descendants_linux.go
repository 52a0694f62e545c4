//go:build !portable

package supervisor

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// keepDescendants makes this process the parent of the command's orphans, and lets the kernel kill
// the command if this process is killed.
func keepDescendants(command *syscall.SysProcAttr) {
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // without it, the command's group is still ended
	command.Pdeathsig = syscall.SIGKILL
}

// childrenOutside returns this process's children that are not in the given process group.
func childrenOutside(group int) (children []int) {
	self := strconv.Itoa(os.Getpid())
	if seen, _ := os.Readlink("/proc/self"); seen != self {
		return nil // /proc is missing, or has the ids of another namespace
	}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		// The format is "PID (NAME) STATE PARENT GROUP …", and NAME may contain anything.
		stat, _ := os.ReadFile("/proc/" + entry.Name() + "/stat")
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if len(fields) > 2 && fields[1] == self && fields[2] != strconv.Itoa(group) {
			children = append(children, pid)
		}
	}
	return children
}
