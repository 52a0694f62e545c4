package peer

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// CompileTime returns the CPU time that the just-in-time compilers of the server's JVMs have used, and 0 for
// other servers. It can fall, because a JVM ends compiler threads that are idle.
func (s *Server) CompileTime() (total time.Duration) {
	for pids := []int{s.cmd.Process.Pid}; len(pids) > 0; pids = pids[1:] {
		total += compileTime(pids[0])
		pids = append(pids, children(pids[0])...)
	}
	for _, o := range s.Others {
		total += o.CompileTime()
	}
	return total
}

func compileTime(pid int) (total time.Duration) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid)) // the pattern is valid
	for _, thread := range threads {
		// The kernel cuts a name such as "C2 CompilerThread0" after 15 bytes. A thread that has ended reads as empty.
		if name, _ := os.ReadFile(filepath.Join(thread, "comm")); !strings.Contains(string(name), " CompilerThre") {
			continue
		}
		times, _ := os.ReadFile(filepath.Join(thread, "schedstat"))
		running, _, _ := strings.Cut(string(times), " ")
		nanoseconds, _ := strconv.ParseInt(running, 10, 64)
		total += time.Duration(nanoseconds)
	}
	return total
}
