//go:build !unix

package listen

// OpenFiles returns 0, because the limit on open files is not known on this platform.
func OpenFiles() int64 { return 0 }
