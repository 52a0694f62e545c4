//go:build !portable

package server

import (
	"os"
	"syscall"
)

// unmapStartupPages removes the executable's pages from the process's resident set. Initializing
// the packages touches nearly all of them, although a running server uses about half. They stay in
// the page cache, from which the kernel maps those that are used again and can evict the others.
// A failure only leaves them resident.
func unmapStartupPages() {
	path, errPath := os.Executable()
	smaps, errRead := os.ReadFile("/proc/self/smaps")
	if errPath != nil || errRead != nil {
		return
	}
	for _, r := range unchangedMappings(string(smaps), path) {
		_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, r.from, r.to-r.from, syscall.MADV_DONTNEED)
	}
}
