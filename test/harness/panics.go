package harness

import (
	"cmp"
	"regexp"
)

var (
	crash     = regexp.MustCompile(`(?m)^(panic|fatal error): .*`)
	recovered = regexp.MustCompile(`msg(="|":")(recovered from a panic|http2?: panic serving ).*`)
)

// FindRecoveredPanic returns the first report of a panic that the server survived, "" if
// there is none. The log may have other programs' output in it.
func FindRecoveredPanic(log []byte) string { return string(recovered.Find(log)) }

// findPanic is FindRecoveredPanic for a log of the server alone, and finds a crash too.
func findPanic(log []byte) string { return cmp.Or(string(crash.Find(log)), FindRecoveredPanic(log)) }
