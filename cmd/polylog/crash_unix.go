//go:build unix

package main

import (
	"os"
	"runtime/debug"
	"syscall"
)

// abortOnCrash makes a panic or a fatal runtime error end the process with SIGABRT. Go's
// own exit code for them is 2, which here means a wrong configuration, so a supervisor would
// not restart the server.
//
// There is no core dump unless GOTRACEBACK=crash asks for one: it would hold messages and
// keys, and writing it delays the restart.
func abortOnCrash() {
	var core syscall.Rlimit
	if os.Getenv("GOTRACEBACK") != "crash" && syscall.Getrlimit(syscall.RLIMIT_CORE, &core) == nil {
		core.Cur = 0
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &core) // lowering a limit is always allowed
	}
	debug.SetTraceback("crash")
}
