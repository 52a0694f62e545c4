package harness

import (
	"cmp"
	"regexp"
)

var (
	crash     = regexp.MustCompile(`(?m)^(panic|fatal error): .*`)
	recovered = regexp.MustCompile(`msg(="|":")(recovered from a panic|a job panicked|http2?: panic serving ).*`)
)

// FindRecoveredPanic returns the first report of a panic that the server survived, "" if
// there is none. The log may have other programs' output in it.
func FindRecoveredPanic(log []byte) string { return string(recovered.Find(log)) }

// findPanic is like FindRecoveredPanic, but also finds a crash. The log must contain only the
// server's output.
func findPanic(log []byte) string { return cmp.Or(string(crash.Find(log)), FindRecoveredPanic(log)) }
