//go:build envfault

package envfault

import "os"

var planted = Bug(os.Getenv("PLANTED_BUG"))

// On reports whether a bug is planted.
func On(b Bug) bool { return planted == b }
